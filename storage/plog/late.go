package plog

import "slices"

// A segment stores only its last late arrival, which would postpone the expiry of all its keys again and again.
// So a log remembers which offsets were late. After a restart, the time of the segment applies to its earlier offsets.

const (
	// lateSteps is how many lateRanges divide Config.LateAfter.
	lateSteps = 4
	// maxLateRanges spans a time after which all keys have expired, so older ranges can be merged.
	maxLateRanges = 8 * lateSteps
)

// lateRange has the late batches that arrived between the times first and last.
type lateRange struct{ from, to, first, last int64 }

// noteLate precedes the append of a late batch. The caller holds l.mu.
func (l *Log) noteLate(from, to, now int64) {
	if l.cfg.LateAfter == 0 {
		l.late = nil
		return
	}
	if l.late == nil {
		l.late = []lateRange{{to: from, last: l.lateArrival(0, from)}}
	}
	if r := &l.late[len(l.late)-1]; now-r.first < l.cfg.LateAfter.Milliseconds()/lateSteps {
		r.from, r.to, r.last = min(r.from, from), max(r.to, to), max(r.last, now)
		return
	}
	l.late = append(l.late, lateRange{from, to, now, now})
	if len(l.late) > maxLateRanges {
		l.late[0].to, l.late[0].last = max(l.late[0].to, l.late[1].to), max(l.late[0].last, l.late[1].last)
		l.late = slices.Delete(l.late, 1, 2)
	}
}

// LateArrivalOf is LateArrival for one offset. Later batches of its segment do not raise it.
func (l *Log) LateArrivalOf(offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, latest := l.lateArrival(offset, offset+1), l.cfg.RestoredAt
	if l.late == nil {
		return at
	}
	for _, r := range l.late {
		if r.from <= offset && offset < r.to {
			latest = max(latest, r.last)
		}
	}
	return min(at, latest)
}
