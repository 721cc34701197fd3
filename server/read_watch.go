package server

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/watch"
	"github.com/chroniklog/chronik/server/replica"
)

// watchInterval is how often a watch checks its source and drops its shared reads. It ends
// after a whole interval without listeners, so that consecutive long polls reuse it. A watch
// of a quiet partition rests instead, until one of those checks may have a new result.
const watchInterval = time.Second

// watchTarget is what a watch subscribes to. The watch subscribes again when it changes, because
// a long poll of an unreachable leader reports neither its replacement nor the topic's deletion.
type watchTarget struct {
	replica     *replica.Replica // nil: the leader is polled
	leaderEpoch int32            // of the polled leader
	deleted     bool
}

// Watch calls changed after each change of the partition's high watermark, log start or
// leader, and after Draining is closed, until cancel is called. Calls may be combined or spurious. changed
// must not block or call the broker. Unlike Subscribe, Watch continues when a replica moves or falls behind.
// Retention need not cause a call.
func (b *Broker) Watch(topic string, p int32, changed func()) (cancel func(), err error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return nil, err
	}
	return b.watch(e, part, changed), nil
}

func (b *Broker) watch(e *hosted.TopicEntry, part *hosted.PartitionEntry, changed func()) (cancel func()) {
	return part.WatchState().Listen(changed, func() {
		// Subscribe before returning: the caller reads next, and must be notified of what it misses.
		changes := make(chan struct{}, 1)
		target := b.currentTarget(e, part)
		unsubscribe := b.subscribeTo(target, e, part, changes)
		b.wg.Go(func() { b.runWatch(e, part, target, unsubscribe, changes) })
	})
}

// currentTarget selects this node's replica if its high watermark follows the leader's.
func (b *Broker) currentTarget(e *hosted.TopicEntry, part *hosted.PartitionEntry) watchTarget {
	// A follower that has lost the controller would not learn that it has left the ISR.
	if s := part.State(); s.Leader == b.o.Node || b.replicas.InSync(s) && !b.nodes.Isolated() {
		if rep, err := b.replicas.Open(e, part); err == nil { // otherwise a read reports the error
			return watchTarget{replica: rep}
		}
	}
	return watchTarget{leaderEpoch: part.State().LeaderEpoch, deleted: b.cache.TopicByID(e.Topic.ID) == nil}
}

func (b *Broker) subscribeTo(target watchTarget, e *hosted.TopicEntry, part *hosted.PartitionEntry, changes chan<- struct{}) (cancel func()) {
	if target.replica != nil {
		return target.replica.Subscribe(changes)
	}
	ctx, cancel := context.WithCancel(b.drained)
	b.wg.Go(func() { b.watchRemote(ctx, e, part, changes) })
	return cancel
}

// runWatch notifies the listeners, so that a commit cycle does not wait for thousands of them.
func (b *Broker) runWatch(e *hosted.TopicEntry, part *hosted.PartitionEntry, target watchTarget, unsubscribe func(), changes chan struct{}) {
	defer func() { unsubscribe() }()
	w, tick := part.WatchState(), time.NewTicker(watchInterval)
	defer tick.Stop()
	var needed, metadata, isolated <-chan struct{} // nil unless the watch rests
	for changed := true; ; {
		resting := needed != nil
		select {
		case <-changes:
			w.Notify()
			changed = true
		case <-tick.C:
			if w.EndInterval(&b.sharedBytes) {
				return
			}
			if b.nodes.CutOff() { // see CheckLeader
				w.Notify()
			}
			// A replica that should be the target may fail to open, which nothing reports.
			if !changed && !b.nodes.Isolated() && (target.replica != nil || !b.replicas.Assigned(part.State())) {
				needed = w.Rest(watchInterval)
			}
			changed = false
			if needed != nil {
				metadata, isolated = b.meta.Changed(), b.isolated.Next()
				tick.Stop()
			}
		case <-needed:
		case <-metadata:
		case <-isolated:
		case <-b.draining:
			w.Notify()
			return
		}
		if resting {
			needed, metadata, isolated = nil, nil, nil
			tick.Reset(watchInterval)
		}
		if next := b.currentTarget(e, part); next != target {
			unsubscribe()
			target, unsubscribe = next, b.subscribeTo(next, e, part, changes)
			wake.Signal(changes)
		}
	}
}

// wakeIsolatedWatches checks for all resting watches whether this node has lost the controller.
func (b *Broker) wakeIsolatedWatches() {
	if b.nodes.Isolated() {
		b.isolated.Wake()
	}
}

// ReadWatched is Read, without Wait, for a caller that watches the partition. Such callers share
// their reads, so that a change costs one request to the leader, or one turn at the replica's lock.
//
// The result may lack a change of which Watch has yet to notify the caller, so it must not be the
// first read of a response. If it is outdated, it may also lack earlier changes: it then has
// batches, and the caller must read again after them.
func (b *Broker) ReadWatched(ctx context.Context, req ReadRequest) (res ReadResult, outdated bool, err error) {
	_, part, err := b.cache.Partition(req.Topic, req.Partition)
	if err != nil {
		return ReadResult{}, false, err
	}
	if err := b.CheckLeader(ctx, req.Topic, req.Partition); err != nil {
		return ReadResult{}, false, err
	}
	w := part.Watched()
	if w == nil {
		res, err = b.Read(ctx, req)
		return res, false, err
	}
	res, from, err := w.Reads.Read(ctx, req, &b.sharedBytes, b.Read)
	if from != watch.OwnRead {
		b.o.Metrics.Read.Add(float64(len(res.Batches)))
	}
	return res, from == watch.OutdatedRead, err
}
