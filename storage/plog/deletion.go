package plog

import (
	"context"
	"path"
	"sync"
	"time"
)

// A file system that discards freed blocks keeps the disk busy for up to a millisecond per deleted megabyte, and
// every sync waits meanwhile. So a large obsolete file is moved to the directory "deleted", which recovery never
// reads, and shrinks there step by step.

const (
	// minGradualBytes is the size from which a file is deleted gradually.
	minGradualBytes = 256 << 10
	// Each deletionPause, at least minDeletionStep bytes are freed, and more if they would wait beyond deletionTime.
	deletionPause   = 10 * time.Millisecond
	minDeletionStep = 1 << 20
	deletionTime    = 5 * time.Minute
)

// deletions lists the files in the directory "deleted".
type deletions struct {
	wake chan struct{}

	mu    sync.Mutex
	files []deletedFile
	added int   // counts all files so far
	bytes int64 // of files
	step  int64 // bytes per deletionPause; it falls only when files is empty
}

type deletedFile struct {
	name  string
	bytes int64
	from  string // the file's former directory, until that is synced
}

func (d *deletions) add(f deletedFile) {
	d.mu.Lock()
	d.files, d.bytes = append(d.files, f), d.bytes+f.bytes
	d.added++
	d.step = max(d.step, minDeletionStep, d.bytes/int64(deletionTime/deletionPause))
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// count returns how many files were ever added, and how many of them are gone.
func (d *deletions) count() (added, gone int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.added, d.added - len(d.files)
}

// first returns the oldest file, the step, and the bytes of all files. The step is 0 if there is no file.
func (d *deletions) first() (f deletedFile, step, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.files) == 0 {
		d.files, d.step = nil, 0
		return f, 0, 0
	}
	return d.files[0], d.step, d.bytes
}

// shrunk records the oldest file's new size. At 0, it is gone.
func (d *deletions) shrunk(left int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.bytes -= d.files[0].bytes - left
	d.files[0].bytes, d.files[0].from = left, ""
	if left == 0 {
		d.files = d.files[1:]
	}
}

func (s *Store) deletedDir() string { return path.Join(s.opts.Dir, "deleted") }

// resumeDeletions lists the files that an earlier process has left.
func (s *Store) resumeDeletions() {
	infos, _ := s.opts.FS.ReadDir(s.deletedDir()) // the directory is created on first use
	for _, info := range infos {
		s.deletions.add(deletedFile{name: path.Join(s.deletedDir(), info.Name), bytes: info.Size})
	}
}

// deleteGradually hands a large file to runDeleter, and reports whether it has.
func (s *Store) deleteGradually(name string) bool {
	if s.gradual == nil || s.running == nil || s.running.Err() != nil || s.diskFull.Load() {
		return false
	}
	info, err := s.opts.FS.Stat(name)
	if err != nil || info.Size < minGradualBytes {
		return false
	}
	to := path.Join(s.deletedDir(), path.Base(name))
	if s.opts.FS.MkdirAll(s.deletedDir()) != nil || s.opts.FS.Rename(name, to) != nil {
		return false
	}
	s.segFiles.Forget(name) // an open file cannot shrink
	s.deletions.add(deletedFile{name: to, bytes: info.Size, from: path.Dir(name)})
	return true
}

// runDeleter frees the files until ctx is done.
func (s *Store) runDeleter(ctx context.Context) {
	for ctx.Err() == nil {
		if s.deleteStep(false) {
			s.opts.sleep(ctx, deletionPause)
			continue
		}
		select {
		case <-s.deletions.wake:
		case <-ctx.Done():
		}
	}
}

// deleteStep frees one step's bytes, or all if hurry is set or space is short. It reports whether there was a file.
func (s *Store) deleteStep(hurry bool) bool {
	f, step, total := s.deletions.first()
	if step == 0 {
		return false
	}
	free, reserve, _, err := s.free()
	hurry = hurry || err != nil || s.diskFull.Load() || free-reserve < max(total, reserve)
	for budget := step; step > 0 && (budget > 0 || hurry) && !s.aborted.Load(); f, step, _ = s.deletions.first() {
		left := int64(0)
		// After a crash, the old name must not return with a part of the contents.
		if !hurry && f.bytes > budget && (f.from == "" || s.syncDirAt(f.from) == nil) {
			left = s.gradual.Shrink(f.name, budget)
		}
		if left == 0 {
			s.discard(f.name)
		}
		s.deletions.shrunk(left)
		budget -= f.bytes - left
	}
	return true
}
