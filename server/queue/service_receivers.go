package queue

import (
	"cmp"
	"container/list"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// readyTimeout limits one wait for a node to have records.
const readyTimeout = 20 * time.Second

// receivers coordinates the receive requests of one queue on the node that accepted them.
//
// A leader that had no records is idle. One goroutine waits until it has some again, and then
// wakes one waiting request. A request that ends wakes the next while any leader is not idle, so
// the work is proportional to the records, however many requests wait.
type receivers struct {
	ctx  context.Context
	s    *Service
	name string
	id   ID

	mu         sync.Mutex
	metadata   <-chan struct{} // closed when leaders may be out of date
	queue      *Queue          // at that time; nil if it was deleted
	generation uint32          // of the last definition
	leaders    []*queueLeader
	leaderless error     // set if a partition has no leader
	turn       int       // the index of the leader that the next request tries first
	waiters    list.List // of chan struct{}
}

// laneLeader is a node that leads partitions of a lane of the queue. Without a priority, there is one lane.
type laneLeader struct {
	node server.NodeID
	lane string
}

// queueLeader is the state of a laneLeader.
type queueLeader struct {
	laneLeader
	// Guarded by receivers.mu.
	idle    bool
	failure error              // of the request that made it idle
	cancel  context.CancelFunc // ends the wait for an idle leader
}

// candidate is a queueLeader as one request sees it.
type candidate struct {
	*queueLeader
	wasIdle, hadFailed bool
	priority           int // the Settings.Rank of its lane
}

func (r *receivers) refreshIfWaiting() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiters.Len() > 0 {
		r.refresh()
	}
}

// refresh updates the leaders if the metadata has changed. It needs r.mu.
func (r *receivers) refresh() {
	if q, _ := r.s.Lookup(r.name); q == r.queue && r.metadata != nil && !wake.Closed(r.metadata) {
		return
	}
	r.metadata = r.s.o.Cluster.MetadataChanged()
	q, err := r.s.lookupID(r.name, r.id)
	r.queue = q
	if err != nil || q.Generation != r.generation || r.s.availability().readOnly != nil {
		for r.wakeOne() { // each checks whether it may continue
		}
	}
	var nodes []laneLeader
	r.leaderless = nil
	if err == nil {
		r.generation = q.Generation
		for p := range r.s.partitionsOf(q) {
			if p.leader.Node == 0 && r.leaderless == nil {
				r.leaderless = fmt.Errorf("%w: %s/%d is offline", server.ErrNoLeader, p.topic.Name, p.Index)
			}
			if l := (laneLeader{p.leader.Node, q.Settings.lane(p.topic.Name)}); !slices.Contains(nodes, l) {
				nodes = append(nodes, l)
			}
		}
	}
	r.leaders = slices.DeleteFunc(r.leaders, func(l *queueLeader) bool {
		gone := !slices.Contains(nodes, l.laneLeader)
		if gone && l.idle {
			l.cancel()
		}
		return gone
	})
	for _, added := range nodes {
		if added.node != 0 && !slices.ContainsFunc(r.leaders, func(l *queueLeader) bool { return l.laneLeader == added }) {
			r.leaders = append(r.leaders, &queueLeader{laneLeader: added})
			r.wakeOne()
		}
	}
}

// candidates returns the leaders in the order in which a request tries them: those that are not
// idle take turns at the front, and those that have failed come last. With a priority, the lanes come in order,
// and a request that rechecks the idle leaders does that before it tries a lower lane.
func (r *receivers) candidates(recheck bool) ([]candidate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refresh()
	order := make([]candidate, len(r.leaders))
	for i := range order {
		l := r.leaders[(r.turn+i)%len(order)]
		order[i] = candidate{l, l.idle, l.idle && l.failure != nil, r.queue.Settings.Rank(l.lane)}
	}
	if len(order) > 0 && r.queue.Settings.ByPriority { // One turn cannot be fair in several lanes.
		rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	slices.SortStableFunc(order, func(a, b candidate) int {
		if recheck && !a.hadFailed && !b.hadFailed {
			return cmp.Or(a.priority-b.priority, a.rank()-b.rank())
		}
		return cmp.Or(a.rank()-b.rank(), a.priority-b.priority)
	})
	if len(order) > 0 {
		r.turn = slices.Index(r.leaders, order[0].queueLeader) + 1
	}
	return order, r.leaderless
}

// checkSilent returns an error if a leader has stopped responding. Its watch cannot report records then.
func (r *receivers) checkSilent() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.leaders {
		if l.node != r.s.o.Node && r.s.o.Cluster.Silent(l.node) {
			return noResponse(l.node)
		}
	}
	return nil
}

func (c candidate) rank() int {
	switch {
	case c.hadFailed:
		return 2
	case c.wasIdle:
		return 1
	}
	return 0
}

// setIdle records that a leader had no records, or has failed.
func (r *receivers) setIdle(l *queueLeader, failure error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.failure = failure; l.idle || !slices.Contains(r.leaders, l) {
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	l.idle, l.cancel = true, cancel
	r.s.spawn(func() {
		defer cancel()
		r.watch(ctx, l)
	})
}

// watch waits until an idle leader has records, fails, or is no longer needed.
func (r *receivers) watch(ctx context.Context, l *queueLeader) {
	for {
		ready, err := r.s.awaitRecordsAt(ctx, l.node, l.lane, r.name, r.id)
		if err != nil {
			retry.Sleep(ctx, retryPause)
		}
		r.mu.Lock()
		if ready || err != nil || r.waiters.Len() == 0 {
			l.idle = false
			r.wakeOne()
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
	}
}

// enqueue adds a request of the given generation to the waiters. It returns nil instead if the
// request has a reason to try again.
func (r *receivers) enqueue(generation uint32) (place *list.Element, woken <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refresh(); r.anyBusy() {
		return nil, nil
	}
	if q, err := r.s.lookupID(r.name, r.id); err != nil || q.Generation != generation {
		return nil, nil
	}
	ch := make(chan struct{})
	return r.waiters.PushBack(ch), ch
}

// dequeue may be called for a waiter that has been woken.
func (r *receivers) dequeue(place *list.Element) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiters.Remove(place)
}

// leave passes on the wake-up that a request may have consumed.
func (r *receivers) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.anyBusy() {
		r.wakeOne()
	}
}

// anyBusy and wakeOne need r.mu.
func (r *receivers) anyBusy() bool {
	return slices.ContainsFunc(r.leaders, func(l *queueLeader) bool { return !l.idle })
}

func (r *receivers) wakeOne() bool {
	first := r.waiters.Front()
	if first != nil {
		close(r.waiters.Remove(first).(chan struct{}))
	}
	return first != nil
}
