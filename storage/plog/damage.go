package plog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Damage in a segment costs only the batches that it touches. A failed checksum makes a segment suspect. A survey then
// finds the damaged offsets, which reads avoid. Repair writes the segment again with other batches in their place,
// and replaces it as compaction does. A checkpoint records only that a segment needs a survey.

// maxDamagedBytes limits how much of one damaged range is loaded into memory, and kept.
const maxDamagedBytes = 16 << 20

// Damage is a range of offsets, From to To-1, whose batches cannot be read.
type Damage struct {
	From, To int64
	Bytes    int64
	// Header is that of the only batch in the range. It is nil if that is not known, and is not verified.
	Header *record.Header
}

// MayHaveMarkers reports whether the range may have had transaction markers.
func (d Damage) MayHaveMarkers() bool { return d.Header == nil || d.Header.Control() }

func damageOf(d segment.Damage) Damage {
	return Damage{From: d.From.Next, To: d.To.Next, Bytes: d.To.Pos - d.From.Pos, Header: d.Header}
}

// Damage returns the ranges that surveys have found, in order. suspect is set if a segment awaits a survey.
func (l *Log) Damage() (list []Damage, suspect bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segs {
		suspect = suspect || seg.Suspect
		for _, d := range seg.Damaged {
			list = append(list, damageOf(d))
		}
	}
	return list, suspect
}

// DamagedBytes returns what remains of a damaged range, or its beginning if it is large.
func (l *Log) DamagedBytes(d Damage) ([]byte, error) {
	l.mu.Lock()
	view, _ := l.find(d.From)
	l.mu.Unlock()
	if found, ok := damageAt(&view, d.From); ok {
		return view.ReadDamaged(l.s.segFiles, found, maxDamagedBytes)
	}
	return nil, nil
}

func damageAt(seg *segment.Segment, offset int64) (segment.Damage, bool) {
	for _, d := range seg.Damaged {
		if d.From.Next <= offset && offset < d.To.Next {
			return d, true
		}
	}
	return segment.Damage{}, false
}

// damageError names damaged ranges.
func (l *Log) damageError(seg *segment.Segment, list ...segment.Damage) error {
	const named = 5
	var ranges []string
	for _, d := range list[:min(len(list), named)] {
		ranges = append(ranges, fmt.Sprintf("%d to %d", d.From.Next, d.To.Next-1))
	}
	return corrupt(l.id, seg.Name, "offsets %s are damaged", strings.Join(ranges, ", "))
}

// readError is reportCorrupt for a read at an offset. Known damage elsewhere in the segment does not explain it.
func (l *Log) readError(view *segment.Segment, offset int64, err error) error {
	if d, ok := damageAt(view, offset); ok && errors.Is(err, segment.ErrCorrupt) {
		return l.damageError(view, d)
	}
	l.noteUnreadable(view, err)
	return l.suspect(view, err)
}

// reportCorrupt converts a segment.ErrCorrupt to this package's ErrCorrupt, and reports it unless the segment is known
// to be damaged. It returns other errors unchanged.
func (l *Log) reportCorrupt(seg *segment.Segment, err error) error {
	l.mu.Lock()
	known := seg.Damaged
	l.mu.Unlock()
	if len(known) > 0 && errors.Is(err, segment.ErrCorrupt) {
		return l.damageError(seg, known...)
	}
	return l.suspect(seg, err)
}

// suspect marks a segment for a survey if err is segment.ErrCorrupt, and reports that once.
func (l *Log) suspect(view *segment.Segment, err error) error {
	if errors.Is(err, segment.ErrCorrupt) {
		err = corrupt(l.id, view.Name, "%v", err)
		l.markSuspect(view, err)
	}
	return err
}

// noteUnreadable marks a segment for a survey if the disk could not read it. The error may be temporary, so it
// proves no damage. If the survey fails too, the pages count as damaged.
func (l *Log) noteUnreadable(view *segment.Segment, err error) {
	if errors.Is(err, syscall.EIO) {
		l.markSuspect(view, err)
	}
}

func (l *Log) markSuspect(view *segment.Segment, err error) {
	l.mu.Lock()
	seg := l.liveSegment(view)
	reported := seg != nil && seg.Suspect
	if seg != nil {
		seg.Suspect = true
	}
	l.mu.Unlock()
	if !reported {
		l.s.reportCorruption(l.id, err)
	}
}

// reportCorruption logs and counts a corruption error, and passes it to Options.OnCorrupt.
func (s *Store) reportCorruption(id ID, err error) {
	s.opts.Logger.Error("corruption found", "log", id.String(), "error", err)
	if s.opts.Metrics.Corrupt != nil {
		s.opts.Metrics.Corrupt()
	}
	if s.opts.OnCorrupt != nil {
		s.opts.OnCorrupt(id, err)
	}
}

// segmentsWhere returns views of the selected segments, and the log's generation.
func (l *Log) segmentsWhere(selected func(*segment.Segment) bool) (views []segment.Segment, gen uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segs {
		if l.unusable == nil && !seg.Blank() && selected(seg) {
			views = append(views, *seg)
		}
	}
	return views, l.gen
}

// Survey finds the damaged ranges of the suspect segments. It repairs those that need no other copy: damage below the
// log's start, in the header of a file, or in a field that record.Restore can restore.
// It tries unreadable pages again, because their errors may have been temporary. If again is set, it checks all known damage.
func (l *Log) Survey(ctx context.Context, again bool) error {
	views, gen := l.segmentsWhere(func(seg *segment.Segment) bool {
		return seg.Suspect || slices.ContainsFunc(seg.Damaged, func(d segment.Damage) bool { return again || d.Unreadable })
	})
	for i := range views {
		damaged, err := l.survey(&views[i], gen, func(int64) error { return context.Cause(ctx) })
		if err != nil {
			return l.wrap("survey", err)
		} else if damaged && views[i].Suspect {
			l.scrubSoon.Store(true)
		}
	}
	if len(views) > 0 { // a restart must not forget the damage
		if err := l.s.requestCheckpoint(ctx, request{}); err != nil {
			return l.wrap("survey", err)
		}
	}
	return l.Repair(ctx, nil)
}

// survey verifies a whole segment, and records its damage. It calls pace with the size of each batch.
func (l *Log) survey(view *segment.Segment, gen uint64, pace func(bytes int64) error) (damaged bool, err error) {
	found, err := view.Survey(l.s.segFiles, segment.Start(view.Base), func(_ segment.Mark, h *record.Header, _ []byte) error {
		if epoch := l.EpochAt(h.BaseOffset); epoch >= 0 && h.Count > 0 && h.LeaderEpoch != epoch { // the CRC does not cover it
			return segment.ErrCorrupt
		}
		return pace(int64(h.Size()))
	})
	if err == nil && errors.Is(view.Check(l.s.segFiles), segment.ErrCorrupt) && len(found) == 0 {
		found = []segment.Damage{{From: segment.Start(view.Base), To: segment.Start(view.Base)}} // only the file's header
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg := l.liveSegment(view)
	if seg == nil || l.gen != gen {
		return false, nil
	} else if err != nil {
		return false, err
	}
	seg.Damaged, view.Damaged, seg.Suspect = found, found, false
	return len(found) > 0, nil
}
