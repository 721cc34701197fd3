package plog

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// A sync of many megabytes keeps the disk busy for long, and commit cycles wait behind it. So while there are live
// writes, background work sends its bytes to the disk in small steps before it syncs them, and pauses in between.

const (
	// A step grows from minWritebackStep to maxWritebackStep while it takes less than half of writebackTime.
	minWritebackStep = 128 << 10
	maxWritebackStep = 4 << 20
	writebackTime    = 4 * time.Millisecond
	// writebackFileCost is the least that a file counts for, because the disk also limits operations per second.
	writebackFileCost = 16 << 10
	// maxWritebackFiles limits the files that one step opens.
	maxWritebackFiles = 64
	// maxWritebackPause limits the pause after a step, which otherwise is as long as the step took.
	maxWritebackPause = 10 * time.Millisecond
)

// pacesWriteback reports whether there are live writes that a large sync would delay.
func (s *Store) pacesWriteback() bool {
	return s.gradual != nil && !s.opts.NoSync && s.running != nil && s.liveSyncTime() > 0
}

// writeInSteps sends ranges to the disk until stop reports true, and returns how many it has completed. It advances
// the ranges past what it has sent.
func (s *Store) writeInSteps(ranges []vfs.Range, stop func() bool) (done int, err error) {
	var step []vfs.Range
	committed := s.committedBytes.Load()
	for done < len(ranges) && s.running.Err() == nil && !stop() {
		// A step grows with the live writes since the last one, so that no load outruns the background work.
		live := s.committedBytes.Load() - committed
		committed += live
		step = step[:0]
		size := max(s.writebackStep.Load(), minWritebackStep)
		room := max(size, 2*live)
		for room > 0 && done < len(ranges) && len(step) < maxWritebackFiles {
			r := &ranges[done]
			n := min(r.Bytes, room)
			step = append(step, vfs.Range{Name: r.Name, Offset: r.Offset, Bytes: n})
			r.Offset, r.Bytes, room = r.Offset+n, r.Bytes-n, room-max(n, writebackFileCost)
			if r.Bytes == 0 {
				done++
			}
		}
		began := s.opts.Monotonic()
		if err := s.failOnSyncError(s.gradual.WriteBack(step)); err != nil {
			return done, err
		}
		took := s.opts.Monotonic() - began
		if took > writebackTime && 2*live <= size {
			s.writebackStep.Store(size / 2)
		} else if took < writebackTime/2 && room <= 0 {
			s.writebackStep.Store(min(size+size/4, maxWritebackStep))
		}
		if 2*live <= size && done < len(ranges) {
			s.opts.sleep(s.running, min(took, maxWritebackPause))
		}
	}
	return done, nil
}

// writeBackFile sends n bytes at an offset of a file that compaction or a snapshot is writing to the disk.
func (s *Store) writeBackFile(name string, offset, n int64) error {
	if n <= minWritebackStep || !s.pacesWriteback() {
		return nil
	}
	_, err := s.writeInSteps([]vfs.Range{{Name: name, Offset: offset, Bytes: n}}, s.diskFull.Load)
	return err
}

// writeBackSegments sends the journaled bytes that are now in segments to the disk, except for segments with fewer
// than minBytes. Only the background writer calls it.
func (s *Store) writeBackSegments(minBytes int64) error {
	if !s.pacesWriteback() {
		return nil
	}
	type owner struct {
		log *Log
		seg *segment.Segment
	}
	var ranges []vfs.Range
	var owners []owner
	for _, l := range s.allLogs() {
		l.mu.Lock()
		for _, seg := range l.unsyncedSegs() {
			from := max(seg.Synced.Pos, seg.WrittenBack)
			if l.unusable == nil && !l.direct && seg.End.Pos-from >= minBytes {
				ranges = append(ranges, vfs.Range{Name: seg.Name, Offset: from, Bytes: seg.End.Pos - from})
				owners = append(owners, owner{l, seg})
			}
		}
		l.mu.Unlock()
	}
	done, err := s.writeInSteps(ranges, s.writerIsAwaited)
	for i, o := range owners[:min(done+1, len(owners))] {
		o.log.mu.Lock()
		o.seg.WrittenBack = ranges[i].Offset
		o.log.mu.Unlock()
	}
	return err
}

// writerIsAwaited reports whether producers wait for the background writer, or soon would.
func (s *Store) writerIsAwaited() bool {
	return s.diskFull.Load() || s.unwritten.Load() >= s.opts.MaxUnwritten/2
}

// sleep waits for d, or until ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
