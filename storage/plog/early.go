package plog

import "github.com/chroniklog/chronik/storage/segment"

// Cycles with direct writes do not overlap, so the disk would be idle while one of them waits for the end of its sync.
// The next batches of its logs are therefore written early, past the end of their segments. Those bytes count for
// nothing until a later write adds the same batches to the segment, and skips them.

// earlyBytes is the least size of an early write. Smaller writes would not be worth their system calls.
func (s *Store) earlyBytes() int64 { return s.opts.DirectBytes / 16 }

// writeEarlyUntil writes the new batches of logs early until done is closed. The current cycle holds their file locks.
func (s *Store) writeEarlyUntil(done <-chan struct{}, logs []*Log) {
	select {
	case <-s.appendedEarly: // an early write before the cycle's syncs would prolong them
	default:
	}
	for {
		select {
		case <-done:
			return
		case <-s.appendedEarly:
			for _, l := range logs {
				l.writeEarly()
			}
		}
	}
}

// writeEarly ignores errors, because the later write repeats whatever is missing. The caller holds l.io.
func (l *Log) writeEarly() {
	seg, batches := l.collectEarly()
	if len(batches) == 0 {
		return
	}
	end, err := seg.WriteEarly(l.s.segFiles, batches)
	if err == nil {
		l.mu.Lock()
		seg.Early = end
		l.mu.Unlock()
	}
}

// collectEarly returns the batches that follow the active segment's end and fit into it, if enough of them are new.
func (l *Log) collectEarly() (seg *segment.Segment, batches []segment.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil || len(l.segs) == 0 {
		return nil, nil
	}
	seg = l.segs[len(l.segs)-1]
	if seg.Sealed || seg.Blank() {
		return nil, nil
	}
	end := seg.End
	for _, q := range l.tail.batches()[l.tail.from(end.Next):] {
		b := segment.Batch{B: q.b, Next: q.next}
		if len(batches) == flushBatches || !seg.Room(end, &b, l.cfg.segmentBytes()) {
			break
		}
		batches = append(batches, b)
		end.Pos += int64(len(b.B))
	}
	if end.Pos-max(seg.Early, seg.End.Pos) < l.s.earlyBytes() {
		return nil, nil
	}
	return seg, batches
}
