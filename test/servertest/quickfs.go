package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	// memoryDir is the in-memory file system of Linux. It is used if minMemoryFree bytes are
	// free, which leaves room above the reserve at which a node rejects appends.
	memoryDir     = "/dev/shm"
	minMemoryFree = 2 << 30
	// minHole is the shortest run of zeros that QuickFS does not write. The journal's writes must be at least as long.
	minHole = 64 << 10
)

// TempDir is like t.TempDir, but in memory if the machine allows it, so that the syncs of the
// metadata log do not wait for a disk. Benchmarks get a directory on the disk.
func TempDir(t testing.TB) string {
	t.Helper()
	_, measured := t.(*testing.B)
	if free, _, err := vfs.OS().Free(memoryDir); measured || err != nil || free < minMemoryFree {
		return t.TempDir()
	}
	namespace, err := os.Readlink("/proc/self/ns/pid") // containers can share memoryDir, but not process ids
	if err != nil {
		return t.TempDir()
	}
	format := "chronik-test-" + strings.Trim(namespace, "pid:[]") + "-%d-"
	removeAbandoned(memoryDir, format)
	dir, err := os.MkdirTemp(memoryDir, fmt.Sprintf(format, os.Getpid()))
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// removeAbandoned frees the memory of tests that were killed before their cleanup. format
// finds the process id in the name of a directory.
func removeAbandoned(parent, format string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		var pid int
		if _, err := fmt.Sscanf(e.Name(), format, &pid); err != nil {
			continue
		}
		if _, err := os.Stat(fmt.Sprint("/proc/", pid)); errors.Is(err, os.ErrNotExist) {
			_ = os.RemoveAll(filepath.Join(parent, e.Name()))
		}
	}
}

// QuickFS is the machine's file system without the work that only a power loss or a full disk
// would reveal: it does not sync, reserve space, or write the zeros of a new journal file.
// Tests of durability use vfs.Mem instead.
func QuickFS() vfs.FS { return quickFS{vfs.OS()} }

type quickFS struct{ vfs.FS }

func (q quickFS) Create(name string) (vfs.File, error) { return quick(q.FS.Create(name)) }
func (q quickFS) Open(name string) (vfs.File, error)   { return quick(q.FS.Open(name)) }
func (quickFS) SyncDir(string) error                   { return nil }

func quick(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &quickFile{File: f}, nil
}

type quickFile struct {
	vfs.File
	mu sync.Mutex // keeps a concurrent write from being truncated
}

func (*quickFile) Sync() error             { return nil }
func (*quickFile) Preallocate(int64) error { return nil }

func (f *quickFile) WriteAt(b []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(b) >= minHole && bytes.Count(b, []byte{0}) == len(b) {
		if size, err := f.Size(); err == nil && size <= off {
			if err := f.Truncate(off + int64(len(b))); err != nil {
				return 0, err
			}
			return len(b), nil
		}
	}
	return f.File.WriteAt(b, off)
}
