package plog

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// maxDecompressed limits the decompressed size of a batch whose records the log reads.
const maxDecompressed = record.HardMaxDecompressed

// OffsetForTime finds the first record with a timestamp at or after ts (Unix
// milliseconds) in the batches that end at or below limit, like Kafka's ListOffsets. ok
// is false if there is none. It can return ErrCorrupt.
func (l *Log) OffsetForTime(ts, limit int64) (offset, timestamp int64, ok bool, err error) {
	m, ok, err := l.FindTime(ts, limit)
	return m.Offset, m.Timestamp, ok, err
}

// TimeMatch is the record that a lookup by time has found.
type TimeMatch struct {
	Offset, Timestamp int64
	// Plain is set if the record is known to be non-transactional data, which every consumer sees.
	Plain bool
}

// FindTime is OffsetForTime that also reports the kind of the record.
func (l *Log) FindTime(ts, limit int64) (m TimeMatch, ok bool, err error) {
	return l.findTimeFrom(l.StartOffset(), ts, limit)
}

// findTimeFrom is FindTime for the records at or after the offset from.
func (l *Log) findTimeFrom(from, ts, limit int64) (m TimeMatch, ok bool, err error) {
	for {
		l.mu.Lock()
		if l.unusable != nil {
			err := l.unusable
			l.mu.Unlock()
			return TimeMatch{}, false, l.wrap("find time in", err)
		}
		from = max(from, l.start.Load())
		view, inSegment := l.segmentForTime(from, ts)
		gen := l.gen
		var found []byte
		if !inSegment {
			found = l.tail.findTime(from, ts, limit)
		}
		l.mu.Unlock()
		if inSegment {
			found, err = l.searchTime(&view, from, ts, limit)
			if l.viewInvalid(&view, gen) {
				from = l.StartOffset()
				continue
			}
			if err != nil {
				return TimeMatch{}, false, l.wrap("find time in", l.reportCorrupt(&view, err))
			}
			if found == nil {
				if from = view.End.Next; from >= limit {
					return TimeMatch{}, false, nil
				}
				continue
			}
		}
		if found == nil {
			return TimeMatch{}, false, nil
		}
		h, _ := record.ParseHeader(found) // firstAt parses the header again and reports any error
		m.Offset, m.Timestamp, ok, err = firstAt(found, ts, from)
		if ok || err != nil {
			m.Plain = ok && !h.Control() && !h.Transactional()
			return m, ok, l.wrap("find time in", err)
		}
		from = h.NextOffset()
	}
}

// FindTimeIn is FindTime for the records of some batches at or after the offset from. If none matches, next is
// the offset after the batches.
func FindTimeIn(batches []byte, from, ts int64) (m TimeMatch, ok bool, next int64, err error) {
	malformed := eachBatch(batches, func(h *record.Header, batch []byte) {
		if next = h.NextOffset(); !ok && err == nil && h.MaxTimestamp >= ts {
			m.Offset, m.Timestamp, ok, err = firstAt(batch, ts, from)
			m.Plain = ok && !h.Control() && !h.Transactional()
		}
	})
	return m, ok, next, errors.Join(err, malformed)
}

// segmentForTime returns a copy of the metadata of the first segment that ends after from and has a timestamp
// at or after ts. The caller holds l.mu.
func (l *Log) segmentForTime(from, ts int64) (segment.Segment, bool) {
	for _, s := range l.segs {
		if s.End.Next > from && s.End.MaxTs >= ts {
			return *s, true
		}
	}
	return segment.Segment{}, false
}

// findTime returns the first batch that ends in (from, limit] and has a timestamp at or after ts, or nil.
func (t *tail) findTime(from, ts, limit int64) []byte {
	q := t.batches()
	for i := t.from(from); i < len(q) && q[i].next <= limit; i++ {
		if q[i].maxTs >= ts {
			return q[i].b
		}
	}
	return nil
}

// searchTime is like tail.findTime, but searches a segment.
func (l *Log) searchTime(view *segment.Segment, from, ts, limit int64) ([]byte, error) {
	if err := l.prepareIndex(view, false); err != nil {
		return nil, err
	}
	at, err := searchStart(view, l.s.segFiles, from, ts)
	if errors.Is(err, segment.ErrIndex) {
		if err = l.prepareIndex(view, true); err == nil {
			at, err = searchStart(view, l.s.segFiles, from, ts)
		}
	}
	if err != nil {
		return nil, err
	}
	var found []byte
	_, err = view.Walk(l.s.segFiles, at, func(_ segment.Mark, h *record.Header, batch []byte) error {
		switch {
		case h.NextOffset() > limit:
			return errFound
		case h.MaxTimestamp >= ts && h.NextOffset() > from:
			found = append([]byte(nil), batch...)
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// searchStart returns the later of the index positions for the timestamp ts and the offset from.
func searchStart(view *segment.Segment, files *segment.Files, from, ts int64) (segment.Mark, error) {
	byTime, err := view.SeekTime(files, ts)
	if err != nil {
		return byTime, err
	}
	byOffset, err := view.Seek(files, from)
	if err == nil && byOffset.Pos > byTime.Pos {
		return byOffset, nil
	}
	return byTime, err
}

// MaxTimestamp finds the highest timestamp among the batches that end at or below limit, and the first record
// that has it (Kafka's ListOffsets with MAX_TIMESTAMP, -3).
func (l *Log) MaxTimestamp(limit int64) (offset, timestamp int64, ok bool, err error) {
	first, rest, err := l.newestInFirst(limit)
	for errors.Is(err, ErrTrimmed) && l.StartOffset() > first.start { // retry after a concurrent trim
		first, rest, err = l.newestInFirst(limit)
	}
	if err != nil {
		return 0, 0, false, l.wrap("find time in", err)
	}
	highest, err := l.maxTimestampIn(rest, limit)
	if err != nil {
		return 0, 0, false, l.wrap("find time in", err)
	}
	if highest > first.timestamp {
		m, ok, err := l.findTimeFrom(rest, highest, limit)
		return m.Offset, m.Timestamp, ok, err
	}
	return first.offset, first.timestamp, first.offset >= 0, nil
}

// newestRecord caches the record with the highest timestamp in a partly trimmed segment.
// The segment's own MaxTs may belong to a trimmed record.
type newestRecord struct {
	name              string // path of the segment
	start             int64  // the log's start offset at the time of the search
	upto              int64  // the search has covered the offsets below this one
	offset, timestamp int64
}

// newestInFirst finds the untrimmed record with the highest timestamp in the log's first segment or in-memory
// batch, if that is partly trimmed. It caches its progress in l.newest. rest is the offset from which the caller
// must search on: the end of that segment or batch, or the log's start offset if nothing is partly trimmed.
func (l *Log) newestInFirst(limit int64) (n newestRecord, rest int64, err error) {
	l.mu.Lock()
	start := l.start.Load()
	n, rest = newestRecord{start: start, upto: start, offset: -1, timestamp: segment.NoTs}, start
	if view, ok := l.find(start); ok && view.Base < start {
		n.name, rest = view.Name, view.End.Next
	} else if i := l.tail.from(start); !ok && i < len(l.tail.batches()) && l.tail.batches()[i].base < start {
		rest = l.tail.batches()[i].next
	}
	if known := l.newest; n.name != "" && known.name == n.name && known.start == start && known.upto <= limit {
		n = known
	}
	l.mu.Unlock()
	end := min(rest, limit)
	if n.upto >= end {
		return n, rest, nil
	}
	var r record.Reader
	err = l.Scan(context.Background(), n.upto, func(b []byte, h record.Header) error {
		if h.NextOffset() > end {
			return errFound
		}
		n.upto = h.NextOffset()
		if h.MaxTimestamp <= n.timestamp {
			return nil
		}
		if _, err := r.Reset(b, maxDecompressed); err != nil {
			return err
		}
		var x record.Record
		for r.Next(&x) {
			if x.Offset >= start && x.Timestamp > n.timestamp {
				n.offset, n.timestamp = x.Offset, x.Timestamp
			}
		}
		return r.Err()
	})
	if err != nil && !errors.Is(err, errFound) {
		return n, rest, err
	}
	l.mu.Lock()
	l.newest = n
	l.mu.Unlock()
	return n, rest, nil
}

// maxTimestampIn returns the highest timestamp in [from, limit) according to segment
// metadata and batch headers. from must be the start of a segment or batch.
func (l *Log) maxTimestampIn(from, limit int64) (int64, error) {
	highest := segment.NoTs
	l.mu.Lock()
	var partial *segment.Segment
	for _, s := range l.segs {
		switch {
		case s.Base < from:
		case s.End.Next <= limit:
			highest = max(highest, s.End.MaxTs)
		case s.Base < limit && partial == nil:
			view := *s
			partial = &view
		}
	}
	for _, b := range l.tail.batches() {
		if b.base >= from && b.next <= limit {
			highest = max(highest, b.maxTs)
		}
	}
	l.mu.Unlock()
	if partial == nil || l.inTail(partial.Base) {
		return highest, nil
	}
	if err := l.prepareIndex(partial, false); err != nil {
		return highest, err
	}
	at, err := partial.Seek(l.s.segFiles, limit)
	if err != nil {
		at = segment.Start(partial.Base)
	}
	_, err = partial.Walk(l.s.segFiles, at, func(at segment.Mark, h *record.Header, _ []byte) error {
		highest = max(highest, at.MaxTs)
		if h.NextOffset() > limit {
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		return highest, l.reportCorrupt(partial, err)
	}
	return highest, nil
}

// inTail reports whether all batches from offset on are in memory.
func (l *Log) inTail(offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tail.holds(offset)
}

// firstAt finds the first record in a batch with a timestamp of at least ts and an offset of at least from.
func firstAt(batch []byte, ts, from int64) (offset, timestamp int64, ok bool, err error) {
	var r record.Reader
	if _, err := r.Reset(batch, maxDecompressed); err != nil {
		return 0, 0, false, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	var rec record.Record
	for r.Next(&rec) {
		if rec.Offset >= from && rec.Timestamp >= ts {
			return rec.Offset, rec.Timestamp, true, nil
		}
	}
	if err := r.Err(); err != nil {
		return 0, 0, false, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return 0, 0, false, nil
}
