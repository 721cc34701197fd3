package plog

import (
	"sync"
	"sync/atomic"
	"time"
)

// clock measures the age of records, tombstones and segments, in Unix milliseconds. Its purpose is that a
// temporarily wrong wall clock neither deletes data early nor stops retention. For that it keeps a second
// time, the store time, which is saved in checkpoints. Events are stamped with the later of wall time and
// store time. Expiry is checked against the earlier one. So a wrong wall clock can only make data live longer.
//
// The store time follows the wall clock cautiously. It pauses while the wall clock is behind. While the wall
// clock is ahead, the store time catches up at no more than double speed. At startup it may jump ahead by up to a
// day, to allow for downtime. Once the wall clock has run for a day without a jump, the store time is set to it.
type clock struct {
	wall      func() time.Time
	monotonic func() time.Duration

	startTime int64         // storeTime at startup, in Unix milliseconds; set by the first call of read
	opened    time.Duration // the monotonic time at startup; set by the first call of read
	storeTime atomic.Int64  // the store's own time in Unix milliseconds; 0 until it is known
	recent    atomic.Int64  // the last result of the method latest, readable without locking mu

	mu          sync.Mutex // guards the fields below
	at          time.Duration
	started     bool          // the method read has been called, so the field at holds a monotonic time
	offset      time.Duration // wall time minus monotonic time, as of steadySince
	steadySince time.Duration
}

const (
	// maxOpenAdvance is how far the store time may jump ahead at startup to match the wall clock.
	maxOpenAdvance = 24 * time.Hour
	// startupGrace is how long after startup Store.Times leaves the downtime out of its lower bound.
	startupGrace = time.Hour
	// steadyTime is how long the wall clock must run without a jump before the store time is set to it.
	steadyTime = 24 * time.Hour
	// maxSlew is the largest drift of the wall clock that does not count as a jump.
	maxSlew = time.Minute
)

// read advances the store time. It returns the minimum and the maximum of the store time and the wall time.
func (c *clock) read() (earliest, latest int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, now := c.monotonic(), c.wall() // in this order, the next call counts a pause between the two
	wall := now.UnixMilli()
	own, passed := c.storeTime.Load(), at-c.at
	offset := time.Duration(wall)*time.Millisecond - at
	if !c.started || (offset-c.offset).Abs() > maxSlew {
		c.offset, c.steadySince = offset, at
	}
	if !c.started {
		c.opened, c.startTime = at, own
		if own == 0 {
			c.startTime = wall
		}
	}
	switch {
	case own == 0, at-c.steadySince >= steadyTime: // a new directory, or a day without a wall clock jump
		own = wall
	case !c.started:
		own = min(max(wall, own), own+maxOpenAdvance.Milliseconds())
	case passed >= time.Second:
		own = min(max(wall, own), own+2*passed.Milliseconds())
	}
	if !c.started || passed >= time.Second {
		c.at, c.started = at, true
	}
	c.storeTime.Store(own)
	c.recent.Store(max(wall, own))
	return min(wall, own), max(wall, own)
}

// earliest returns a lower bound of the current time, for checking expiry.
func (c *clock) earliest() int64 {
	t, _ := c.read()
	return t
}

// latest returns an upper bound of the current time, for stamping events.
func (c *clock) latest() int64 {
	_, t := c.read()
	return t
}

// Times returns a lower and an upper bound of the current time, in Unix milliseconds. To keep an item for a
// minimum duration, stamp it with latest and check its expiry against earliest. The wall clock may be wrong
// right after a boot. So for the first hour, earliest does not count the time during which the store was closed.
func (s *Store) Times() (earliest, latest int64) {
	earliest, latest = s.clock.read()
	if up := s.clock.monotonic() - s.clock.opened; up < startupGrace {
		earliest = min(earliest, s.clock.startTime+up.Milliseconds())
	}
	return earliest, latest
}
