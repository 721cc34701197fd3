package plog

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// A sync of many megabytes keeps the disk busy for long, and commit cycles wait behind it. So while there are live
// writes, all background work takes turns to send its bytes to the disk in small steps, and pauses in between.

const (
	// A step grows from Store.leastStep to maxWritebackStep while it takes less than half of writebackTime.
	minWritebackStep = 128 << 10
	maxWritebackStep = 4 << 20
	writebackTime    = 4 * time.Millisecond
	// unpacedStep is the step of a new journal file without live writes. It limits the next write's wait.
	unpacedStep = 1 << 20
	// writebackFileCost is the least that a file counts for, because the disk also limits operations per second.
	writebackFileCost = 16 << 10
	// maxWritebackFiles limits the files that one step opens.
	maxWritebackFiles = 64
	// maxWritebackPause limits the pause after a step, which otherwise is as long as the step took.
	maxWritebackPause = 10 * time.Millisecond
	// catchUpSteps is the number of steps over which background work spreads what it owes; see pacer.
	catchUpSteps = 16
)

// pacesWriteback reports whether there are live writes that a large sync would delay.
func (s *Store) pacesWriteback() bool {
	return s.gradual != nil && !s.opts.NoSync && s.running != nil && s.liveSyncTime() > 0
}

// leastStep is minWritebackStep, or less on a disk with little bandwidth.
func (s *Store) leastStep() int64 { return cmp.Or(s.measuredDirect.Load()/4, minWritebackStep) }

// pacer paces one piece of background work. The work owes two bytes for each live byte, so that it keeps up
// with the load. It pays gradually, or each large commit cycle would be followed by a step of twice its size.
type pacer struct {
	s       *Store
	live    *atomic.Int64 // the bytes that the work must keep up with
	counted int64         // live at the last step
	owed    int64
	urgency int64 // multiplies what the work owes
}

func (s *Store) newPacer(live *atomic.Int64) pacer {
	return pacer{s: s, live: live, counted: live.Load(), urgency: 1}
}

// step waits for its turn, and calls write with the bytes that it may send to the disk. write reports whether it
// has used them all.
func (p *pacer) step(write func(room int64) (full bool, err error)) error {
	s := p.s
	s.writebackTurn <- struct{}{}
	defer func() { <-s.writebackTurn }()
	live := p.live.Load() - p.counted
	p.counted, p.owed = p.counted+live, p.owed+2*p.urgency*live
	size := max(s.writebackStep, s.leastStep())
	room := max(size, p.owed/catchUpSteps)
	p.owed = max(p.owed-room, 0)
	began := s.opts.Monotonic()
	full, err := write(room)
	if err != nil || room > size { // work that is behind does not pause
		return err
	}
	took := s.opts.Monotonic() - began
	if took > writebackTime {
		s.writebackStep = size / 2
	} else if took < writebackTime/2 && full {
		s.writebackStep = min(size+size/4, maxWritebackStep)
	}
	s.opts.sleep(s.running, min(took, maxWritebackPause))
	return nil
}

// writeInSteps sends ranges to the disk until stop reports true, and returns how many it has completed. It advances
// the ranges past what it has sent.
func (s *Store) writeInSteps(ranges []vfs.Range, stop func() bool) (done int, err error) {
	var step []vfs.Range
	write := func(room int64) (bool, error) {
		step = step[:0]
		for room > 0 && done < len(ranges) && len(step) < maxWritebackFiles {
			r := &ranges[done]
			n := min(r.Bytes, room)
			step = append(step, vfs.Range{Name: r.Name, Offset: r.Offset, Bytes: n})
			r.Offset, r.Bytes, room = r.Offset+n, r.Bytes-n, room-max(n, writebackFileCost)
			if r.Bytes == 0 {
				done++
			}
		}
		return room <= 0, s.failOnSyncError(s.gradual.WriteBack(step))
	}
	for p := s.newPacer(&s.committedBytes); err == nil && done < len(ranges) && s.running.Err() == nil && !stop(); {
		err = p.step(write)
	}
	return done, err
}

// prepareSpare fills a new journal file with zeros. That takes long at the pace of live writes, so it runs beside
// the background writer.
func (s *Store) prepareSpare(ctx context.Context) {
	err := s.journal.PrepareInSteps(ctx, s.journalPace())
	if err != nil && ctx.Err() == nil && !isDiskFull(err) {
		s.fail(fmt.Errorf("background writer: %w", err))
	}
}

// journalPace returns the pace at which a journal file is filled with zeros.
func (s *Store) journalPace() journal.Pace {
	p := s.newPacer(&s.journaledBytes) // a direct write takes only a page of the journal
	return func(fill func(int64) error) error {
		if !s.pacesWriteback() || s.diskFull.Load() {
			return fill(unpacedStep)
		}
		// The spare should be ready before the current file is full, and a new store's first file is small.
		// A late spare only makes syncs slower, so it does not justify a step of any size.
		p.urgency = max(s.journal.FileBytes()/cmp.Or(s.journal.LiveBytes(), s.journal.FileBytes()), 1)
		return p.step(func(room int64) (bool, error) { return true, fill(min(room, maxWritebackStep)) })
	}
}

// writeBackFile sends n bytes at an offset of a file that compaction or a snapshot is writing to the disk.
func (s *Store) writeBackFile(name string, offset, n int64) error {
	if n <= s.leastStep() || !s.pacesWriteback() {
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
