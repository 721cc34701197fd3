//go:build linux || darwin

package jsonscan

import (
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"unsafe"
)

// Neither a piece nor a value makes the splitter start over. A step is a memory page that one call of Next reads.
func TestSplitterIsLinear(t *testing.T) {
	const pages, longText = 16, 1 << 20
	page := syscall.Getpagesize()
	for _, c := range []struct {
		name, start, repeated string
		inPieces              bool
	}{
		{"string", `{"a":"`, "x", true},
		{"space", "[{}", " ", true},
		{"element", "[\n[", "1,", true},
		{"elements", "[", `{"a":1},`, false},
		{"values on one line", "", `{"a":1}`, false},
		{"truncated lines", "", "{\"a\":[\n{}\n", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := func(size int) []byte { return []byte(c.start + strings.Repeat(c.repeated, size/len(c.repeated))) }
			piece, smallPiece := pages*page, longText
			if c.inPieces {
				piece, smallPiece = page/8, 1
			}
			// A call may read the first byte of its value and its new text. Only once is all of the text read again.
			s := Splitter{MaxBytes: 2 * longText, Lines: true}
			if calls, steps := countSteps(t, s, text(pages*page), piece); steps < pages || steps > 2*calls+2*pages {
				t.Fatalf("%d calls read %d pages of a text that has %d", calls, steps, pages)
			}
			// The count misses a page that one call reads repeatedly. With this text, that would take minutes.
			split(t, s, text(longText), smallPiece)
		})
	}
}

// countSteps passes text to a splitter in pieces. Each call begins with all pages protected, and is repeated with one
// more readable page until it succeeds. This needs no counter in the splitter, and includes the reads of package bytes.
func countSteps(t *testing.T, s Splitter, text []byte, piece int) (calls, steps int) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	memory, err := syscall.Mmap(-1, 0, len(text), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	must(err)
	defer func() { must(syscall.Munmap(memory)) }()
	copy(memory, text)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))

	var from, to int
	var found bool
	next := func(final bool) (completed bool) {
		defer func() {
			if r := recover(); r != nil {
				fault, ok := r.(interface{ Addr() uintptr })
				if !ok {
					panic(r)
				}
				at := int(fault.Addr()-uintptr(unsafe.Pointer(&memory[0]))) &^ (syscall.Getpagesize() - 1)
				must(syscall.Mprotect(memory[at:at+1], syscall.PROT_READ))
			}
		}()
		attempt := s
		_, rest, ok := attempt.Next(memory[from:to], final)
		s, from, found = attempt, to-len(rest), ok
		return true
	}
	for final := false; !final; {
		to, final = min(to+piece, len(text)), to == len(text)
		for found = true; found; calls++ {
			must(syscall.Mprotect(memory, syscall.PROT_NONE))
			for !next(final) {
				steps++
			}
		}
	}
	t.Logf("%d calls, %d steps", calls, steps)
	return calls, steps
}
