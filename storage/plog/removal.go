package plog

import "sort"

// Expiry says that from the time At (Unix milliseconds) on, retention may delete the records below the offset End.
type Expiry struct{ End, At int64 }

// Expiries lists the deletions that time-based retention may make by the time until (Unix milliseconds), in
// ascending order of both offset and time. Appends can only postpone these times.
func (l *Log) Expiries(until int64) (list []Expiry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.cfg.Delete || l.cfg.Retention <= 0 {
		return nil
	}
	retention, newest := l.cfg.Retention.Milliseconds(), l.cfg.RestoredAt
	add := func(end, latest int64) bool {
		if newest = max(newest, latest); newest >= until-retention { // retention deletes in offset order
			return false
		}
		list = append(list, Expiry{End: end, At: newest + retention + 1})
		return true
	}
	for _, seg := range l.segs {
		if !seg.Blank() && !add(seg.End.Next, max(newestTime(seg), seg.Late)) {
			return list
		}
	}
	for _, b := range l.tail.batches()[l.tail.from(l.written()):] {
		if b.maxTs < 0 || !add(b.next, max(b.maxTs, b.late)) { // without a timestamp, the expiry time is not known yet
			break
		}
	}
	return list
}

// LateArrival returns the time, in Unix milliseconds, before which retention does not begin to count for the offsets
// [from, to), whatever their timestamps are. It is 0 unless they were restored, or arrived past their retention.
func (l *Log) LateArrival(from, to int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lateArrival(from, to)
}

func (l *Log) lateArrival(from, to int64) int64 {
	at := l.cfg.RestoredAt
	for i := sort.Search(len(l.segs), func(i int) bool { return l.segs[i].End.Next > from }); i < len(l.segs) && l.segs[i].Base < to; i++ {
		at = max(at, l.segs[i].Late)
	}
	for q := l.tail.batches()[l.tail.from(from):]; len(q) > 0 && q[0].base < to; q = q[1:] {
		at = max(at, q[0].late)
	}
	return at
}

// Rewrites counts the segments that compaction has replaced since the log was opened.
func (l *Log) Rewrites() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rewrites
}
