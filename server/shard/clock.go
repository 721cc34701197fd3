package shard

import "time"

// Clock provides two clocks, both in Unix milliseconds. The wall clock may jump; its times are written to logs and
// shown to users. The steady clock starts at the wall clock's time and then advances monotonically. Sessions, timeouts
// and ages use the steady clock, so that setting the system time does not expire members or stored state.
type Clock struct {
	now       func() time.Time
	monotonic func() time.Duration
	began     int64 // wall time in Unix milliseconds at which monotonic returned 0
}

// NewClock returns a Clock whose steady clock starts at the current wall time. If monotonic is nil, it is
// the time elapsed according to now, which is monotonic if now is time.Now.
func NewClock(now func() time.Time, monotonic func() time.Duration) *Clock {
	if monotonic == nil {
		began := now()
		monotonic = func() time.Duration { return now().Sub(began) }
	}
	return &Clock{now: now, monotonic: monotonic, began: now().UnixMilli() - monotonic().Milliseconds()}
}

// Wall returns the wall clock's time in Unix milliseconds. It may jump.
func (c *Clock) Wall() int64 { return c.now().UnixMilli() }

// Steady returns the time in Unix milliseconds on a clock that started at the wall time and never jumps.
func (c *Clock) Steady() int64 { return c.began + c.monotonic().Milliseconds() }

// Read returns the current time on both the steady (monotonic) clock and the wall clock.
func (c *Clock) Read() Reading {
	at := c.Steady()
	return Reading{At: at, Ahead: c.Wall() - at}
}

// Reading holds the times of the steady (monotonic) clock and the wall clock at one moment.
type Reading struct {
	At    int64 // time on the steady clock, in Unix milliseconds
	Ahead int64 // milliseconds by which the wall clock was ahead of the steady clock
}

// Steady converts a wall clock timestamp from a log record to the steady (monotonic) clock. The result is
// capped at the time of the reading, because the record cannot have been written later.
func (r Reading) Steady(wall int64) int64 { return min(wall-r.Ahead, r.At) }

// believeAfter is how long a shard must have been open before it expires old state. The ages of replayed records
// rest on a single reading of the wall clock, so this delay leaves time for a wrong clock to be corrected.
const believeAfter = time.Hour

// OldBefore returns the cutoff for expiry: state from before this time on the steady (monotonic) clock is older
// than age. If the wall clock has been set back since the log was opened, the replayed records looked too old, so
// the cutoff moves back by the same amount. ok is false until the log has been open for believeAfter.
func (l *Log) OldBefore(age time.Duration) (before int64, ok bool) {
	now := l.host.o.Clock.Read()
	before = now.At - age.Milliseconds() - max(l.Opened.Ahead-now.Ahead, 0)
	return before, now.At-l.Opened.At >= believeAfter.Milliseconds()
}
