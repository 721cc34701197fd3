package server

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/retry"
	"github.com/chroniklog/chronik/server/partition"
)

// FailoverTime is how long a request waits for a partition's next leader. It covers the
// detection of the failure and the election, with a margin.
const FailoverTime = 5 * time.Second

// failoverPause is the longest wait between two attempts. A metadata change ends it early, but
// a known leader can also become ready without one.
const failoverPause = 50 * time.Millisecond

// retryOnFailover retries call, which must be read-only, while the partition has no usable
// leader, for up to FailoverTime.
func (b *Broker) retryOnFailover(ctx context.Context, call func() error) error {
	err := call()
	if b.mayFailOver(err) {
		retry.Loop(ctx, FailoverTime, b.AwaitLeader, func() bool {
			err = call()
			return b.mayFailOver(err)
		})
	}
	return err
}

// Retry repeats a failed request until attempt returns false or timeout has elapsed. It calls
// wait, usually Broker.AwaitLeader, before each attempt, and gives up if that returns false.
func Retry(ctx context.Context, timeout time.Duration, wait func(context.Context) bool, attempt func() (again bool)) {
	retry.Loop(ctx, timeout, wait, attempt)
}

// mayFailOver is LeaderMoved, except for a fault that has already lasted for FailoverTime.
func (b *Broker) mayFailOver(err error) bool {
	return LeaderMoved(err) && !errors.Is(err, errSilentLeader) && (!errors.Is(err, partition.ErrOffsetNotAvailable) || !b.CutOff())
}

// LeaderMoved reports whether an error was caused by a change of leader. Nothing was applied
// then, and a retry may succeed.
func LeaderMoved(err error) bool {
	if err == nil || errors.Is(err, ErrOutcomeUnknown) {
		return false
	}
	return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotLeader) ||
		errors.Is(err, partition.ErrOffsetNotAvailable) ||
		errors.Is(err, partition.ErrStaleLeaderEpoch) || errors.Is(err, partition.ErrUnknownLeaderEpoch)
}

// awaitChange waits until the cache changes, for at most failoverPause. It returns false if
// ctx is done.
func (b *Broker) awaitChange(ctx context.Context) bool {
	b.cache.mu.RLock()
	changed := b.cache.changed
	b.cache.mu.RUnlock()
	t := time.NewTimer(failoverPause)
	defer t.Stop()
	select {
	case <-changed:
		return ctx.Err() == nil
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// AwaitLeader waits briefly before a request that failed with LeaderMoved is retried. It
// returns false if the caller should give up, because ctx is done or the node is shutting
// down.
func (b *Broker) AwaitLeader(ctx context.Context) bool {
	return b.drained.Err() == nil && b.awaitChange(ctx)
}

// Subscribe signals ch, without blocking, whenever the partition's high watermark, log start
// or leader changes, until cancel is called. If this node has no replica, it watches the
// leader.
func (b *Broker) Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return nil, err
	}
	if b.assigned(part.state.Load()) {
		rep, err := b.replicaOf(e, part)
		if err != nil {
			return nil, err
		}
		return rep.Subscribe(ch), nil
	}
	ctx, cancel := context.WithCancel(b.drained)
	b.wg.Go(func() { b.watchRemote(ctx, e, part, ch) })
	return cancel, nil
}

// watchRemote long-polls a partition's leader and signals ch after each response.
func (b *Broker) watchRemote(ctx context.Context, e *topicEntry, p *partitionEntry, ch chan<- struct{}) {
	var known partition.Offsets
	for ctx.Err() == nil {
		leader, err := b.remoteLeader(p)
		if leader != nil {
			if known, err = leader.Await(ctx, logID(e.topic.ID, p.number), known); err == nil {
				b.noteLeaderOffsets(p, known) // or a follower that is behind would serve the read that follows the signal
			}
		}
		signal(ch)
		if (err != nil || leader == nil) && !b.awaitChange(ctx) {
			return
		}
	}
}
