package segment

import (
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// Seek returns a mark at or before the batch that holds offset. ErrIndex.
func (s *Segment) Seek(files *Files, offset int64) (Mark, error) {
	rel := offset - s.Base
	m, err := s.seek(files, s.likelyPage(rel), func(e Entry) bool { return int64(e.Offset) <= rel })
	for _, d := range s.Damaged { // the headers there cannot be trusted
		if d.To.Next <= offset && d.To.Pos > m.Pos {
			m = d.To
		}
	}
	return m, err
}

// likelyPage is the page of the index for an offset from the base, if all records have similar sizes.
func (s *Segment) likelyPage(rel int64) int {
	entries := int64(s.Index.Pages*pageEntries + len(s.Index.Rest))
	return int(min(max(rel, 0), math.MaxUint32) * entries / max(s.End.Next-s.Base, 1) / pageEntries)
}

// SeekTime returns a mark at or before the first batch whose highest timestamp
// is at least ts. ErrIndex.
func (s *Segment) SeekTime(files *Files, ts int64) (Mark, error) {
	return s.seek(files, s.Index.Pages/2, func(e Entry) bool { return e.MaxTs < ts })
}

func (s *Segment) seek(files *Files, guess int, before func(Entry) bool) (Mark, error) {
	e, ok, err := s.lastEntry(files, guess, before)
	if err != nil || !ok {
		return Start(s.Base), err
	}
	return Mark{Pos: int64(e.Pos), Next: s.Base + int64(e.Offset), MaxTs: e.MaxTs}, nil
}

// Read is ReadNext without next.
func (s *Segment) Read(files *Files, from, limit int64, maxBytes int) ([]byte, error) {
	b, _, err := s.ReadNext(files, from, limit, maxBytes)
	return b, err
}

// ReadNext reads whole batches from the one that holds from, or the first after it
// (in a sparse segment): as many as fit in maxBytes, but at least one, and only
// those that end at or below limit. next is where the first batch that was not
// read begins, or the segment's end: where there are none to read, the offsets
// from from up to next are left out. Every batch's CRC is checked before its
// header is believed: it costs a few percent of the copy. ErrCorrupt, ErrIndex.
func (s *Segment) ReadNext(files *Files, from, limit int64, maxBytes int) (b []byte, next int64, err error) {
	return s.ReadInto(nil, files, from, limit, maxBytes)
}

// ReadInto is ReadNext with a result that is a part of buf, if that is large enough.
func (s *Segment) ReadInto(buf []byte, files *Files, from, limit int64, maxBytes int) (b []byte, next int64, err error) {
	return s.ReadAdmitted(buf, files, from, limit, maxBytes, nil)
}

// ReadAdmitted is ReadInto for a caller with limited memory. Unless admit is nil, it is called with the size of a batch
// that is larger than maxBytes, before that batch is loaded. If it returns false, the read ends before the batch.
func (s *Segment) ReadAdmitted(buf []byte, files *Files, from, limit int64, maxBytes int, admit func(size int) bool,
) (b []byte, next int64, err error) {
	for _, d := range s.Damaged { // a batch there may pass its CRC, and still have the wrong offset
		if d.From.Next <= from && from < d.To.Next {
			return nil, from, fmt.Errorf("%w: the bytes from %d on are damaged", ErrCorrupt, d.From.Pos)
		} else if from < d.From.Next {
			before := *s
			before.End, before.Damaged = d.From, slices.DeleteFunc(slices.Clone(s.Damaged), func(x Damage) bool { return x.From.Pos >= d.From.Pos })
			return before.ReadAdmitted(buf, files, from, limit, maxBytes, admit)
		}
	}
	m, err := s.Seek(files, from)
	if err != nil {
		return nil, from, err
	}
	f, err := files.Get(s.Name)
	if err != nil {
		return nil, from, err
	}
	defer f.Release()
	size := min(int64(max(maxBytes, record.HeaderLen)), s.End.Pos-m.Pos)
	if m.Next < from { // the batches before from are read too
		size = min(size+IndexBytes, s.End.Pos-m.Pos)
	}
	if int64(len(buf)) < size {
		buf = make([]byte, size)
	}
	buf = buf[:size]
	if err := readFull(f, buf, m.Pos); err != nil {
		return nil, from, err
	}
	c := cutter{s: s, f: f, from: from, limit: limit, maxBytes: maxBytes, admit: admit}
	return c.cut(m, buf)
}

// cutter finds the batches that a read wants in a buffer.
type cutter struct {
	s           *Segment
	f           *Handle
	from, limit int64
	maxBytes    int
	admit       func(size int) bool
}

// cut takes the bytes from m on; where they end before the first batch that is
// wanted does, it reads more.
func (c *cutter) cut(m Mark, buf []byte) (b []byte, end int64, err error) {
	start, at, first := 0, 0, true
	end = c.s.End.Next
	for m.Pos < c.s.End.Pos {
		if len(buf)-at < record.HeaderLen || len(buf)-at < batchSize(buf[at:]) {
			if !first {
				end = m.Next
				break
			}
			more, err := c.grow(m, buf[at:])
			if err != nil || more == nil {
				return nil, m.Next, err
			}
			buf, start, at = more, 0, 0
			continue
		}
		h, err := c.check(m, buf[at:], first)
		if err != nil && first {
			return nil, m.Next, err
		} else if err != nil { // the next read begins at the damage, and reports it
			end = m.Next
			break
		}
		next := m.after(&h)
		wanted := next.Next > c.from
		if wanted && !first && at+h.Size()-start > c.maxBytes {
			end = h.BaseOffset
			break
		}
		if !wanted {
			m, at = next, at+h.Size()
			start = at
			continue
		}
		if next.Next > c.limit {
			end = h.BaseOffset
			break
		}
		first, m, at = false, next, at+h.Size()
	}
	return buf[start:at:at], end, nil
}

// check verifies the batch at m, with which b begins. first is set if the read has no batch yet.
func (c *cutter) check(m Mark, b []byte, first bool) (record.Header, error) {
	h, err := record.ParseHeader(b)
	switch {
	case err != nil:
		return h, fmt.Errorf("%w: no batch at byte %d: %w", ErrCorrupt, m.Pos, err)
	case h.BaseOffset != m.Next && !(c.s.Sparse && h.BaseOffset > m.Next):
		return h, fmt.Errorf("%w: offset %d at byte %d, expected %d", ErrCorrupt, h.BaseOffset, m.Pos, m.Next)
	case first && h.NextOffset() <= c.from && !c.s.Sparse && m.Pos+int64(h.Size()) < c.s.End.Pos:
		// A damaged batch may claim to end before from, and would be skipped. In a dense segment, the next batch reveals that.
		return h, nil
	}
	if err := record.CheckCRC(b[:h.Size()]); err != nil {
		return h, fmt.Errorf("%w: the batch at byte %d: %w", ErrCorrupt, m.Pos, err)
	}
	if h.BaseOffset > c.s.End.Next || h.NextOffset() > c.s.End.Next {
		return h, fmt.Errorf("%w: the batch at byte %d ends at offset %d, the segment at %d", ErrCorrupt, m.Pos, h.NextOffset(), c.s.End.Next)
	}
	return h, nil
}

// grow reads the whole batch at m, of which have holds the beginning. It returns nil if the batch is not admitted.
func (c *cutter) grow(m Mark, have []byte) ([]byte, error) {
	size := int64(record.HeaderLen)
	if len(have) >= record.HeaderLen {
		h, err := record.ParseHeader(have)
		if err != nil {
			return nil, fmt.Errorf("%w: no batch at byte %d: %w", ErrCorrupt, m.Pos, err)
		}
		size = int64(h.Size())
	}
	size = max(size, int64(c.maxBytes))
	rest := c.s.End.Pos - m.Pos
	if rest <= int64(len(have)) {
		return nil, fmt.Errorf("%w: %d bytes at byte %d are not a batch", ErrCorrupt, rest, m.Pos)
	}
	size = min(max(size, int64(len(have))+1), rest)
	if c.admit != nil && size > int64(max(c.maxBytes, record.HeaderLen)) && !c.admit(int(size)) {
		return nil, nil
	}
	buf := make([]byte, size)
	copy(buf, have)
	return buf, readFull(c.f, buf[len(have):], m.Pos+int64(len(have)))
}
