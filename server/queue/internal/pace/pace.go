// Package pace spaces the deliveries of one queue evenly, and shares them among the nodes that
// ask. It is pure: no I/O, clock, goroutine or randomness.
//
// A Limiter is a generic cell rate algorithm (GCRA) with a waiting line. A permit is for immediate
// use, so none is lost to a worker that has stopped. A node that gets fewer than it wants joins the
// line and is told when to ask again, and those behind it leave it a share until shortly after that.
package pace

import (
	"slices"
	"time"
)

const (
	// burstWindow is the time whose deliveries may be made at once.
	burstWindow = 100 * time.Millisecond
	// MinWait limits how often a node asks while permits are scarce.
	MinWait = 20 * time.Millisecond
	// maxWaiters limits the line. Further nodes ask without a place in it.
	maxWaiters = 256
)

// Interval returns the time between two deliveries, rounded up.
func Interval(deliveries int, period time.Duration) time.Duration {
	return (period + time.Duration(deliveries) - 1) / time.Duration(deliveries)
}

// Burst returns the most permits that are free at once.
func Burst(interval time.Duration) int { return max(int(burstWindow/interval), 1) }

// Limiter has the permits of one queue. The zero value has a burst of them.
type Limiter struct {
	interval time.Duration // 0 before the first request
	next     time.Time     // when the next permit is free
	latest   time.Time     // of the requests
	line     []waiter
}

type waiter struct {
	node  int32
	share int       // the permits that it gets before it goes to the end of the line
	told  time.Time // when it was told to ask again
}

// Take grants a node up to want permits. If that is fewer than want, wait says when to ask again.
func (l *Limiter) Take(now time.Time, interval time.Duration, node int32, want int) (granted int, wait time.Duration) {
	l.advance(now, interval)
	free := 0
	if !now.Before(l.next) {
		free = int(now.Sub(l.next)/interval) + 1
	}
	place := slices.IndexFunc(l.line, func(w waiter) bool { return w.node == node })
	if place < 0 {
		place, l.line = len(l.line), append(l.line, waiter{node: node})
	}
	for _, w := range l.line[:place] {
		free -= w.share
	}
	granted = min(max(free, 0), want)
	l.next = l.next.Add(time.Duration(granted) * interval)
	if l.line[place].share -= granted; l.line[place].share <= 0 || granted == want {
		if l.line = slices.Delete(l.line, place, place+1); granted == want {
			return granted, 0
		}
		place, l.line = len(l.line), append(l.line, waiter{node: node, share: min(want-granted, max(int(MinWait/interval), 1))})
	}
	if wait = max(l.next.Sub(now), 0); place > 0 || wait < MinWait {
		wait += MinWait
	}
	l.line[place].told = now.Add(wait)
	l.line = l.line[:min(len(l.line), maxWaiters)]
	return granted, wait
}

// advance applies the time and the interval, and removes the nodes that have missed their turn.
func (l *Limiter) advance(now time.Time, interval time.Duration) {
	if l.interval != 0 && (l.interval != interval || now.Before(l.latest)) {
		// The new interval counts from the last permit, and a clock that goes back takes the schedule with it.
		l.next, l.line = l.next.Add(interval-l.interval).Add(min(now.Sub(l.latest), 0)), nil
	}
	// A request that is slightly late keeps the schedule, or latency would lower the rate.
	saved := time.Duration(Burst(interval)-1) * interval
	if l.interval == 0 || now.Sub(l.next) > max(saved, min(interval, burstWindow)/2) {
		l.next = now.Add(-saved)
	}
	l.interval, l.latest = interval, now
	grace := min(max(interval/2, 2*MinWait), burstWindow)
	l.line = slices.DeleteFunc(l.line, func(w waiter) bool { return now.Sub(w.told) > grace })
}
