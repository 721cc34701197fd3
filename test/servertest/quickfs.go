package servertest

import (
	"bytes"
	"sync"

	"github.com/chroniklog/chronik/storage/vfs"
)

// minHole is the shortest run of zeros that sparseFS does not write.
const minHole = 1 << 20

// sparseFS extends a new file instead of appending zeros to it; the content is the
// same. Every node fills its journal files with zeros when it starts, which for the
// nodes of all tests would be tens of gigabytes.
type sparseFS struct{ vfs.FS }

func (s sparseFS) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return &sparseFile{File: f}, nil
}

type sparseFile struct {
	vfs.File
	mu sync.Mutex // keeps a concurrent write from being truncated
}

func (f *sparseFile) WriteAt(b []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// The start of a file is written: most tests stay in it, and it then syncs faster.
	if off > 0 && len(b) >= minHole && bytes.Count(b, []byte{0}) == len(b) {
		if size, err := f.Size(); err == nil && size <= off {
			if err := f.Truncate(off + int64(len(b))); err != nil {
				return 0, err
			}
			return len(b), nil
		}
	}
	return f.File.WriteAt(b, off)
}
