package controller

import "time"

// maxClockStep is two heartbeat intervals. A running controller reads its clock at least once per heartbeat of its own.
const maxClockStep = 500 * time.Millisecond

// sessionClock counts only the time in which heartbeats could reach the controller. Otherwise, a controller that
// resumes after a pause would find that the sessions of healthy nodes have expired.
type sessionClock struct {
	read    time.Time // monotonic, so that a jump of the wall clock fences no node
	elapsed time.Duration
}

// advance returns the clock's value in milliseconds. Nodes send no heartbeats to a controller that has lost its
// majority, so the clock stops while the controller is unconfirmed.
func (c *sessionClock) advance(now time.Time, unconfirmed bool) int64 {
	if !unconfirmed {
		c.elapsed += min(now.Sub(c.read), maxClockStep)
	}
	c.read = now
	return c.elapsed.Milliseconds()
}
