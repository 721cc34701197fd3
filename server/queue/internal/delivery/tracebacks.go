package delivery

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// MaxTraceback limits the bytes of a traceback.
	MaxTraceback = 4096
	// tracebackOverhead is added to the size of each, which also limits their number.
	tracebackOverhead = 128
)

// cause says why a delivery has failed.
type cause struct{ reason, traceback string }

// StoredTraceback cuts out the middle of a long traceback, because languages differ in which end has the innermost call.
func StoredTraceback(text string) string {
	const gap = "\n...\n"
	const half = (MaxTraceback - len(gap)) / 2
	if len(text) > MaxTraceback {
		text = text[:half] + gap + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "")
}

// tracebackIndex lists the notes that have a traceback, oldest first.
type tracebackIndex struct {
	list  []tracebackRef
	bytes int
}

type tracebackRef struct{ errorAt, offset int64 }

func (x *tracebackIndex) search(n *note) int {
	i, _ := slices.BinarySearchFunc(x.list, n, func(r tracebackRef, n *note) int {
		return cmp.Or(cmp.Compare(r.errorAt, n.errorAt), cmp.Compare(r.offset, n.offset))
	})
	return i
}

func (x *tracebackIndex) add(n *note) {
	if n.traceback != "" {
		x.list = slices.Insert(x.list, x.search(n), tracebackRef{n.errorAt, n.offset})
		x.bytes += len(n.traceback) + tracebackOverhead
	}
}

func (x *tracebackIndex) remove(n *note) {
	if n.traceback != "" {
		i := x.search(n)
		x.list = slices.Delete(x.list, i, i+1)
		x.bytes -= len(n.traceback) + tracebackOverhead
	}
}

// limitTracebacks drops the oldest tracebacks beyond the budget, but not the last one. Their notes keep the reason.
func (s *State) limitTracebacks() {
	for x := &s.notes.tracebacks; x.bytes > s.budget.TracebackBytes && len(x.list) > 1; {
		n := s.notes.get(x.list[0].offset)
		n.traceback = ""
		s.notes.set(n)
		s.notesChanged(pageOf(n.offset))
	}
}

// Traceback returns that of a record's last error, if it is still kept. Job omits it, because lists of jobs would be too large.
func (s *State) Traceback(offset int64) string { return s.notes.get(offset).traceback }
