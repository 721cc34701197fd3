package keyindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// LastQuery selects each key's last record between two offsets that is not aborted.
type LastQuery struct {
	Keys     [][]byte
	From, To int64
	// Hidden, unless nil, reports further transactional batches to skip.
	Hidden func(*record.Header) bool
	// GapTimeout, unless 0, limits the time for the records that are not indexed.
	GapTimeout time.Duration
	// Erasures applies the erasure markers after each key's last record.
	Erasures bool
}

// Last returns a result for each key. A compaction during the call may make it miss a record.
func (x *Index) Last(ctx context.Context, q LastQuery) ([]partition.LastRecord, error) {
	found, err := x.search(ctx, q, false)
	if err != nil || !q.Erasures {
		return found, err
	}
	q.From = q.To
	for i := range found {
		if found[i].Offset != partition.NoOffset {
			q.From = min(q.From, found[i].Offset)
		}
	}
	markers, err := x.LastErasures(ctx, q)
	for i := range markers {
		if markers[i].Offset > found[i].Offset {
			found[i] = partition.NoRecord()
		}
	}
	return found, err
}

// LastErasures is like Last for the erasure markers of the keys. Its results have only an offset and a timestamp.
func (x *Index) LastErasures(ctx context.Context, q LastQuery) ([]partition.LastRecord, error) {
	return x.search(ctx, q, true)
}

func (x *Index) search(ctx context.Context, q LastQuery, markers bool) ([]partition.LastRecord, error) {
	s := lastSearch{
		lookup: x.newLookup(!markers), keys: q.Keys, hidden: q.Hidden, markers: markers,
		found: slices.Repeat([]partition.LastRecord{partition.NoRecord()}, len(q.Keys)), missing: len(q.Keys),
	}
	var err error
	for rest := (span{max(q.From, s.bounds.Start), q.To}); err == nil && rest.len() > 0 && s.missing > 0; {
		part := s.runAt(rest.to - 1)
		err = s.searchRun(ctx, part, part.within(rest))
		if errors.Is(err, errGap) && q.GapTimeout > 0 { // a timer costs more than most lookups
			limited, cancel := context.WithTimeout(ctx, q.GapTimeout)
			defer cancel()
			ctx, q.GapTimeout = limited, 0
		}
		switch {
		case errors.Is(err, errDropped), errors.Is(err, errGap) && s.fill(ctx, part):
			err = nil
			continue
		case errors.Is(err, errGap):
			err = s.scanBackward(ctx, part.within(rest))
		}
		rest.to = part.from
	}
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: the key lookup has not finished, perhaps because the key index is being built: %v", partition.ErrOffsetNotAvailable, context.Cause(ctx))
	}
	return s.found, s.end(err)
}

// lastSearch is one call of Last.
type lastSearch struct {
	*lookup
	keys    [][]byte
	hidden  func(*record.Header) bool
	markers bool // it looks for erasure markers instead of records
	found   []partition.LastRecord
	missing int
}

func (s *lastSearch) hashOf(key int) uint32 {
	if s.markers {
		return s.x.set.markerHash(record.HashKey(s.keys[key]))
	}
	return s.x.set.hash(s.keys[key])
}

// noteMarker sets the result of a key if a control record is its erasure marker.
func (s *lastSearch) noteMarker(key int, marker *record.Record) bool {
	erases := marker.Offset > s.found[key].Offset && record.Erases(marker, s.keys[key])
	if erases {
		s.set(key, &record.Header{MaxTimestamp: marker.Timestamp}, &record.Record{Offset: marker.Offset})
	}
	return erases
}

func (s *lastSearch) skips(h *record.Header) bool {
	return h.Count == 0 || h.Control() || h.Transactional() && s.hidden != nil && s.hidden(h)
}

// candidate is the newest hit of a key that is not ruled out.
type candidate struct {
	key int
	hit
}

func (s *lastSearch) searchRun(ctx context.Context, r run, in span) error {
	if s.markers && r.file != nil && r.file.Contents&hasErasures == 0 {
		return nil
	}
	open := make([]candidate, 0, 1)
	for i := range s.found {
		if s.found[i].Offset == partition.NoOffset {
			open = append(open, candidate{i, hit{offset: in.to}})
		}
	}
	for len(open) > 0 {
		next := open[:0]
		for _, c := range open {
			if _, err := s.find(ctx, r, s.hashOf(c.key), span{in.from, c.offset}, true); err != nil {
				return err
			}
			if n := len(s.hits); n > 0 {
				next = append(next, candidate{c.key, s.hits[n-1]})
			}
		}
		slices.SortFunc(next, func(a, b candidate) int { return cmp.Compare(a.offset, b.offset) })
		open = next[:0]
		for _, c := range next {
			switch found, err := s.fetch(ctx, c.hit, 0); {
			case err != nil:
				return err
			case s.markers:
				if found && s.header.Control() && s.noteMarker(c.key, &s.record) {
					continue
				}
			case s.skips(&s.header):
				c.offset = min(c.offset, s.header.BaseOffset)
			case found && s.hasKey(s.keys[c.key]):
				s.set(c.key, &s.header, &s.record)
				continue
			}
			if c.offset > in.from {
				open = append(open, c)
			}
		}
	}
	return nil
}

func (s *lastSearch) set(key int, h *record.Header, rec *record.Record) {
	if s.found[key].Offset == partition.NoOffset {
		s.missing--
	}
	s.found[key] = partition.LastRecordOf(h, rec)
}

// scanBackward reads a gap in growing steps from its end, so that a recent record is found quickly.
func (s *lastSearch) scanBackward(ctx context.Context, gap span) (err error) {
	indexes := make(map[string][]int, len(s.keys))
	for i, key := range s.keys {
		indexes[string(key)] = append(indexes[string(key)], i)
	}
	var rec record.Record
	for size := int64(1 << 10); err == nil && gap.len() > 0 && s.missing > 0; size = min(2*size, gap.len()) {
		step := gap.within(span{gap.to - size, gap.to})
		err = s.x.scan(ctx, step, true, func(_ []byte, h *record.Header, r *record.Reader) bool {
			if s.markers && h.Control() && step.has(h.BaseOffset) && r.Next(&rec) {
				for i := range s.keys {
					s.noteMarker(i, &rec)
				}
			}
			for skip := s.markers || s.skips(h); !skip && r.Next(&rec); {
				for _, i := range indexes[string(rec.Key)] {
					if rec.Key != nil && step.has(rec.Offset) && rec.Offset > s.found[i].Offset {
						s.set(i, h, &rec)
					}
				}
			}
			return true
		})
		gap.to = step.from
	}
	return err
}
