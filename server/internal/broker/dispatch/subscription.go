package dispatch

import (
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
)

// Subscription is one subscriber of one partition.
type Subscription struct {
	d       *dispatcher
	wake    func()
	trimmed func()
	where   *search.Expression // nil if the query has a key
	field   *field
	shape   *shape
	values  []string

	// The dispatcher's mutex guards these.
	clearFrom int64 // it wants none of the examined records from here on
	parked    bool
	from      mark // where it has parked
	end       int64
	owed      *Progress // from there to where it was woken
}

// mark is an offset with running counts of what precedes it. Only their differences have a meaning.
type mark struct{ offset, records, failed int64 }

// Progress describes the records that a subscriber has passed. None of them matches its query.
type Progress struct {
	Next int64 // the new position
	// Parked means that the subscriber need not read until it is woken.
	Parked bool
	// Offsets are the latest that the dispatcher has seen. They are zero unless the subscriber has moved or parked.
	Offsets partition.Offsets

	Records int64
	Failed  int64 // those for which the expression fails
	// The last Streak of the failures are consecutive, and AfterStreak records follow them.
	// Their run began with Cause at FailedAt, which may precede these records.
	Streak, AfterStreak int64
	FailedAt            int64
	Cause               error
}

// Pass moves a subscriber from next over records that it does not want, and parks it if that was all of them.
// Call it before and after reading. The subscriber is woken when the log reaches end. leaderEpoch
// is that of its last read.
func (s *Subscription) Pass(next, end int64, leaderEpoch int32) Progress {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	x, owed := &s.d.index, s.owed
	s.owed = nil
	if owed != nil && next == s.from.offset && leaderEpoch == owed.Offsets.LeaderEpoch {
		owed.Next = min(owed.Next, end)
		return *owed
	}
	stays := s.parked && next == s.from.offset
	known := stays || next >= max(s.clearFrom, x.clearFrom, x.holes.knownFrom, s.shape.failures.knownFrom)
	x.setParked(s, known && x.following && leaderEpoch == x.offsets.LeaderEpoch && x.next < end)
	if !s.parked {
		return Progress{Next: next}
	}
	s.end, x.nextEnd = end, min(x.nextEnd, end)
	if !stays {
		s.from, x.ahead[s] = mark{offset: next}, struct{}{}
	}
	if next > x.next {
		return Progress{Next: next, Parked: true, Offsets: x.offsets}
	}
	x.locate(s)
	p := x.progress(s)
	p.Parked, s.from = true, x.markAt(s, x.next)
	return p
}

// Close ends the subscription. No method may be called after it.
func (s *Subscription) Close() {
	s.d.locked(func() { s.d.remove(s) })
	s.d.set.subscribers.Add(-1)
}

// locate completes the mark of a subscriber that has parked, once its offset has been reached.
func (x *index) locate(s *Subscription) {
	if _, ahead := x.ahead[s]; ahead && s.from.offset <= x.next {
		s.from = x.markAt(s, s.from.offset)
		delete(x.ahead, s)
	}
}

func (x *index) markAt(s *Subscription, offset int64) mark {
	return mark{offset, offset - x.holes.below(offset), s.shape.failures.below(offset)}
}

// progress describes the records between a parked subscriber and x.next.
func (x *index) progress(s *Subscription) Progress {
	to := x.markAt(s, x.next)
	p := Progress{Next: x.next, Offsets: x.offsets, Records: to.records - s.from.records, Failed: to.failed - s.from.failed}
	if last := &s.shape.streak; p.Failed > 0 {
		p.Streak, p.AfterStreak = min(last.to-last.from, p.Failed), to.records-last.to
		p.FailedAt, p.Cause = last.offset, last.cause
	}
	return p
}
