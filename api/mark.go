package api

import (
	"context"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
)

// mark is the place of a read of more partitions than a cursor has room for: the last
// record that was passed. Its time tells where each partition goes on, since they are
// read in the order of time: at the first record that is not older. A wideCursor makes
// that safe against trims.
//
// So the read covers what was there when it began. What is written meanwhile may be
// missing.
type mark struct {
	time      int64
	partition int32
	offset    int64 // newest: the next one; else the last one
	began     int64 // later than the read's start and than every record at that time, in Unix milliseconds; 0: no limit
}

// otherClocks is how far the clocks of nodes may differ in what a read covers.
const otherClocks = time.Second

// beginMark sets the mark where the read begins or resumes, and returns the time at
// which the read stops.
func (f *feed) beginMark(ctx context.Context, p *readParams, at *cursor) (until int64, err error) {
	switch {
	case at != nil:
		*f.mark = *at.mark
	case f.order == orderTime:
		*f.mark = mark{time: p.timestamp, offset: f.spans[0].next - 1}
		if f.mark.began, err = f.afterAll(ctx, f.s.now().Add(otherClocks).UnixMilli(), p.until); err != nil {
			return 0, err
		}
	default:
		*f.mark = mark{time: noEnd - 1, partition: int32(len(f.spans)) - 1, offset: noEnd - 1}
	}
	f.beginWide(p, at)
	if began := f.mark.began; began > 0 && (p.until < 0 || p.until > began) {
		return began, nil
	}
	return p.until, nil
}

// afterAll returns a time from ts on that is later than every record of the read, or 0
// if a cursor can't hold one. The search stops at until, unless that is negative.
func (f *feed) afterAll(ctx context.Context, ts, until int64) (int64, error) {
	for i := range f.spans {
		for step := int64(1); until < 0 || ts < until; step *= 2 {
			_, found, ok, err := f.firstSince(ctx, &f.spans[i], 0, ts)
			if err != nil {
				return 0, err
			}
			if !ok {
				break
			}
			if found > server.MaxOffset-step {
				return 0, nil
			}
			ts = found + step
		}
	}
	return ts, nil
}

// advance moves the mark past a record of the given rank that sp has just passed.
func (m *mark) advance(o order, rank int64, sp *span) {
	switch {
	case o == orderNewest:
		m.time, m.partition, m.offset = rank, sp.partition, sp.next
	case rank > m.time || rank == m.time && sp.partition >= m.partition: // a late write must not move it back
		m.time, m.partition, m.offset = rank, sp.partition, sp.next-1
	}
}

// placeOf is where a partition goes on after the mark.
func (f *feed) placeOf(ctx context.Context, sp *span) (int64, error) {
	t := f.mark.time
	switch {
	case sp.partition == f.mark.partition && f.order == orderTime:
		return f.mark.offset + 1, nil
	case sp.partition == f.mark.partition:
		return f.mark.offset, nil
	case sp.partition < f.mark.partition && t == math.MaxInt64:
		return f.visible(&sp.offsets), nil
	case sp.partition < f.mark.partition:
		t++ // those of the same time have come before, or come after
	}
	if t < 0 { // records without a timestamp count
		return sp.offsets.LogStart, nil
	}
	offset, _, ok, err := f.firstSince(ctx, sp, 0, t)
	if err != nil || ok {
		return offset, err
	}
	return f.visible(&sp.offsets), nil
}
