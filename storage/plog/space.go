package plog

import (
	"context"
	"fmt"
	"time"
)

// spaceCheckBytes is the number of bytes written between two checks of the free disk space.
const spaceCheckBytes = 8 << 20

// Backlogged reports whether the bytes that are not yet in segments have reached
// Options.MaxUnwritten. Callers should then delay appends.
func (s *Store) Backlogged() bool { return s.unwritten.Load() >= s.opts.MaxUnwritten }

// DiskFull reports whether appends must be rejected because the free disk space has dropped to the reserved
// amount (see Free). While the disk is full, it rechecks the space at most five times a second.
func (s *Store) DiskFull() bool {
	if !s.diskFull.Load() {
		return false
	}
	now := s.opts.Monotonic()
	s.spaceMu.Lock()
	due := now-s.lastSpaceCheck >= s.opts.spacePause
	if due {
		s.lastSpaceCheck = now
	}
	s.spaceMu.Unlock()
	if due {
		if s.hasTrash() { // removing trimmed or deleted files may free enough space
			s.kickWriter()
		}
		s.checkSpace()
	}
	return s.diskFull.Load()
}

// DiskExhausted reports whether the disk is so full that even records replicated from a leader must be
// rejected. This happens once an eighth of Options.ReserveBytes is used up. The rest is kept for the
// metadata log. DiskFull becomes true earlier, so with equal disks a leader stops before its followers
// do, unless more than that eighth is in flight. DiskFull and DiskExhausted become false together.
func (s *Store) DiskExhausted() bool { return s.DiskFull() && s.exhausted.Load() }

// Free returns the free disk space and the part of it that is reserved: Options.ReserveBytes, the
// bytes not yet in segments, and one more journal file. Both are 0 if the free space is unknown.
func (s *Store) Free() (free, reserve int64) {
	free, reserve, _, err := s.free()
	if err != nil {
		s.opts.Logger.Warn("free disk space is unknown", "error", err)
	}
	return free, reserve
}

// Volume returns the total and free bytes of the volume that holds the data directory.
func (s *Store) Volume() (total, free int64, err error) {
	free, total, err = s.opts.FS.Free(s.opts.Dir)
	return total, free, err
}

// free also returns base, the part of the reserve that comes from Options.ReserveBytes.
func (s *Store) free() (free, reserve, base int64, err error) {
	free, total, err := s.opts.FS.Free(s.opts.Dir)
	if err != nil {
		return 0, 0, 0, err
	}
	base = max(s.opts.ReserveBytes, 0)
	if s.opts.reserveDefault {
		base = min(base, total/20)
	}
	return free, base + s.unwritten.Load() + s.journal.FileBytes(), base, nil
}

// checkSpace compares the free space with the reserve and updates the disk-full state. To avoid
// flapping, it clears that state only when the free space exceeds the reserve by an eighth.
func (s *Store) checkSpace() {
	if s.opts.ReserveBytes < 0 && !s.diskFull.Load() {
		return
	}
	free, reserve, base, err := s.free()
	if err != nil {
		s.opts.Logger.Warn("free disk space is unknown", "error", err)
		return
	}
	if free < reserve-base/8 && s.opts.ReserveBytes > 0 {
		s.exhausted.Store(true)
	}
	if s.diskFull.Load() {
		reserve += reserve / 8
	}
	s.setDiskFull(free < reserve || free == 0, free)
}

func (s *Store) setDiskFull(full bool, free int64) {
	if s.diskFull.Swap(full) == full {
		return
	}
	if full {
		s.opts.Logger.Error("disk is full: appends are refused", "dir", s.opts.Dir, "free_bytes", free)
	} else {
		s.exhausted.Store(false)
		s.opts.Logger.Info("disk has space again", "dir", s.opts.Dir, "free_bytes", free)
	}
	s.wakeReservers()
}

func (s *Store) noteDiskFull(err error) {
	s.opts.Logger.Warn("no space on disk", "error", err)
	s.setDiskFull(true, 0)
}

// awaitSpace marks the disk as full and pauses before the caller retries. It returns an
// error if the store is closed or has failed.
func (s *Store) awaitSpace(cause error) error {
	s.noteDiskFull(cause)
	if s.opts.Manual {
		s.opts.Room()
		return s.failure()
	}
	select {
	case <-time.After(s.opts.spacePause):
		return s.failure()
	case <-s.stopping:
		return fmt.Errorf("%w: %w", ErrClosed, cause)
	}
}

// journalStall returns a channel that is closed if a commit cycle is waiting for disk space, or when one starts to.
func (s *Store) journalStall() <-chan struct{} {
	s.spaceMu.Lock()
	defer s.spaceMu.Unlock()
	return s.journalStalled
}

// beginJournalStall signals that a commit cycle is waiting for disk space. The background writer and
// readers then stop waiting for the logs' file locks, which may be held until that cycle ends.
func (s *Store) beginJournalStall() {
	s.spaceMu.Lock()
	defer s.spaceMu.Unlock()
	select {
	case <-s.journalStalled:
	default:
		close(s.journalStalled)
	}
}

// emptyJournal frees journal files for reuse, by making the background writer move all batches to segments. That
// writer cannot write the logs that this commit cycle's operations have locked, so emptyJournal writes them itself.
func (s *Store) emptyJournal(ops []*op) error {
	for _, o := range ops {
		if !o.unlock {
			continue
		}
		if err := o.log.flush(o.log.flushed.Load(), 0); err != nil && !isDiskFull(err) {
			return err
		}
	}
	s.beginJournalStall()
	s.journalFull.Store(true)
	s.kickWriter()
	return nil
}

// endJournalStall signals that the commit cycle is no longer waiting for disk space.
func (s *Store) endJournalStall() {
	s.spaceMu.Lock()
	s.journalStalled = make(chan struct{})
	s.spaceMu.Unlock()
}

// Reserve blocks until n more bytes fit within Options.MaxUnwritten. It only applies
// back-pressure and sets nothing aside. It returns ErrDiskFull immediately if the disk is
// full, ErrBacklog if ctx is done first, and ErrFailed or ErrClosed if the store has stopped.
func (s *Store) Reserve(ctx context.Context, n int) error {
	for {
		if err := s.failure(); err != nil {
			return err
		}
		if s.DiskFull() {
			return ErrDiskFull
		}
		s.spaceMu.Lock()
		if s.unwritten.Load()+int64(n) <= s.opts.MaxUnwritten || s.unwritten.Load() == 0 {
			s.spaceMu.Unlock()
			return nil
		}
		if s.spaceChanged == nil {
			s.spaceChanged = make(chan struct{})
		}
		changed := s.spaceChanged
		s.spaceMu.Unlock()
		s.kickWriter()
		select {
		case <-changed:
		case <-s.stopping:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrBacklog, context.Cause(ctx))
		}
	}
}

// wakeReservers makes blocked Reserve calls check the backlog again.
func (s *Store) wakeReservers() {
	s.spaceMu.Lock()
	if s.spaceChanged != nil {
		close(s.spaceChanged)
		s.spaceChanged = nil
	}
	s.spaceMu.Unlock()
}

// releaseTailCost subtracts cost bytes from the memory that is counted for the logs' caches of recent batches.
func (s *Store) releaseTailCost(cost int64) { s.tailCost.Add(-cost) }
