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
	Cron       *Cron   // of the definition
	Earlier    []*Cron // of each period in Definition.Earlier
}

// Unfinished returns the periods up to now, including the current one, that have due times to write.
func (t Timetable) Unfinished(s State, now int64) (periods []Period) {
	d := t.Definition
	keep := func(p Period, c *Cron) {
		if c.Next(max(s.Through, p.Since)) <= p.Until {
			periods = append(periods, p)
		}
	}
	for i, c := range t.Earlier {
		keep(d.Earlier[i], c)
	}
	if !d.Paused {
		keep(Period{d.Cron, d.Timezone, d.Since, now}, t.Cron)
	}
	return periods[max(len(periods)-maxPeriods, 0):]
}

// Pending counts the due times up to now that are neither written nor missed. It omits that of an open intent, which
// is completed or counted as missed even if its period is dropped.
func (t Timetable) Pending(s State, now int64) int64 {
	_, n := t.pass(max(s.Through, s.Intent.Due), now, math.MaxInt64)
	return n
}

// next is Cron.Next over all periods.
func (t Timetable) next(after int64) int64 {
	for i, c := range t.Earlier {
		p := t.Definition.Earlier[i]
		if due := c.Next(max(after, p.Since)); due <= p.Until {
			return due
		}
	}
	return t.Cron.Next(max(after, t.Definition.Since))
}

// pass is Cron.pass over all periods.
func (t Timetable) pass(after, until, limit int64) (last, n int64) {
	last = after
	add := func(c *Cron, since, until int64) {
		if due, count := c.pass(max(last, since), until, limit-n); count > 0 {
			last, n = due, n+count
		}
	}
	for i, c := range t.Earlier {
		p := t.Definition.Earlier[i]
		add(c, p.Since, min(until, p.Until))
	}
	if !t.Definition.Paused {
		add(t.Cron, t.Definition.Since, until)
	}
	return last, n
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
	return t.next(s.Through)
}

// Advance passes over the missed due times, and returns the one to write now, or Never. The record of an open
// intent must be known not to be in the log. That intent stays open if its due time is still to be written.
func (t Timetable) Advance(s State, now int64) (_ State, due int64) {
	if s.Intent.Open() {
		due = s.Intent.Due
		switch {
		case t.withdrawn(due):
			s.Through, s.Intent = due, Intent{} // as in Abandon, but it was not due
		case t.TooLate(due, now):
			s = s.Abandon()
		default:
			return s, due
		}
	}
	if t.Definition.Paused {
		return s, Never
	}
	if last, missed := t.missed(s.Through, now); missed > 0 {
		s.Through, s.Skipped = last, s.Skipped+missed
	}
	if due = t.next(s.Through); due > now {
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
		return t.pass(after, now-tolerance-1, math.MaxInt64)
	}
	_, n = t.pass(after, now, math.MaxInt64)
	return t.pass(after, now, n-t.backlog())
}

// TooLate is the rule of missed for one time, which may be of an earlier expression.
func (t Timetable) TooLate(due, now int64) bool {
	if t.Definition.Missed == MissedNone {
		return now-due > tolerance
	}
	_, later := t.pass(due, now, t.backlog())
	return later == t.backlog()
}

func (t Timetable) backlog() int64 {
	if t.Definition.Missed == MissedAll {
		return MaxBacklog
	}
	return 1
}
