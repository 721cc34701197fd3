package plog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/storage/segment"
)

// Retention removes whole segments from the start of a log. A segment goes if its newest record is
// older than Config.Retention, or if the rest of the log still has Config.RetentionBytes. Retention
// stays below the high watermark. It removes a segment only if a checkpoint or the journal lists all
// of that segment's data, and writes a checkpoint first if necessary.
//
// A record is late if it arrives already past its retention, as a mirrored record may. A late record ages
// from its arrival instead of its timestamp, so that an acknowledged write does not vanish a minute later.
//
// Empty batches have no age. A segment with only a mirror's empty batches expires by its creation time or
// with its successor, but not earlier, because consumers' positions may be in it.
//
// Local retention removes segments that are in tiered storage. It keeps the one with the last committed record,
// so that a leader can compare the epoch of every in-sync follower's last batch with its own.

// SetUploaded says that the records below end are also in tiered storage. time, in Unix milliseconds, is when
// Config.Retention begins to count for the last of them. For a recovered log, it must precede Store.Create.
func (l *Log) SetUploaded(end, time int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uploaded, l.uploadedTime = end, time
}

// retainAll applies retention, and seals segments by age.
func (s *Store) retainAll(ctx context.Context, now int64) error {
	needsCheckpoint := false
	pass := func() error {
		needsCheckpoint = false
		latest := s.clock.latest()
		return s.eachClaimed(ctx, func(l *Log) error {
			l.clampTimes(latest)
			if err := l.sealByAge(now); err != nil {
				return s.failOnWriteError(err)
			}
			to, more := l.retainTo(now, latest, &l.hw)
			needsCheckpoint = needsCheckpoint || more
			return l.retain(ctx, to)
		})
	}
	if s.arrivalsDirty.Swap(false) { // persist new arrival times of late records, or restarts would reset them
		if err := s.Checkpoint(ctx); err != nil {
			s.arrivalsDirty.Store(true)
			return err
		}
	}
	if s.lastCycleDirect.Swap(false) { // otherwise recovery would take damage in that write for a torn write, however old it is
		if err := s.requestCheckpoint(ctx, request{}); err != nil {
			s.lastCycleDirect.Store(true)
			s.opts.Logger.Warn("no checkpoint covers the last direct write yet", "error", err)
		}
	}
	err := pass()
	if err != nil || !needsCheckpoint {
		return err
	}
	if s.hasTrash() { // first remove the trimmed files, as the full checkpoint below may need their space
		if err := s.requestCheckpoint(ctx, request{}); err != nil {
			return err
		}
	}
	if err := s.Checkpoint(ctx); err != nil {
		return err
	}
	return pass()
}

// failOnWriteError fails the store on any error except a full disk, and returns err.
func (s *Store) failOnWriteError(err error) error {
	if err != nil && !isDiskFull(err) {
		s.fail(err)
	}
	return err
}

// clampTimes lowers the log's creation and arrival times to at most latest, in case a wrong clock set them too high.
func (l *Log) clampTimes(latest int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pendingSince = min(l.pendingSince, latest)
	for _, seg := range l.segs {
		seg.Created, seg.Late = min(seg.Created, latest), min(seg.Late, latest)
	}
}

// retainTo returns the start offset that the log's retention settings call for. more
// reports whether retention could remove more after a full checkpoint. Local retention goes by latest,
// because it loses nothing if the clock is wrong. limit is the offset that it stays below.
func (l *Log) retainTo(now, latest int64, limit *atomic.Int64) (to int64, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to = l.start.Load()
	if !l.cfg.Delete {
		return to, false
	}
	cutoff := segment.NoTs
	if l.cfg.Retention > 0 && (l.cfg.RestoredAt == 0 || l.cfg.RestoredAt < now-l.cfg.Retention.Milliseconds()) {
		cutoff = now - l.cfg.Retention.Milliseconds()
	}
	size, hw := l.size(), limit.Load()
	evictable := func(next, newest, rest int64) bool {
		return next <= l.uploaded && next < hw &&
			(l.cfg.LocalRetention > 0 && newest < latest-l.cfg.LocalRetention.Milliseconds() || l.cfg.LocalRetentionBytes > 0 && rest >= l.cfg.LocalRetentionBytes)
	}
	// Deleting a record that was not uploaded also ends the uploaded ones before it.
	expired := func(next, newest int64) bool {
		return newest < cutoff && (next <= l.uploaded || l.uploaded == 0 || l.uploadedTime < cutoff)
	}
	for i, seg := range l.segs {
		if seg.End.Next > hw || seg.Blank() {
			return to, false
		}
		last := i == len(l.segs)-1
		old := expired(seg.End.Next, max(newestTime(seg), seg.Late))
		big := l.cfg.RetentionBytes > 0 && size-seg.End.Pos >= l.cfg.RetentionBytes && !last
		// A segment is not newer than its successor, whatever its timestamps say.
		evicted := !last && evictable(seg.End.Next, min(newestTime(seg), l.segs[i+1].Created), size-seg.End.Pos)
		if !old && !big && !evicted && seg.OnlyHoles && !last && seg.Known == seg.End {
			size -= seg.End.Pos // it goes with its successor
			continue
		}
		if !old && !big && !evicted {
			// The batches in memory may fill the last segment.
			return to, last && seg.End.Pos+l.pending > l.cfg.segmentBytes() && evictable(seg.End.Next, newestTime(seg), size-seg.End.Pos)
		}
		if seg.Known != seg.End {
			return to, true
		}
		size -= seg.End.Pos
		to = seg.End.Next
	}
	if q := l.tail.batches()[l.tail.from(l.written()):]; len(q) > 0 && q[0].next <= hw { // batches not in a segment yet
		newest := q[0].maxTs
		if q[0].empty {
			newest = l.pendingSince
		}
		more = expired(q[0].next, newest) || l.cfg.RetentionBytes > 0 && size > l.cfg.RetentionBytes ||
			size > l.cfg.segmentBytes() && evictable(q[0].next, newest, size)
	}
	return to, more
}

// isLate reports whether a batch that arrives now is already past its retention, or Config.LateAfter. The caller holds l.mu.
func (l *Log) isLate(maxTs, now int64) bool {
	age := l.cfg.lateAfter()
	return age > 0 && maxTs < now-age
}

func (c *Config) lateAfter() (millis int64) {
	if c.LateAfter > 0 && (c.Retention <= 0 || c.LateAfter < c.Retention) {
		return max(c.LateAfter.Milliseconds(), 1)
	}
	return c.Retention.Milliseconds()
}

// claim sets the configuration of a recovered log. A batch that arrives already past its retention
// ages from its arrival, but the journal does not store arrival times. So claim treats replayed
// batches that are past their retention as having arrived now. The caller holds l.mu.
func (l *Log) claim(cfg Config) {
	l.cfg, l.claimed, l.late = cfg, true, nil
	now := l.s.clock.latest()
	changed := false
	for _, seg := range l.segs {
		if seg.End.Next > l.replayedFrom && l.isLate(newestTime(seg), now) {
			seg.Late, changed = now, true
		}
	}
	q := l.tail.batches()
	for i := l.tail.from(l.replayedFrom); i < len(q); i++ {
		if !q[i].empty && l.isLate(q[i].maxTs, now) {
			q[i].late, changed = now, true
		}
	}
	if changed {
		l.s.arrivalsDirty.Store(true)
	}
}

// newestTime returns a segment's highest timestamp, or its creation time if its records have none.
func newestTime(seg *segment.Segment) int64 {
	if seg.End.MaxTs < 0 {
		return seg.Created
	}
	return seg.End.MaxTs
}

// retain trims the log to the offset to, and logs and counts the removed segments.
func (l *Log) retain(ctx context.Context, to int64) error {
	if to <= l.StartOffset() {
		return nil
	}
	var segments int
	var bytes int64
	l.lockFiles()
	o := l.trimOp(to, func(n int, b int64) { segments, bytes = n, b })
	if err := l.doLocked(ctx, o); err != nil {
		return l.wrap("apply retention to", err)
	}
	l.s.opts.Logger.Info("retention", "log", l.id.String(), "start", to, "segments", segments, "bytes", bytes)
	if m := l.s.opts.Metrics.Retained; m != nil {
		m(segments, bytes)
	}
	return nil
}

// sealByAge seals the active segment if it has reached Config.SegmentAge or Config.MaxCompactionLag, or if the log is outgrown.
func (l *Log) sealByAge(now int64) error {
	old := func() *segment.Segment {
		l.mu.Lock()
		defer l.mu.Unlock()
		maxAge := l.cfg.sealAge()
		if len(l.segs) == 0 || l.unusable != nil {
			return nil
		}
		seg := l.segs[len(l.segs)-1]
		age := time.Duration(now-seg.Created) * time.Millisecond
		if seg.Sealed || seg.Blank() || (maxAge <= 0 || age < maxAge) && (seg.End.Pos < minOutgrownBytes || !l.outgrown()) {
			return nil
		}
		return seg
	}
	if old() == nil {
		return nil
	}
	l.lockFiles()
	defer l.io.Unlock()
	seg := old() // check again with l.io held: the segment may have been sealed or truncated meanwhile
	if seg == nil {
		return nil
	}
	return l.unlessDeleted(l.seal(seg))
}
