// Package pace enforces a queue's rate limit by spacing its deliveries evenly in time, and divides the deliveries among
// the nodes that request them. It is pure: no I/O, clock, goroutine or randomness.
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
	// maxLateness limits how late a node may ask without losing its turn.
	maxLateness = 100 * time.Millisecond
	// MinWait limits how often a node asks while permits are scarce.
	MinWait = 20 * time.Millisecond
	// maxWaiters limits the line. Further nodes ask without a place in it.
	maxWaiters = 256
)

// Rate is a limit on deliveries.
type Rate struct {
	Interval time.Duration // between two permits
	Burst    int           // the most permits that are free at once
}

// NewRate lets a tenth of a period's permits accumulate, so that workers that poll in batches reach the rate.
func NewRate(deliveries int, period time.Duration) Rate {
	return Rate{Interval: (period + time.Duration(deliveries) - 1) / time.Duration(deliveries), Burst: max(deliveries/10, 1)}
}

// Limiter has the permits of one queue. The zero value has one, because its predecessor may have granted a burst.
type Limiter struct {
	interval time.Duration // 0 before the first request
	next     time.Time     // when the next permit is free
	latest   time.Time     // of the requests
	line     []waiter
	// Until preferredUntil, the permits are kept for the rank that was last left wanting.
	preferred      int
	preferredUntil time.Time
}

type waiter struct {
	node  int32
	share int       // the permits that it gets before it goes to the end of the line
	told  time.Time // when it was told to ask again
}

// Take grants a node up to want permits. If that is fewer than want, wait says when to ask again.
func (l *Limiter) Take(now time.Time, rate Rate, node int32, want int) (granted int, wait time.Duration) {
	l.advance(now, rate)
	free, interval := 0, rate.Interval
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

// TakeRanked is Take for a queue with priorities. A request gets nothing while one with a lower rank waits for its turn.
func (l *Limiter) TakeRanked(now time.Time, rate Rate, node int32, rank, want int) (granted int, wait time.Duration) {
	if rank > l.preferred && now.Before(l.preferredUntil) && !now.Before(l.latest) {
		return 0, max(l.preferredUntil.Sub(now), MinWait)
	}
	granted, wait = l.Take(now, rate, node, want)
	if wait > 0 {
		l.preferred, l.preferredUntil = rank, now.Add(wait+maxLateness)
	}
	return granted, wait
}

// advance applies the time and the rate, and removes the nodes that have missed their turn.
func (l *Limiter) advance(now time.Time, rate Rate) {
	interval := rate.Interval
	if l.interval == 0 {
		l.next = now
	} else if l.interval != interval || now.Before(l.latest) {
		// The new interval counts from the last permit, and a clock that goes back takes the schedule with it.
		l.next, l.line = l.next.Add(interval-l.interval).Add(min(now.Sub(l.latest), 0)), nil
	}
	// A request that is slightly late keeps the schedule, or latency would lower the rate.
	saved := time.Duration(rate.Burst-1) * interval
	if now.Sub(l.next) > max(saved, min(interval, maxLateness)/2) {
		l.next = now.Add(-saved)
	}
	l.interval, l.latest = interval, now
	grace := min(max(interval/2, 2*MinWait), maxLateness)
	l.line = slices.DeleteFunc(l.line, func(w waiter) bool { return now.Sub(w.told) > grace })
}
