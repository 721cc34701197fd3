package plog

import (
	"cmp"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Readers of committed records must not see what was aborted. An abort marker
// tells what it ended. The newest markers, and all that are not in a segment yet, are in
// memory. Older ones are read from their segments and cached.

// aborted is what an abort marker ended: the records of a producer's transaction
// from first up to the marker. What began below stable was decided by then.
type aborted struct{ producer, first, marker, stable int64 }

// abortedBy is what a batch aborts; ok is false unless it is an abort marker.
func abortedBy(h *record.Header, b []byte) (a aborted, ok bool) {
	if !h.Control() || !h.Transactional() {
		return a, false
	}
	m, ok, err := record.ParseMarker(b)
	return aborted{h.ProducerID, m.First, h.BaseOffset, m.Stable}, ok && err == nil && !m.Commit
}

// recentAborts is the default of Options.AbortMarkers.
const recentAborts = 1 << 15

// aborts are the abort markers of a log that are in memory, in its order.
type aborts struct {
	recent []aborted // all from from on
	from   int64
	old    map[uint64][]aborted // those before, by the number of their segment
	kept   int                  // in old
}

// add records a marker. Markers are evicted only by evict.
func (x *aborts) add(a aborted) { x.recent = append(x.recent, a) }

// evict drops the markers below stored, except for the newest limit of the list. It
// does so only when half of the list can go, which keeps the cost per marker constant.
func (x *aborts) evict(stored int64, limit int) {
	if len(x.recent) <= 2*limit {
		return
	}
	keep := max(limit, len(since(x.recent, stored)))
	if len(x.recent) > 2*keep {
		x.recent = slices.Clone(x.recent[len(x.recent)-keep:])
		x.begin(x.recent[0].marker)
	}
}

// addAbort records an abort marker at the end of the log. Evicted markers are read back
// from segments, so a marker stays in memory until it is in one; Options.MaxUnwritten
// bounds their number. A direct write can be undone until it is flushed. Under mu.
func (l *Log) addAbort(a aborted) {
	l.aborts.add(a)
	l.aborts.evict(min(l.written(), l.flushed.Load()), l.s.opts.AbortMarkers)
}

// storedBelow records that recovery found the log in segments up to end. Markers after
// end may be in the journal only, so they stay.
func (x *aborts) storedBelow(end int64) {
	x.recent = since(x.recent, end)
	x.begin(max(x.from, end))
}

// begin makes from the place where recent begins.
func (x *aborts) begin(from int64) { x.from, x.old, x.kept = from, nil, 0 }

// cut forgets the markers from end on.
func (x *aborts) cut(end int64) {
	gone := len(since(x.recent, end))
	x.recent = slices.Clip(x.recent[:len(x.recent)-gone]) // readers may have what came after
	x.begin(min(x.from, end))
}

func (x *aborts) keep(number uint64, list []aborted, limit int) {
	if x.old == nil || x.kept+len(list) > limit {
		x.old, x.kept = map[uint64][]aborted{}, 0
	}
	x.old[number] = list
	x.kept += len(list)
}

// since are the markers at or after an offset.
func since(list []aborted, offset int64) []aborted {
	i, _ := slices.BinarySearchFunc(list, offset, func(a aborted, offset int64) int { return cmp.Compare(a.marker, offset) })
	return list[i:]
}

// abortedIn is what was aborted of the records from from on and below to, where
// every transaction is decided.
func (l *Log) abortedIn(from, to int64) (found []aborted, err error) {
	for from < math.MaxInt64 {
		var list []aborted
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

// abortsFrom are the first abort markers at or after an offset: those of a
// segment, or all that follow. next is where to look for more.
func (l *Log) abortsFrom(offset int64) (list []aborted, next int64, err error) {
	for {
		l.mu.Lock()
		below := l.aborts.from
		i := slices.IndexFunc(l.segs, func(s *segment.Segment) bool {
			return s.Aborts && s.End.Next > offset && s.Base < below
		})
		if i < 0 || offset >= below || l.gone != nil {
			list, err = since(l.aborts.recent, offset), l.gone
			l.mu.Unlock()
			return list, math.MaxInt64, err
		}
		view, gen := *l.segs[i], l.gen
		list, known := l.aborts.old[view.Number]
		l.mu.Unlock()
		if !known {
			list, err = l.readAborts(&view, below)
			if l.changed(&view, gen) {
				continue
			}
			if err != nil {
				return nil, 0, l.corrupted(&view, err)
			}
			l.mu.Lock()
			if l.gen == gen && l.aborts.from == below {
				l.aborts.keep(view.Number, list, 2*l.s.opts.AbortMarkers)
			}
			l.mu.Unlock()
		}
		return since(list, offset), min(view.End.Next, below), nil
	}
}

// readAborts looks for the abort markers of a segment, below an offset.
func (l *Log) readAborts(view *segment.Segment, below int64) (list []aborted, err error) {
	_, err = view.Walk(l.s.segFiles, segment.Start(view.Base), func(_ segment.Mark, h *record.Header, b []byte) error {
		if a, ok := abortedBy(h, b); ok && a.marker < below {
			list = append(list, a)
		}
		return nil
	})
	return list, err
}

// fates tells the records that were aborted from the others.
type fates map[int64][]aborted // by producer, in the log's order

func fatesOf(list []aborted) fates {
	f := make(fates, len(list))
	for _, a := range list {
		f[a.producer] = append(f[a.producer], a)
	}
	return f
}

// of finds the aborted transaction that a data batch belongs to.
func (f fates) of(h *record.Header) (a aborted, ok bool) {
	if !h.Transactional() || h.Control() {
		return a, false
	}
	after := since(f[h.ProducerID], h.BaseOffset)
	if len(after) == 0 || after[0].first > h.BaseOffset {
		return a, false
	}
	return after[0], true
}

// aborted tells whether a batch is of a transaction that was aborted.
func (f fates) aborted(h *record.Header) bool {
	_, ok := f.of(h)
	return ok
}
