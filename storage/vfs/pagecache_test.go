package vfs

import (
	"bytes"
	"path/filepath"
	"testing"
)

// Writes after BypassCache arrive whatever their alignment, and replace what the page cache had.
func TestBypassCache(t *testing.T) {
	name := filepath.ToSlash(filepath.Join(t.TempDir(), "file"))
	f, err := OS().Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := make([]byte, 3<<20)
	for i, w := range []struct {
		b  []byte
		at int
	}{{make([]byte, len(want)), 0}, {HugeBuffer(), 4096}, {AlignedBuffer(8192), 0}, {AlignedBuffer(4096)[1:100], 5}, {HugeBuffer(), 1}} {
		for j := range w.b {
			w.b[j] = byte(i + j%251)
		}
		copy(want[w.at:], w.b)
		if n, err := f.WriteAt(w.b, int64(w.at)); n != len(w.b) || err != nil {
			t.Fatalf("write %d: %d bytes, %v", i, n, err)
		}
		StartWriteback(f, int64(w.at), int64(len(w.b)))
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(OS(), name, 4<<20); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the file differs after write %d; error %v", i, err)
		}
		BypassCache(f)
	}
}
