package plog

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/segment"
)

const (
	// scrubsPerRetention is how often a segment is verified within its retention, if that is shorter than
	// as many times Options.ScrubInterval.
	scrubsPerRetention = 3
	// minScrubInterval keeps a very short retention from multiplying a node's reads.
	minScrubInterval = 10 * time.Minute
	// scrubStep is the number of bytes after which scrubbing yields to live writes.
	scrubStep = 1 << 20
)

// scrubAll verifies the segments that are due, and reports corruption. On a quiet node, records that are due may
// still be only in the journal, so a checkpoint moves them first.
func (s *Store) scrubAll(ctx context.Context, now int64) error {
	if s.opts.ScrubInterval < 0 {
		return nil
	}
	if slices.ContainsFunc(s.allLogs(), func(l *Log) bool { return l.journaledBefore(now - s.opts.ScrubInterval.Milliseconds()) }) {
		if err := s.Checkpoint(ctx); err != nil {
			return err
		}
	}
	defer s.noteVerified()
	return s.eachClaimed(ctx, func(l *Log) error {
		if l.scrubSoon.Swap(false) {
			return l.scrub(ctx, now, math.MaxInt64)
		}
		return l.scrub(ctx, now, now-l.scrubInterval().Milliseconds())
	})
}

func (l *Log) journaledBefore(due int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pending > 0 && l.pendingSince < due
}

func (l *Log) scrubInterval() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.cfg.Delete || l.cfg.Retention <= 0 {
		return l.s.opts.ScrubInterval
	}
	return min(l.s.opts.ScrubInterval, max(l.cfg.Retention/scrubsPerRetention, minScrubInterval))
}

// Scrub verifies every segment now, regardless of when it was last scrubbed. It
// reports each corrupt segment to Options.OnCorrupt and returns the joined errors.
func (s *Store) Scrub(ctx context.Context) error {
	s.maint.scrubMu.Lock()
	defer s.maint.scrubMu.Unlock()
	defer s.noteVerified()
	now := s.clock.earliest()
	return s.eachClaimed(ctx, func(l *Log) error { return l.scrub(ctx, now, math.MaxInt64) })
}

// ScrubAge is the age of the last complete pass: every segment was written or verified within that time.
func (s *Store) ScrubAge() time.Duration {
	if s.maint.verified.Load() == 0 {
		s.noteVerified()
	}
	return time.Duration(max(s.clock.earliest()-s.maint.verified.Load(), 0)) * time.Millisecond
}

func (s *Store) noteVerified() {
	oldest := s.clock.earliest()
	for _, l := range s.allLogs() {
		l.mu.Lock()
		for _, seg := range l.segs {
			if l.claimed && l.unusable == nil && !seg.Blank() {
				oldest = min(oldest, verifiedAt(seg))
			}
		}
		l.mu.Unlock()
	}
	s.maint.verified.Store(oldest)
}

func verifiedAt(seg *segment.Segment) int64 { return max(seg.Scrubbed, seg.Created) }

// scrub verifies the segments that were created and last verified before the time due. That includes the active
// segment, which a quiet log may keep for as long as its records.
func (l *Log) scrub(ctx context.Context, now, due int64) error {
	views, gen := l.segmentsWhere(func(seg *segment.Segment) bool { return verifiedAt(seg) < due })
	var errs []error
	for i := range views {
		view := &views[i]
		view.DropCache(l.s.segFiles)
		damaged, err := l.survey(view, gen, l.s.scrubPace(ctx))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		l.mu.Lock()
		if seg := l.liveSegment(view); seg != nil && err == nil {
			seg.Scrubbed = now
		}
		l.mu.Unlock()
		l.noteUnreadable(view, err)
		if damaged {
			err = l.damageError(view, view.Damaged...)
			l.s.reportCorruption(l.id, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// scrubPace returns a function that counts verified bytes, and keeps them within Options.MaintenanceRate. While there are
// live writes, it also pauses after each step for as long as the step took, like other background work.
func (s *Store) scrubPace(ctx context.Context) func(bytes int64) error {
	began, step := s.opts.Monotonic(), int64(0)
	return func(bytes int64) error {
		if m := s.opts.Metrics.Scrubbed; m != nil {
			m(bytes)
		}
		step += bytes
		if step >= scrubStep && s.pacesWriteback() {
			s.opts.sleep(ctx, min(s.opts.Monotonic()-began, maxWritebackPause))
			began, step = s.opts.Monotonic(), 0
		}
		return s.throttle(ctx, bytes)
	}
}
