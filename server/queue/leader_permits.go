package queue

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/shard"
)

const (
	// spareLifetime is how long the permits that a request has not used are kept for the next.
	spareLifetime = 25 * time.Millisecond
	// permitRetry is the pause after a request for permits has failed.
	permitRetry = 250 * time.Millisecond
	// maxClosed limits a pause, because the controller and its clock can change.
	maxClosed = time.Second
)

// permitGate keeps the partitions of a queue's lane from asking for permits while the controller has none
// for this node, and wakes their watchers afterward.
type permitGate struct {
	watchers *watchers
	now      func() time.Time
	closed   atomic.Bool // changes under mu

	mu         sync.Mutex // never acquired before a ledPartition's
	until      time.Time
	timer      *time.Timer
	spare      int
	spareUntil time.Time
	waiting    map[Partition]struct{}
	turns      uint64
	lastTurn   map[Partition]uint64
}

// chooseGate gives each topic of a queue with a priority its own gate, because the controller lets the lower ones wait longer.
func (p *ledPartition) chooseGate(lane string) {
	gate, _ := p.shared.gates.LoadOrStore(lane, &permitGate{watchers: &p.l.watchers, now: p.l.o.Now})
	p.gate.Store(gate.(*permitGate))
}

// postpone reports whether a partition has to wait. If so, its watchers are called when it may continue.
func (g *permitGate) postpone(id Partition) bool {
	if !g.closed.Load() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed.Load() || !g.now().Before(g.until) {
		return false
	}
	g.waiting[id] = struct{}{}
	return true
}

func (g *permitGate) closeFor(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if d = min(d, maxClosed); g.closed.Swap(true) {
		g.timer.Stop()
	} else {
		g.waiting = map[Partition]struct{}{}
	}
	g.until, g.timer = g.now().Add(d), time.AfterFunc(d, g.open)
}

// open wakes the waiting partitions, first those that have gone longest without a delivery.
func (g *permitGate) open() {
	g.mu.Lock()
	if g.closed.Swap(false) {
		g.timer.Stop()
	}
	order := slices.SortedFunc(maps.Keys(g.waiting), func(a, b Partition) int { return cmp.Compare(g.lastTurn[a], g.lastTurn[b]) })
	g.waiting = nil
	g.mu.Unlock()
	g.watchers.notify(order...)
}

func (g *permitGate) takeSpare(want int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Now().After(g.spareUntil) {
		g.spare = 0
	}
	n := min(want, g.spare)
	g.spare -= n
	return n
}

// permits are the deliveries that one request may make.
type permits struct {
	left    int
	expires time.Time // zero if the queue has no limit
}

// settle ends a request, and keeps the permits that it has not used.
func (g *permitGate) settle(id Partition, rest permits, delivered bool) {
	if rest.expires.IsZero() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.spare == 0 || time.Now().After(g.spareUntil) {
		g.spare, g.spareUntil = 0, rest.expires
	}
	if g.spare += rest.left; delivered {
		if g.turns++; g.lastTurn == nil {
			g.lastTurn = map[Partition]uint64{}
		}
		g.lastTurn[id] = g.turns
	}
}

// forget removes a partition that this node no longer leads.
func (g *permitGate) forget(id Partition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.lastTurn, id)
}

// takePermits returns permits for the records that a request could get now. It leaves the partition while it asks
// the controller. If it returns none, it has not entered the partition again.
func (p *ledPartition) takePermits(ctx context.Context, r *AcquireRequest) (permits, error) {
	q, gate := p.queue, p.gate.Load()
	if q.Settings.RateLimit == nil {
		return permits{left: math.MaxInt}, nil
	}
	rate := q.Settings.RateLimit.rate()
	err := p.examine(&examination{ready: min(r.MaxRecords, rate.Burst), through: -1, budget: acquireBudget})
	want := min(r.MaxRecords, p.state.Ready())
	if want == 0 {
		p.open = false // as in acquire
		p.leave()
		return permits{}, err
	}
	if n := gate.takeSpare(want); n > 0 {
		return permits{n, time.Now()}, nil
	}
	want = max(want, int(time.Millisecond/rate.Interval)) // at a high rate, several requests share a round trip
	p.leave()
	if !r.HoldsRecords {
		ctx = p.ctx // as for records that are available at once, the caller's deadline does not apply
	}
	response, err := p.l.requestPermits(ctx, q, q.Settings.Rank(p.topic), want)
	switch {
	case err != nil && ctx.Err() != nil:
		return permits{}, fmt.Errorf("apply the rate limit of %s: %w: %w", p, shard.ErrLoading, context.Cause(ctx))
	case err != nil:
		gate.closeFor(permitRetry)
	case response.Wait > 0:
		gate.closeFor(response.Wait)
	}
	if err := p.enter(); err != nil {
		return permits{}, err
	}
	if err != nil {
		p.state.NoteFailure("nothing is delivered while the rate limit cannot be checked: " + err.Error())
	}
	if response.Granted <= 0 {
		p.open = false // leave wakes the watchers, or has the gate do that
		p.leave()
		return permits{}, nil
	}
	return permits{response.Granted, time.Now().Add(spareLifetime)}, nil
}
