package plog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// This file tracks aborted transactions, whose records read_committed consumers must not see. Each abort
// marker names the offset range that it aborts. A log keeps its newest markers in memory, including all
// that are not in a segment yet. It reads older markers from their segments and caches them.

// abortedTxn is a producer's aborted transaction, from offset first to its abort marker at offset marker.
// stable is the last stable offset after the marker: all transactions that began below it had ended.
type abortedTxn struct{ producer, first, marker, stable int64 }

// abortedBy returns the transaction that a batch aborts. ok is false unless the batch is an abort marker.
func abortedBy(h *record.Header, b []byte) (a abortedTxn, ok bool) {
	if !h.Control() || !h.Transactional() {
		return a, false
	}
	m, ok, err := record.ParseMarker(b)
	return abortedTxn{h.ProducerID, m.First, h.BaseOffset, m.Stable}, ok && err == nil && !m.Commit
}

// recentAborts is the default of Options.AbortMarkers.
const recentAborts = 1 << 15

// aborts holds the abort markers of a log that are in memory, in offset order.
type aborts struct {
	recent []abortedTxn // all of the log's markers at or after the offset in the field from
	from   int64
	cache  map[uint64][]abortedTxn // older markers, by the file number of their segment
	cached int                     // number of markers in cache
}

func (x *aborts) add(a abortedTxn) { x.recent = append(x.recent, a) }

// evict frees memory by dropping the markers below the offset stored, but keeps at least the newest
// limit markers. Dropping copies the list, so evict waits until more than half of the list can go.
func (x *aborts) evict(stored int64, limit int) {
	if len(x.recent) <= 2*limit {
		return
	}
	keep := max(limit, len(markersFrom(x.recent, stored)))
	if len(x.recent) > 2*keep {
		x.recent = slices.Clone(x.recent[len(x.recent)-keep:])
		x.setFrom(x.recent[0].marker)
	}
}

// addAbort records an abort marker that was just appended, and evicts old markers from memory. A marker may be
// evicted only if it can be read back from a segment. It must also be durable, because until then its write to
// the segment may be undone. Options.MaxUnwritten limits how many markers must stay. The caller holds l.mu.
func (l *Log) addAbort(a abortedTxn) {
	l.aborts.add(a)
	l.aborts.evict(min(l.written(), l.flushed.Load()), l.s.opts.AbortMarkers)
}

// storedBelow drops the markers below the offset end, which recovery has found in segments. Later markers
// stay in memory, because they may not be in a segment yet.
func (x *aborts) storedBelow(end int64) {
	x.recent = markersFrom(x.recent, end)
	x.setFrom(max(x.from, end))
}

// setFrom sets the offset from which x.recent holds all markers, and clears the cache of older markers.
func (x *aborts) setFrom(from int64) { x.from, x.cache, x.cached = from, nil, 0 }

// cut drops the markers at or after the offset end.
func (x *aborts) cut(end int64) {
	dropped := len(markersFrom(x.recent, end))
	x.recent = slices.Clip(x.recent[:len(x.recent)-dropped]) // readers may hold the old slice, so append must copy
	x.setFrom(min(x.from, end))
}

func (x *aborts) addToCache(number uint64, list []abortedTxn, limit int) {
	if x.cache == nil || x.cached+len(list) > limit {
		x.cache, x.cached = map[uint64][]abortedTxn{}, 0
	}
	x.cache[number] = list
	x.cached += len(list)
}

// markersFrom returns the markers in list that are at or after offset.
func markersFrom(list []abortedTxn, offset int64) []abortedTxn {
	i, _ := slices.BinarySearchFunc(list, offset, func(a abortedTxn, o int64) int { return cmp.Compare(a.marker, o) })
	return list[i:]
}

// abortedIn returns the aborted transactions that overlap the offsets [from, to). to must
// not exceed the last stable offset.
func (l *Log) abortedIn(from, to int64) (found []abortedTxn, err error) {
	for from < math.MaxInt64 {
		var list []abortedTxn
		if list, from, err = l.abortsFrom(from); err != nil {
			return nil, err
		}
		for _, a := range list {
			if a.first < to {
				found = append(found, a)
			}
			if a.stable >= to {
				return found, nil
			}
		}
	}
	return found, nil
}

// abortsFrom returns the next abort markers at or after offset: those of one segment, or
// all recent ones. next is the offset at which to continue, or math.MaxInt64 at the end.
func (l *Log) abortsFrom(offset int64) (list []abortedTxn, next int64, err error) {
	for {
		l.mu.Lock()
		below := l.aborts.from
		i := slices.IndexFunc(l.segs, func(s *segment.Segment) bool {
			return s.Aborts && s.End.Next > offset && s.Base < below
		})
		if i < 0 || offset >= below || l.unusable != nil {
			list, err = markersFrom(l.aborts.recent, offset), l.unusable
			l.mu.Unlock()
			return list, math.MaxInt64, err
		}
		view, gen := *l.segs[i], l.gen
		list, known := l.aborts.cache[view.Number]
		l.mu.Unlock()
		if !known {
			list, err = l.readAborts(&view, below)
			if l.viewInvalid(&view, gen) {
				continue
			}
			if err != nil {
				return nil, 0, l.reportCorrupt(&view, err)
			}
			l.mu.Lock()
			if l.gen == gen && l.aborts.from == below {
				l.aborts.addToCache(view.Number, list, 2*l.s.opts.AbortMarkers)
			}
			l.mu.Unlock()
		}
		return markersFrom(list, offset), min(view.End.Next, below), nil
	}
}

// readAborts reads a segment and returns its abort markers below the given offset.
func (l *Log) readAborts(view *segment.Segment, below int64) (list []abortedTxn, err error) {
	damaged, err := view.Survey(l.s.segFiles, segment.Start(view.Base), func(_ segment.Mark, h *record.Header, b []byte) error {
		if a, ok := abortedBy(h, b); ok && a.marker < below {
			list = append(list, a)
		}
		return nil
	})
	for _, d := range damaged {
		// Damage may be passed only once Survey has tried to restore it, because it could be a marker with a flipped bit.
		if _, known := damageAt(view, d.From.Next); !known || damageOf(d).MayHaveMarkers() {
			return nil, fmt.Errorf("%w: no batch at byte %d", segment.ErrCorrupt, d.From.Pos)
		}
	}
	return list, err
}

// abortIndex holds aborted transactions by producer ID, in offset order.
type abortIndex map[int64][]abortedTxn

func newAbortIndex(list []abortedTxn) abortIndex {
	f := make(abortIndex, len(list))
	for _, a := range list {
		f[a.producer] = append(f[a.producer], a)
	}
	return f
}

// lookup returns the aborted transaction that a data batch belongs to, if any.
func (f abortIndex) lookup(h *record.Header) (a abortedTxn, ok bool) {
	if !h.Transactional() || h.Control() {
		return a, false
	}
	after := markersFrom(f[h.ProducerID], h.BaseOffset)
	if len(after) == 0 || after[0].first > h.BaseOffset {
		return a, false
	}
	return after[0], true
}

func (f abortIndex) aborted(h *record.Header) bool {
	_, ok := f.lookup(h)
	return ok
}
