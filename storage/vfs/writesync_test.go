package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"testing"
)

// An unaligned write needs the fallback to the page cache.
func TestWriteSyncAtAnyAlignment(t *testing.T) {
	for _, size := range []int{uncachedAlign, 100} {
		name := path.Join(t.TempDir(), "file")
		f, err := OS().Create(name)
		if err != nil {
			t.Fatal(err)
		}
		BypassCache(f)
		want := AlignedBuffer(size)
		copy(want, "written")
		if err := errors.Join(WriteSync(f, name, want, 0), f.Close()); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(OS(), name, 1<<20); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d of %d bytes, error %v", len(got), size, err)
		}
		if err := WriteSync(f, name, want, 0); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("a write to the closed file returned %v", err)
		}
	}
}

func TestSyncOvertakesAnUncachedWriteOfAnotherHandle(t *testing.T) {
	m := NewMem()
	if err := WriteFile(m, "file", []byte("..")); err != nil {
		t.Fatal(err)
	}
	first, errFirst := m.Open("file")
	second, errSecond := m.Open("file")
	if err := errors.Join(errFirst, errSecond); err != nil {
		t.Fatal(err)
	}
	BypassCache(first)
	BypassCache(second)
	expect := func(err error, want string) {
		t.Helper()
		got, errRead := ReadFile(m.CrashLosingAll(), "file", 10)
		if err != nil || errRead != nil || string(got) != want {
			t.Fatalf("a power loss leaves %q, want %q; errors %v, %v", got, want, err, errRead)
		}
	}
	_, err := first.WriteAt([]byte("a"), 0)
	expect(errors.Join(err, WriteSync(second, "file", []byte("b"), 1)), ".b")
	expect(first.Sync(), "ab")
}
