package plog

import (
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// ErrUnstable means that Erase must be called again, because a segment has records that are not committed yet.
var ErrUnstable = errors.New("a segment with erased records also has an open transaction or uncommitted records")

// Suspects passes the ranges of offsets that may have erased records to visit.
type Suspects func(visit func(from, to int64)) error

// Erase rewrites the segments that have erased records without them. Empty batches take the place of whole ones.
// It also removes the trimmed records from the first segment, because their markers and index entries may be gone.
// The replaced files and the journal keep the records until Store.Wipe.
func (l *Log) Erase(ctx context.Context, erased *record.Erasures, suspects Suspects) error {
	l.rewriteMu.Lock()
	defer l.rewriteMu.Unlock()
	l.compacting.Store(true)
	defer l.compacting.Store(false)
	views, gen, err := l.suspectSegments(ctx, suspects)
	erased.Trimmed = l.StartOffset()
	c := &compaction{l: l, gen: gen}
	l.mu.Lock()
	c.cfg = l.cfg
	l.mu.Unlock()
	for i := 0; i < len(views) && err == nil; i++ {
		err = c.erase(ctx, &views[i], erased)
		if err == nil && c.garbage >= l.s.opts.garbageBytes { // a checkpoint frees the replaced files
			c.garbage = 0
			err = l.s.requestCheckpoint(ctx, request{})
		}
	}
	if c.before > 0 {
		l.s.opts.Logger.Info("removed erased records", "log", l.id.String(), "before_bytes", c.before, "after_bytes", c.after)
	}
	if err != nil {
		return l.wrap("erase", err)
	}
	return nil
}

// suspectSegments first moves the records that are only in the journal to segments.
func (l *Log) suspectSegments(ctx context.Context, suspects Suspects) (views []segment.Segment, gen uint64, err error) {
	if err := l.s.Checkpoint(ctx); err != nil {
		return nil, 0, err
	}
	all, gen := l.segmentsWhere(func(*segment.Segment) bool { return true })
	suspect := make([]bool, len(all))
	err = suspects(func(from, to int64) {
		for i := sort.Search(len(all), func(i int) bool { return all[i].End.Next > from }); i < len(all) && all[i].Base < to; i++ {
			suspect[i] = true
		}
	})
	for i := range all {
		if suspect[i] || all[i].Base < l.StartOffset() {
			views = append(views, all[i])
		}
	}
	return views, gen, err
}

// erase rewrites a segment, unless it has no erased record.
func (c *compaction) erase(ctx context.Context, view *segment.Segment, erased *record.Erasures) error {
	l := c.l
	err := c.walk(ctx, view, func(_ *record.Header, batch []byte) error {
		_, n, err := erased.Filter(batch)
		if n > 0 {
			return errFound
		}
		return err
	})
	if !errors.Is(err, errFound) {
		return err
	}
	if !view.Sealed || view.Known != view.End {
		err = l.settle(ctx, view)
		if err != nil {
			return err
		}
	}
	if err := l.awaitStable(ctx, view.End.Next); err != nil {
		return err
	}
	w := eraser{rewriter: rewriter{c: c, seg: l.newSegment(view.Base), tombstones: view.Tombstones}, erased: erased}
	w.seg.Sparse, w.seg.SourceGaps, w.seg.CleanedAt, w.seg.Late = true, true, view.CleanedAt, view.Late
	err = c.walk(ctx, view, w.batch)
	if err == nil {
		err = errors.Join(w.endHole(), w.complete(view))
		if err != nil {
			err = l.s.failOnWriteError(err)
		}
	}
	if err == nil && !c.swap([]segment.Segment{*view}, &w.rewriter) {
		err = errTruncated
	}
	if err != nil {
		w.abandon()
		return err
	}
	c.before, c.after, c.garbage = c.before+view.End.Pos, c.after+w.seg.End.Pos, c.garbage+view.End.Pos
	return nil
}

// awaitStable has the owner save the state that it has derived from the records below an offset.
func (l *Log) awaitStable(ctx context.Context, end int64) error {
	stable := func() bool { return end <= min(l.hw.Load(), l.stable.Load()) }
	if owner := l.snapshotter(); owner != nil && !stable() {
		awaitSnapshots(ctx, owner.RequestSnapshot())
	}
	if !stable() {
		return ErrUnstable
	}
	return nil
}

// eraser copies batches without their erased records. It merges adjacent empty batches into one.
type eraser struct {
	rewriter
	erased           *record.Erasures
	holeFrom, holeTo int64
	holeEpoch        int32
}

func (w *eraser) batch(old *record.Header, b []byte) error {
	b, _, err := w.erased.Filter(b)
	if err != nil {
		return err
	}
	h, err := record.ParseHeader(b)
	if err != nil {
		return err
	}
	hole := h.Count == 0 && h.SourceGaps()
	if !hole || h.BaseOffset != w.holeTo || h.LeaderEpoch != w.holeEpoch {
		if err := w.endHole(); err != nil {
			return err
		}
		w.holeFrom, w.holeTo, w.holeEpoch = h.BaseOffset, h.BaseOffset, h.LeaderEpoch
	}
	if hole {
		w.holeTo = h.NextOffset()
		return nil
	}
	w.keepAge(old, &h)
	return w.add(&h, slices.Clone(b))
}

func (w *eraser) endHole() (err error) {
	holes := record.AppendLost(nil, w.holeFrom, w.holeTo, w.holeEpoch)
	return errors.Join(eachBatch(holes, func(h *record.Header, b []byte) { err = errors.Join(err, w.add(h, b)) }), err)
}

// ErasedOffset is the offset below which the records of all erasure markers have left the files.
// A truncation, a reset or a repair lowers it.
func (l *Log) ErasedOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.erased
}

// AdvanceErased raises ErasedOffset, unless that has changed or the log was truncated since the caller began.
func (l *Log) AdvanceErased(from, to int64, began Revision) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.erased == from && l.gen == began.Truncations {
		l.erased = max(from, to)
	}
}
