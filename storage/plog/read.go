package plog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// slicePool recycles the slices in which Read collects batches from memory.
var slicePool = sync.Pool{New: func() any { return new([][]byte) }}

// Read returns whole batches, concatenated. The first is the batch that contains the offset from, so it may
// begin earlier. If compaction has left a hole at that offset, Read starts with the next batch. It returns
// only batches that end at or below limit: as many as fit in maxBytes, but at least one if there is any.
//
// If no such batch follows a hole, Read returns empty batches that span the rest of the hole, so that
// the reader still advances. They carry the original leader epochs. The result is empty only if the
// read starts at limit, at the log's end, or in a batch that ends after limit.
//
// A read ends before a damaged batch, and fails only if it begins there.
//
// The result may be shared and must not be modified. Read can return ErrTrimmed, ErrBeyondEnd,
// ErrCorrupt or ErrDeleted.
func (l *Log) Read(from, limit int64, maxBytes int) ([]byte, error) {
	return l.ReadInto(nil, from, limit, maxBytes)
}

// ReadInto is Read with a buffer that the result may be a part of. It should have segment.IndexBytes beyond maxBytes.
func (l *Log) ReadInto(buf []byte, from, limit int64, maxBytes int) ([]byte, error) {
	return l.read(buf, from, limit, maxBytes, nil)
}

// ReadAdmitted is Read, or ReadCommitted if committed is set, for a caller with limited memory. Before it loads a batch
// that is larger than maxBytes from disk, it calls admit with the batch's size. If admit returns false, the read ends
// before that batch, so the result may be empty.
func (l *Log) ReadAdmitted(from, limit int64, maxBytes int, committed bool, admit func(size int) bool) ([]byte, error) {
	if committed {
		return l.readCommitted(from, limit, maxBytes, admit)
	}
	return l.read(nil, from, limit, maxBytes, admit)
}

func (l *Log) read(buf []byte, from, limit int64, maxBytes int, admit func(size int) bool) ([]byte, error) {
	list := slicePool.Get().(*[][]byte)
	defer slicePool.Put(list)
	at, to := from, limit // at is the read position; compaction has removed all offsets in [from, at)
	var gen uint64
	for {
		l.mu.Lock()
		if l.gen != gen { // start over: the log was truncated and may have new batches
			at, to, gen = from, limit, l.gen
		}
		if err := l.checkRange(at); err != nil {
			l.mu.Unlock()
			return nil, l.wrap("read", err)
		}
		if end := min(to, l.end.Load()); l.tail.holds(at) || at >= end {
			var total int
			*list, total = l.tail.collect((*list)[:0], at, to, maxBytes)
			var hole []byte
			if total == 0 {
				hole = l.epochs.hole(from, min(at, end), maxBytes)
			}
			l.mu.Unlock()
			if total == 0 {
				return hole, nil
			}
			b := join(*list)
			clear(*list)
			return b, nil
		}
		view, ok := l.find(at)
		l.mu.Unlock()
		if !ok {
			panic(fmt.Sprintf("plog: log %s: offset %d is neither in memory nor in a segment", l.id, at))
		}
		b, next, err := l.readSegment(buf, &view, at, to, maxBytes, admit)
		if l.viewInvalid(&view, gen) {
			continue
		}
		if err != nil {
			return nil, l.wrap("read", l.readError(&view, at, err))
		}
		if len(b) > 0 {
			return b, nil
		}
		if next <= at {
			to = at // the batch at this offset ends after limit, or was not admitted
		}
		at = max(at, next)
	}
}

// checkRange returns an error if the log is unusable or the offset from is outside it. The caller holds l.mu.
func (l *Log) checkRange(from int64) error {
	switch start, end := l.start.Load(), l.end.Load(); {
	case l.unusable != nil:
		return l.unusable
	case from < start:
		return fmt.Errorf("%w: %d, the start is %d", ErrTrimmed, from, start)
	case from > end:
		return fmt.Errorf("%w: %d, the end is %d", ErrBeyondEnd, from, end)
	}
	return nil
}

// readSegment reads from view, a copy of a segment's metadata. It rebuilds an invalid index and updates view.
func (l *Log) readSegment(buf []byte, view *segment.Segment, from, limit int64, maxBytes int, admit func(size int) bool,
) (b []byte, next int64, err error) {
	if err := l.prepareIndex(view, false); err != nil {
		return nil, from, err
	}
	b, next, err = view.ReadAdmitted(buf, l.s.segFiles, from, limit, maxBytes, admit)
	if errors.Is(err, segment.ErrIndex) {
		if err := l.prepareIndex(view, true); err != nil {
			return nil, from, err
		}
		b, next, err = view.ReadAdmitted(buf, l.s.segFiles, from, limit, maxBytes, admit)
	}
	return b, next, err
}

// prepareIndex completes the index of a segment, or replaces it if rebuild is set, and
// updates view. It does nothing if the log has dropped the segment.
func (l *Log) prepareIndex(view *segment.Segment, rebuild bool) error {
	if view.Index.Ready && !rebuild {
		return nil
	}
	l.s.endDirect()
	if !l.io.LockUnless(l.s.journalStall()) { // reads must not block while the lock holder waits for disk space
		if rebuild {
			view.Index = segment.Index{}
		}
		return nil
	}
	defer l.io.Unlock()
	l.mu.Lock()
	seg := l.liveSegment(view)
	same := seg != nil && seg.Index.Name == view.Index.Name
	l.mu.Unlock()
	if seg == nil {
		return nil
	}
	var err error
	if rebuild && same {
		err = l.reindex(seg)
	} else {
		err = l.ensureIndex(seg)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	view.Index, view.End, view.SourceGaps = seg.Index, seg.End, seg.SourceGaps
	l.mu.Unlock()
	return nil
}

// viewInvalid reports whether data read through view must be discarded, because the log
// was truncated or has dropped the segment since the view was taken.
func (l *Log) viewInvalid(view *segment.Segment, gen uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gen != gen || l.liveSegment(view) == nil
}

// collect appends the in-memory batches in [from, limit) to list, up to maxBytes but at least one; see Log.Read.
func (t *tail) collect(list [][]byte, from, limit int64, maxBytes int) (_ [][]byte, total int) {
	q := t.batches()
	for i := t.from(from); i < len(q) && q[i].next <= limit; i++ {
		n := len(q[i].b)
		if total > 0 && total+n > maxBytes {
			break
		}
		total += n
		list = append(list, q[i].b)
	}
	return list, total
}

// join concatenates the slices. If there is only one, join returns it without copying.
func join(list [][]byte) []byte {
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	return bytes.Join(list, nil) // unlike make, Join does not zero the memory first
}

// scanBytes is how much Scan reads at a time.
const scanBytes = 1 << 20

// Scan calls fn for each batch, from the one that contains from up to the log's end at the time of the
// call. fn must not modify or retain the batch. Scan stops at the first error from fn and returns it.
func (l *Log) Scan(ctx context.Context, from int64, fn func(batch []byte, h record.Header) error) error {
	end := l.EndOffset()
	for from < end {
		if err := context.Cause(ctx); err != nil {
			return l.wrap("scan", err)
		}
		b, err := l.Read(from, end, scanBytes)
		if err != nil {
			return err
		}
		if len(b) == 0 {
			return nil
		}
		for len(b) > 0 {
			h, err := record.ParseHeader(b)
			if err != nil || h.Size() > len(b) {
				return l.wrap("scan", fmt.Errorf("%w: at offset %d: %v", ErrCorrupt, from, err))
			}
			if err := fn(b[:h.Size()], h); err != nil {
				return err
			}
			from, b = h.NextOffset(), b[h.Size():]
		}
	}
	return nil
}

// SegmentInfo describes a segment.
type SegmentInfo struct {
	Base, Next   int64 // the segment covers the offsets [Base, Next)
	Bytes        int64
	MaxTimestamp int64 // Unix milliseconds, or -1 if there is no batch
	Sealed       bool
	Compacted    bool
}

// Segments lists the log's segments, oldest first. Batches that are not yet in a segment are not counted.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]SegmentInfo, 0, len(l.segs))
	for _, s := range l.segs {
		list = append(list, SegmentInfo{
			Base: s.Base, Next: s.End.Next, Bytes: s.End.Pos, MaxTimestamp: max(s.End.MaxTs, -1),
			Sealed: s.Sealed, Compacted: s.Sparse,
		})
	}
	return list
}

// Size returns the log's size in bytes, including batches that are not yet in a segment.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.size()
}

// SizeBetween estimates the bytes of the offsets [from, to) without reading them. It assumes
// that the records of a segment have equal sizes.
func (l *Log) SizeBetween(from, to int64) (size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	written := l.start.Load()
	from = max(from, written)
	add := func(base, next, bytes int64) {
		if n := min(to, next) - max(from, base); n > 0 {
			size += int64(float64(bytes) * float64(n) / float64(next-base))
		}
	}
	for _, s := range slices.Backward(l.segs) {
		if written = max(written, s.End.Next); s.End.Next <= from {
			break
		}
		add(s.Base, s.End.Next, s.End.Pos)
	}
	add(written, l.end.Load(), l.pending)
	return size
}

func (l *Log) size() int64 {
	n := l.pending
	for _, s := range l.segs {
		n += s.End.Pos
	}
	return n
}
