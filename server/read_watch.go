package server

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/replica"
)

// watchInterval is how often a watch checks its source and drops its shared reads. It ends
// after a whole interval without listeners, so that consecutive long polls reuse it.
const watchInterval = time.Second

// partitionWatch passes the changes of a partition to all of its readers on this node. It has
// one subscription to the local replica, or else one long poll of the leader.
type partitionWatch struct {
	mu        sync.Mutex
	listeners map[*func()]struct{}
	running   bool // runWatch
	used      bool // a listener has left during this interval

	reads    sharedReads
	isolated isolatedChecks
}

// watchState returns the partition's watch, which is allocated on first use.
func (p *partitionEntry) watchState() *partitionWatch {
	if p.watch.Load() == nil {
		p.watch.CompareAndSwap(nil, new(partitionWatch))
	}
	return p.watch.Load()
}

// watchSource signals the changes of a partition.
type watchSource struct {
	target watchTarget
	cancel func()
}

// watchTarget is what a watch subscribes to. The watch subscribes again when it changes, because
// a long poll of an unreachable leader reports neither its replacement nor the topic's deletion.
type watchTarget struct {
	replica     *replica.Replica // nil: the leader is polled
	leaderEpoch int32            // of the polled leader
	deleted     bool
}

// Watch calls changed after each change of the partition's high watermark, log start or
// leader, until cancel is called. Calls may be combined or spurious. changed must not block or
// call the broker. Unlike Subscribe, Watch continues when a replica moves or falls behind.
func (b *Broker) Watch(topic string, p int32, changed func()) (cancel func(), err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return nil, err
	}
	w := part.watchState()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.running {
		// Subscribe before returning: the caller reads next, and must be notified of what it misses.
		wake := make(chan struct{}, 1)
		source := b.subscribeTo(b.currentTarget(e, part), e, part, wake)
		w.running, w.listeners = true, make(map[*func()]struct{})
		b.wg.Go(func() { b.runWatch(e, part, source, wake) })
	}
	w.listeners[&changed] = struct{}{}
	w.reads.readers.Store(int32(len(w.listeners)))
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.listeners, &changed)
		w.reads.readers.Store(int32(len(w.listeners)))
		w.used = true
	}, nil
}

func (b *Broker) currentTarget(e *topicEntry, part *partitionEntry) watchTarget {
	if rep := b.currentReplica(e, part); rep != nil {
		return watchTarget{replica: rep}
	}
	return watchTarget{leaderEpoch: part.state.Load().LeaderEpoch, deleted: b.cache.topicByID(e.topic.ID) == nil}
}

// currentReplica returns this node's replica if its high watermark follows the leader's, or nil.
func (b *Broker) currentReplica(e *topicEntry, part *partitionEntry) *replica.Replica {
	// A follower that has lost the controller would not learn that it has left the ISR.
	if s := part.state.Load(); s.Leader != b.o.Node && (!b.inSync(s) || b.isolated()) {
		return nil
	}
	rep, err := b.replicaOf(e, part)
	if err != nil {
		return nil // a read reports the error
	}
	return rep
}

func (b *Broker) subscribeTo(target watchTarget, e *topicEntry, part *partitionEntry, wake chan<- struct{}) watchSource {
	if target.replica != nil {
		return watchSource{target, target.replica.Subscribe(wake)}
	}
	ctx, cancel := context.WithCancel(b.drained)
	b.wg.Go(func() { b.watchRemote(ctx, e, part, wake) })
	return watchSource{target, cancel}
}

// runWatch notifies the listeners, so that a commit cycle does not wait for thousands of them.
func (b *Broker) runWatch(e *topicEntry, part *partitionEntry, source watchSource, wake chan struct{}) {
	defer func() { source.cancel() }()
	w, tick := part.watch.Load(), time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-wake:
			w.notify()
		case <-tick.C:
			if b.endInterval(w) {
				return
			}
			if b.CutOff() { // see CheckLeader
				w.notify()
			}
		case <-b.draining:
			return
		}
		if target := b.currentTarget(e, part); target != source.target {
			source.cancel()
			source = b.subscribeTo(target, e, part, wake)
			signal(wake)
		}
	}
}

func (w *partitionWatch) notify() {
	w.reads.noteChange()
	w.mu.Lock()
	defer w.mu.Unlock()
	for changed := range w.listeners {
		(*changed)()
	}
}

// endInterval drops the shared reads, and stops the watch if nobody has used it.
func (b *Broker) endInterval(w *partitionWatch) (stopped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads.clear(&b.sharedBytes)
	if len(w.listeners) == 0 && !w.used {
		w.running, w.listeners = false, nil
	}
	w.used = false
	return !w.running
}
