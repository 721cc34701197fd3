package timetable

import "math"

const (
	// MaxBacklog is how many due times MissedAll writes late.
	MaxBacklog = 1000
	// tolerance is how late MissedNone still writes, in milliseconds.
	tolerance = 60_000
)

// Timetable decides when a schedule writes.
type Timetable struct {
	Definition *Definition
	Cron       *Cron // of the definition
}

// Upcoming returns the next n due times after now.
func (t Timetable) Upcoming(s State, now int64, n int) (times []int64) {
	for after := max(now, s.Through, t.Definition.Since); !t.Definition.Paused && len(times) < n; {
		if after = t.Cron.Next(after); after == Never {
			break
		}
		times = append(times, after)
	}
	return times
}

// WakeAt returns when there is work to do, or Never.
func (t Timetable) WakeAt(s State) int64 {
	switch {
	case s.Intent.Open():
		return 0
	case t.Definition.Paused:
		return Never
	}
	return t.Cron.Next(max(s.Through, t.Definition.Since))
}

// Advance passes over the missed due times, and returns the one to write now, or Never. The record of an open
// intent must be known not to be in the log. That intent stays open if its due time is still to be written.
func (t Timetable) Advance(s State, now int64) (_ State, due int64) {
	if s.Intent.Open() {
		due = s.Intent.Due
		switch {
		case t.withdrawn(due):
		case t.tooLate(due, now):
			s.Skipped++
		default:
			return s, due
		}
		s.Through, s.Intent = due, Intent{} // never planned again, because an append may still be in flight
	}
	if t.Definition.Paused {
		return s, Never
	}
	after := max(s.Through, t.Definition.Since)
	if last, missed := t.missed(after, now); missed > 0 {
		s.Through, s.Skipped, after = last, s.Skipped+missed, last
	}
	if due = t.Cron.Next(after); due > now {
		due = Never
	}
	return s, due
}

// withdrawn reports whether a time was planned with an outdated definition, and is not due under the current one.
func (t Timetable) withdrawn(due int64) bool {
	return due > t.Definition.Since && (t.Definition.Paused || t.Cron.Next(due-1) != due)
}

// missed returns the number of due times after the given time that are too late to write, and the last of them.
func (t Timetable) missed(after, now int64) (last, n int64) {
	if t.Definition.Missed == MissedNone {
		return t.Cron.pass(after, now-tolerance-1, math.MaxInt64)
	}
	_, n = t.Cron.pass(after, now, math.MaxInt64)
	return t.Cron.pass(after, now, n-t.backlog())
}

// tooLate is the rule of missed for one time, which may be of an earlier expression.
func (t Timetable) tooLate(due, now int64) bool {
	if t.Definition.Missed == MissedNone {
		return now-due > tolerance
	}
	_, later := t.Cron.pass(due, now, t.backlog())
	return later == t.backlog()
}

func (t Timetable) backlog() int64 {
	if t.Definition.Missed == MissedAll {
		return MaxBacklog
	}
	return 1
}
