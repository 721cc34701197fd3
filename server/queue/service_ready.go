package queue

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/shard"
)

const (
	// loadGrace is how long a request waits for partitions that are loading although others are ready.
	loadGrace = 250 * time.Millisecond
	// retryPause separates the attempts on a partition or node that has failed.
	retryPause = 100 * time.Millisecond
	// maxRechecks limits the partitions that a request tries although they are not known to be
	// ready. A watch reports a record slightly after its write has been confirmed.
	maxRechecks = 16
)

// readySet knows which of a queue's partitions on this node may have records, so that a request
// does not visit the others. Ready partitions are served in turn.
type readySet struct {
	ctx  context.Context // ends all watches
	s    *Service
	name string
	id   ID
	lane string // the only topic, or "" for all

	refreshing sync.Mutex // precedes mu

	// The Leader calls signal with its own locks held, so nothing calls the Leader under mu.
	mu       sync.Mutex
	queue    *Queue // nil before the first request
	topics   uint64 // Broker.TopicsVersion at the last refresh
	all      []*watchedPartition
	ready    list.List // of *watchedPartition; the front is served next
	recheck  int       // the next index of all to recheck
	loading  int       // partitions in their first attempt to load
	loads    uint64    // such attempts so far
	watching int       // partitions that are available
	graceEnd time.Time
	failure  error         // the latest of any partition
	changed  chan struct{} // nil if nobody waits
}

// watchKey identifies the delivery state that a watch refers to.
type watchKey struct {
	Partition
	epoch      int32
	generation uint32 // of the Origin
}

type watchedPartition struct {
	watchKey
	topic      string
	subscribed uint32 // Subscription.Generation
	stop       context.CancelFunc

	// Guarded by readySet.mu.
	unwatch func()        // nil while the partition is unavailable
	place   *list.Element // in readySet.ready, or nil
	signals uint64
}

func (r *readySet) refreshIfUsed() {
	r.mu.Lock()
	used := r.queue != nil
	r.mu.Unlock()
	if used {
		r.refresh()
	}
}

// current returns the queue's definition, after a refresh if it or this node's partitions have changed.
func (r *readySet) current() (*Queue, error) {
	q, err := r.s.lookupID(r.name, r.id)
	if err != nil {
		return nil, err
	}
	topics := r.s.o.Cluster.TopicsVersion()
	r.mu.Lock()
	fresh := r.queue == q && r.topics == topics
	r.mu.Unlock()
	if !fresh {
		r.refresh()
	}
	return q, nil
}

// refresh watches exactly the partitions that this node leads now.
func (r *readySet) refresh() {
	r.refreshing.Lock()
	defer r.refreshing.Unlock()
	topics := r.s.o.Cluster.TopicsVersion()
	var led []*watchedPartition
	missing := map[watchKey]bool{}
	q, err := r.s.lookupID(r.name, r.id)
	if err == nil {
		for p := range r.s.partitionsOf(q) {
			if p.leader.Here && (r.lane == "" || r.lane == p.topic.Name) {
				origin, _ := q.Origin(p.topic, p.Index)
				key := watchKey{p.Partition, p.leader.Epoch, origin.Generation}
				led = append(led, &watchedPartition{watchKey: key, topic: p.topic.Name, subscribed: q.Subscriptions[p.topic.Name].Generation})
				missing[key] = true
			}
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue, r.topics = q, topics
	r.all = slices.DeleteFunc(r.all, func(w *watchedPartition) bool {
		kept := missing[w.watchKey]
		if delete(missing, w.watchKey); !kept {
			w.stop()
			r.setUnready(w)
		}
		return !kept
	})
	for _, w := range led {
		if missing[w.watchKey] {
			r.add(w)
		}
	}
	r.notify()
}

// add needs r.mu.
func (r *readySet) add(w *watchedPartition) {
	ctx, stop := context.WithCancel(r.ctx)
	w.stop = stop
	if r.s.spawn(func() { r.load(ctx, w) }) {
		r.all = append(r.all, w)
		r.loading++
		r.loads++
		r.graceEnd = time.Now().Add(loadGrace)
	}
}

// reload replaces a partition whose state the Leader has dropped.
func (r *readySet) reload(w *watchedPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.all, w); i >= 0 {
		w.stop()
		r.setUnavailable(w)
		r.all = slices.Delete(r.all, i, i+1)
		r.add(&watchedPartition{watchKey: w.watchKey, topic: w.topic, subscribed: w.subscribed})
	}
}

// load starts to watch a partition, and retries until ctx is done. It runs in the background, so
// that a partition whose state is unavailable does not delay the others.
func (r *readySet) load(ctx context.Context, w *watchedPartition) {
	err := r.watch(ctx, w)
	r.mu.Lock()
	r.loading--
	r.notify()
	r.mu.Unlock()
	if err != nil {
		r.retry(ctx, w)
	}
}

func (r *readySet) retry(ctx context.Context, w *watchedPartition) {
	for retry.Sleep(ctx, retryPause) && r.watch(ctx, w) != nil {
	}
}

func (r *readySet) watch(ctx context.Context, w *watchedPartition) error {
	var cancel func()
	p, err := r.s.leader.enter(ctx, w.Partition) // waits for the state, as a request would
	if err == nil {
		p.leave()
		cancel, err = r.s.leader.Watch(ctx, w.Partition, func() { r.signal(w) })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failure = err
		return err
	}
	watching, stop := context.WithCancel(ctx)
	w.unwatch = stop
	r.watching++
	r.setReady(w)
	context.AfterFunc(watching, func() {
		cancel()
		r.mu.Lock()
		r.setUnavailable(w)
		r.mu.Unlock()
		if ctx.Err() == nil {
			r.s.spawn(func() { r.retry(ctx, w) })
		}
	})
	return nil
}

func (r *readySet) signal(w *watchedPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.unwatch != nil {
		r.setReady(w)
	}
}

// setReady, setUnready, setUnavailable and notify need r.mu.
func (r *readySet) setReady(w *watchedPartition) {
	if w.signals++; w.place == nil {
		w.place = r.ready.PushBack(w)
		r.notify()
	}
}

func (r *readySet) setUnready(w *watchedPartition) {
	if w.place != nil {
		r.ready.Remove(w.place)
		w.place = nil
	}
}

func (r *readySet) setUnavailable(w *watchedPartition) {
	if w.unwatch != nil {
		w.unwatch()
		w.unwatch = nil
		r.watching--
		r.setUnready(w)
	}
}

func (r *readySet) notify() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// await waits until done, which is called under r.mu, returns true, or until ctx is done.
func (r *readySet) await(ctx context.Context, done func() bool) error {
	for {
		r.mu.Lock()
		if done() {
			r.mu.Unlock()
			return nil
		}
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.ctx.Done():
			return server.ErrShuttingDown
		}
	}
}

// awaitReady reports whether a partition became ready within the timeout. Otherwise it fails if one is unavailable.
func (r *readySet) awaitReady(ctx context.Context, timeout time.Duration) (bool, error) {
	if _, err := r.current(); err != nil {
		return false, err
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := r.await(limited, func() bool { return r.ready.Len() > 0 })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return false, r.unavailable()
	}
	return err == nil, err
}

// acquire locks records of the ready partitions. Without any, it fails if a partition is unavailable.
func (r *readySet) acquire(ctx context.Context, generation uint32, want demand) ([]lockedRecords, error) {
	q, err := r.current()
	if err != nil {
		return nil, err
	}
	r.awaitLoadGrace(ctx)
	c := newCollection(q, want)
	for {
		r.mu.Lock()
		finished, ready, all := r.loads-uint64(r.loading), r.ready.Len(), len(r.all)
		r.mu.Unlock()
		current := r.collect(ctx, &c, generation, ready, r.nextReady)
		if current && c.empty() && want.recheck {
			current = r.collect(ctx, &c, generation, min(all, maxRechecks), r.nextToRecheck)
		}
		if !current || !c.empty() {
			return c.parts, nil
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil, ctx.Err()
		}
		r.mu.Lock()
		triedAll := r.loads == finished
		r.mu.Unlock()
		if triedAll || ctx.Err() != nil || r.ctx.Err() != nil {
			return nil, r.unavailable()
		}
		_ = r.await(ctx, func() bool { return r.loading == 0 || r.ready.Len() > 0 }) // the next pass sees why it failed
	}
}

func (r *readySet) awaitLoadGrace(ctx context.Context) {
	r.mu.Lock()
	loading, end := r.loading, r.graceEnd
	r.mu.Unlock()
	if loading > 0 {
		ctx, cancel := context.WithDeadline(ctx, end)
		defer cancel()
		_ = r.await(ctx, func() bool { return r.loading == 0 }) // after that, the loaded partitions are served
	}
}

// unavailable returns nil if every partition is available.
func (r *readySet) unavailable() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.watching > 0 && r.watching >= len(r.all):
		return nil
	case r.loading > 0:
		return fmt.Errorf("%w: the state of queue %q is not loaded yet", shard.ErrLoading, r.name)
	case len(r.all) == 0 || r.failure == nil:
		return fmt.Errorf("%w: node %d leads no partition of queue %q", server.ErrNoLeader, r.s.o.Node, r.name)
	case r.watching > 0:
		return partlyUnavailable(r.failure)
	}
	return r.failure
}

// nextReady and nextToRecheck need r.mu. They may return nil.
func (r *readySet) nextReady() *watchedPartition {
	e := r.ready.Front()
	if e == nil {
		return nil
	}
	r.ready.MoveToBack(e)
	return e.Value.(*watchedPartition)
}

func (r *readySet) nextToRecheck() *watchedPartition {
	if len(r.all) == 0 {
		return nil
	}
	r.recheck = (r.recheck + 1) % len(r.all)
	return r.all[r.recheck]
}

// collect tries up to n partitions. It returns false if it meets a topic that was added after
// the given generation, for which the request has not been authorized.
func (r *readySet) collect(ctx context.Context, c *collection, generation uint32, n int, next func() *watchedPartition) bool {
	for ; n > 0 && !c.done() && ctx.Err() == nil; n-- {
		r.mu.Lock()
		w := next()
		if w == nil || w.unwatch == nil {
			r.mu.Unlock()
			continue
		}
		signals := w.signals
		r.mu.Unlock()
		if w.subscribed > generation {
			return false
		}
		if p := r.s.leader.lookup(w.Partition); p == nil || !p.isLoaded() {
			r.reload(w)
			continue
		}

		deliveries, err := r.acquireFrom(ctx, w, c)
		part := lockedRecords{topic: w.topic, topicID: w.TopicID, index: w.Index, deliveries: deliveries}
		deferred := len(deliveries) > 0 && !c.add(part)
		if deferred {
			r.s.giveBack(c.queue, r.s.o.Node, part)
		}

		r.mu.Lock()
		switch {
		case deferred || errors.Is(err, context.Canceled):
			if w.place != nil { // it comes first in the next request, and so cannot starve
				r.ready.MoveToFront(w.place)
			}
		case err != nil:
			r.failure = err
			r.setUnavailable(w)
		case len(deliveries) == 0 && w.signals == signals:
			r.setUnready(w)
		}
		r.mu.Unlock()
		if deferred {
			break
		}
	}
	return true
}

// acquireFrom fails with context.Canceled if the request cannot wait for the partition any longer.
func (r *readySet) acquireFrom(ctx context.Context, w *watchedPartition, c *collection) ([]Delivery, error) {
	if !c.empty() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, c.holdUntil, context.Canceled)
		defer cancel()
	}
	want := c.remaining()
	deliveries, err := r.s.leader.Acquire(ctx, w.Partition, AcquireRequest{
		MaxRecords: want.records, MaxBytes: want.bytes, Lock: want.lock, HoldsRecords: !c.empty(), Isolate: want.isolate,
		Worker: want.worker,
	})
	if err != nil && errors.Is(context.Cause(ctx), context.Canceled) {
		err = context.Canceled
	}
	return deliveries, err
}
