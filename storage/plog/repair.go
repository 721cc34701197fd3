package plog

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Fill passes batches with exactly the offsets of a damaged range to add, in order.
type Fill func(ctx context.Context, add func(batch []byte) error) error

// Patch replaces a damaged range. If Keep is set, its bytes are saved in the quarantine directory.
type Patch struct {
	Damage
	Fill Fill
	Keep bool
}

// Repair durably applies patches to the ranges that Damage has returned. It seals a segment that it changes, and needs
// the disk space for a copy of that segment.
func (l *Log) Repair(ctx context.Context, patches []Patch) error {
	l.rewriteMu.Lock()
	defer l.rewriteMu.Unlock()
	views, gen := l.segmentsWhere(func(seg *segment.Segment) bool { return len(seg.Damaged) > 0 })
	for i := range views {
		fills, err := l.fillsFor(&views[i], patches)
		// A copy would lose what the disk may still have in an unreadable range.
		keepsFile := slices.ContainsFunc(views[i].Damaged, func(d segment.Damage) bool { return d.Unreadable && fills[d.From.Pos] == nil })
		if err == nil && len(fills) > 0 && !keepsFile {
			err = l.repairSegment(ctx, &views[i], gen, fills, len(patches) > 0)
		}
		if err != nil && !l.viewInvalid(&views[i], gen) {
			return l.wrap("repair", err)
		}
	}
	return nil
}

// fillsFor returns what replaces the damaged ranges of a segment, by their position.
func (l *Log) fillsFor(view *segment.Segment, patches []Patch) (map[int64]Fill, error) {
	fills := map[int64]Fill{}
	for _, d := range view.Damaged {
		from, to := d.From.Next, d.To.Next
		b, err := view.ReadDamaged(l.s.segFiles, d, maxDamagedBytes)
		if err != nil {
			l.noteUnreadable(view, err)
			return nil, err
		}
		i := slices.IndexFunc(patches, func(p Patch) bool { return p.From == from && p.To == to })
		own := l.restored(view, d, b)
		if to <= max(from, l.StartOffset()) {
			own = record.AppendLost([]byte{}, from, to, -1)
		}
		switch {
		case own != nil:
			fills[d.From.Pos] = func(_ context.Context, add func([]byte) error) error {
				return errors.Join(eachBatch(own, func(_ *record.Header, batch []byte) { err = errors.Join(err, add(batch)) }), err)
			}
		case i >= 0 && patches[i].Keep:
			fills[d.From.Pos], err = patches[i].Fill, l.keepDamaged(from, b)
		case i >= 0:
			fills[d.From.Pos] = patches[i].Fill
		}
		if err != nil {
			return nil, err
		}
	}
	return fills, nil
}

// restored returns the batch that the bytes b of d were, or nil.
func (l *Log) restored(view *segment.Segment, d segment.Damage, b []byte) []byte {
	base := d.From.Next
	if view.Sparse && len(b) >= record.HeaderLen {
		base, _, _ = record.Extent(b)
	}
	b = record.Restore(b, base, l.EpochAt(max(base, l.StartOffset())))
	h, err := record.ParseHeader(b)
	if err != nil || base < d.From.Next || base >= d.To.Next || h.NextOffset() > d.To.Next || !view.Sparse && h.NextOffset() < d.To.Next {
		return nil
	}
	return b
}

// keepDamaged saves damaged bytes, which may be all that is left of their records.
func (l *Log) keepDamaged(from int64, b []byte) error {
	dir := path.Join(l.s.opts.Dir, quarantineDir)
	if err := l.s.opts.FS.MkdirAll(dir); err != nil {
		return err
	}
	return l.s.writeFile(path.Join(dir, fmt.Sprintf("%x-%d-%020d.damaged", l.id.Topic, l.id.Partition, from)), b)
}

// repairSegment logs the repair unless it is patched, because the source of the patches reports them.
func (l *Log) repairSegment(ctx context.Context, view *segment.Segment, gen uint64, fills map[int64]Fill, patched bool) error {
	if err := l.settle(ctx, view); err != nil {
		return err
	}
	w := rewriter{c: &compaction{l: l, gen: gen}, seg: l.newSegment(view.Base), tombstones: view.Tombstones}
	w.seg.Sparse, w.seg.CleanedAt, w.seg.Late, w.seg.Scrubbed = view.Sparse, view.CleanedAt, view.Late, l.s.clock.earliest()
	w.repair = &repair{rewriter: &w, next: view.Base, from: view.End.Next}
	err := w.repair.copySegment(ctx, view, fills)
	if err == nil {
		err = w.complete(view)
		if err != nil {
			err = l.s.failOnWriteError(err)
		}
	}
	if err != nil || !w.c.swap([]segment.Segment{*view}, &w) {
		w.abandon()
		return err
	}
	if !patched {
		l.s.opts.Logger.Warn("damage was repaired without a copy", "log", l.id.String(), "segment", view.Name)
	}
	return l.s.Checkpoint(ctx)
}

// settle seals a segment and updates view. Afterward, no frame that recovery would replay refers to the segment's file.
func (l *Log) settle(ctx context.Context, view *segment.Segment) (err error) {
	l.lockFiles()
	l.mu.Lock()
	seg := l.liveSegment(view)
	active := seg != nil && !seg.Sealed
	l.mu.Unlock()
	if active {
		err = l.seal(seg)
	}
	l.io.Unlock()
	if err != nil || seg == nil {
		return errors.Join(err, errTruncated)
	}
	if err := l.s.Checkpoint(ctx); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if seg.Known != seg.End {
		return errors.New("no checkpoint covers the segment yet")
	}
	view.End = seg.End
	return nil
}

// repair writes the repaired copy of a segment.
type repair struct {
	*rewriter
	next    int64 // the offset after what it has written
	from    int64 // the first offset that a fill has replaced
	filling bool
}

// copySegment copies a segment, with fills in place of its damaged ranges. A range without a fill stays damaged.
func (w *repair) copySegment(ctx context.Context, old *segment.Segment, fills map[int64]Fill) error {
	l := w.c.l
	copyIntact := func(from, to segment.Mark) error {
		if from.Pos == to.Pos { // the file may be missing
			return nil
		}
		part := *old
		part.End = to
		_, err := part.Walk(l.s.segFiles, from, func(_ segment.Mark, _ *record.Header, batch []byte) error {
			return errors.Join(context.Cause(ctx), w.copyBatch(batch))
		})
		l.noteUnreadable(old, err)
		return l.suspect(old, err)
	}
	at := segment.Start(old.Base)
	for _, d := range old.Damaged {
		err := copyIntact(at, d.From)
		if fill := fills[d.From.Pos]; err == nil && fill != nil {
			w.from, w.filling = min(w.from, d.From.Next), true
			err = fill(ctx, w.copyBatch)
			w.filling = false
		} else if err == nil {
			err = w.copyDamaged(old, d)
		}
		if err != nil {
			return err
		}
		at = d.To
	}
	if err := copyIntact(at, old.End); err != nil {
		return err
	}
	if w.next > old.End.Next || !old.Sparse && w.next < old.End.Next {
		return fmt.Errorf("the repaired segment would end at offset %d instead of %d", w.next, old.End.Next)
	}
	return nil
}

// copyBatch adds a copy of a batch to the new segment, after it has checked the batch's offsets.
func (w *repair) copyBatch(b []byte) error {
	h, err := record.ParseHeader(b)
	if err != nil {
		return err
	}
	if h.BaseOffset < w.next || h.BaseOffset > w.next && !w.seg.Sparse {
		return fmt.Errorf("the repaired segment would have offset %d in place of %d", h.BaseOffset, w.next)
	}
	w.seg.NoteGaps(w.next == w.seg.Base, h.SourceGaps(), h.Count == 0)
	w.next = h.NextOffset()
	if h.CompactionGaps() && w.filling {
		w.purged = h.NextOffset()
	}
	return w.add(&h, slices.Clone(b))
}

func (w *repair) copyDamaged(old *segment.Segment, d segment.Damage) error {
	b, err := old.ReadDamaged(w.c.l.s.segFiles, d, maxDamagedBytes)
	if err := errors.Join(err, w.flush()); err != nil {
		return err
	}
	from := w.seg.End
	w.todo = append(w.todo, segment.Batch{B: b, Base: d.From.Next, Next: d.To.Next, Ts: old.End.MaxTs})
	err = w.flush()
	w.seg.Damaged = append(w.seg.Damaged, segment.Damage{From: from, To: w.seg.End, Header: d.Header})
	w.seg.Aborts, w.seg.OnlyHoles, w.next = w.seg.Aborts || old.Aborts, false, d.To.Next
	return err
}

// noteRepair updates what the log knows about the batches of a repaired segment, whose first changed offset is from.
// The caller holds l.mu.
func (l *Log) noteRepair(seg *segment.Segment, from int64) {
	l.streamFailed, l.hasAborts = false, l.hasAborts || seg.Aborts
	l.aborts.storedBelow(seg.End.Next)
	l.erased = min(l.erased, from) // the copy may be from a replica that still has erased records
	if from >= l.cleaned {
		return
	}
	// The copy may have records that compaction had removed here. Their tombstones must stay until it has run again.
	l.cleaned = from
	for _, s := range l.segs {
		if s.End.Next > from {
			s.CleanedAt = 0
		}
	}
}

// CompactedOffset returns the offset below which the log is compacted.
func (l *Log) CompactedOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cleaned
}
