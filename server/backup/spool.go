package backup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
	"github.com/chroniklog/chronik/storage/vfs"
)

// spool keeps the blocks that a restore has verified, so that it need not download them again. It is only a cache, and may be nil.
type spool struct {
	dir  string
	free func(dir string) (free, total int64, err error)

	mu          sync.Mutex
	file        *os.File // nil after a failure
	size, limit int64
	missed      error // why a block was not kept
}

const notSpooled = -1

var errSpoolFull = errors.New("it has too little free space")

// spoolDir avoids /tmp by default, because that is often in memory.
func spoolDir() string {
	if info, err := os.Stat("/var/tmp"); os.Getenv("TMPDIR") == "" && err == nil && info.IsDir() {
		return "/var/tmp"
	}
	return os.TempDir()
}

// keepDownloads has no effect on a backup in a directory.
func (b *reader) keepDownloads(location string, o *Options) {
	if u, _ := storeurl.Parse(location); u.Bucket != "" && !o.NoTempFile {
		b.spool = newSpool(spoolDir(), vfs.OS().Free)
	}
}

// newSpool takes at most half of the free space.
func newSpool(dir string, freeSpace func(string) (free, total int64, err error)) *spool {
	free, _, err := freeSpace(dir)
	s := &spool{dir: dir, free: freeSpace, limit: free / 2, missed: err}
	if err == nil {
		s.file, s.missed = os.CreateTemp(dir, "chronik-restore-")
	}
	if s.file != nil {
		_ = os.Remove(s.file.Name()) // so that it ends with the process; on Windows, release removes it
	}
	return s
}

// usable gives the space back if the disk is filling, because the restored node may use the same one. It needs mu.
func (s *spool) usable() bool {
	if free, _, _ := s.free(s.dir); s.file != nil && free < s.limit/2 {
		s.release(errSpoolFull)
	}
	return s.file != nil
}

func (s *spool) release(cause error) {
	_ = errors.Join(s.file.Close(), os.Remove(s.file.Name())) // nothing depends on its content
	s.file, s.missed = nil, cmp.Or(s.missed, cause)
}

// add returns the position of a block, or notSpooled.
func (s *spool) add(block []byte) int64 {
	if s == nil {
		return notSpooled
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size+int64(len(block)) > s.limit || !s.usable() {
		s.missed = cmp.Or(s.missed, errSpoolFull)
		return notSpooled
	}
	if _, err := s.file.WriteAt(block, s.size); err != nil {
		s.release(err)
		return notSpooled
	}
	s.size += int64(len(block))
	return s.size - int64(len(block))
}

func (s *spool) read(block []byte, position int64) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.usable() {
		return false
	}
	_, err := s.file.ReadAt(block, position)
	return err == nil
}

// warning is empty if every block was kept.
func (s *spool) warning() string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.missed == nil {
		return ""
	}
	return fmt.Sprintf("records were read again after their verification, because %s could not keep them: %v; TMPDIR selects another directory", s.dir, s.missed)
}

func (s *spool) close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		s.release(nil)
	}
}
