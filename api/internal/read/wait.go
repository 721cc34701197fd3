package read

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server/auth"
)

// Refresh updates the offsets of all partitions, and reports whether one has records to read.
func (r *Reader) Refresh(ctx context.Context) (readable bool, err error) {
	for i := range r.parts {
		ps := &r.parts[i]
		if err := r.refresh(ctx, ps); err != nil {
			return false, err
		}
		readable = readable || r.visibleEnd(ps) > ps.next && !ps.done()
	}
	return readable, nil
}

// StopAtTail ends the read at the records that are visible now. Later fetches wait for a leader
// that knows this tail: an empty result from a new leader would look like the end of the log.
func (r *Reader) StopAtTail(ctx context.Context) error {
	for i := range r.parts {
		ps := &r.parts[i]
		if err := r.refresh(ctx, ps); err != nil {
			return err
		}
		ps.savedEnd, ps.end = ps.end, min(ps.end, max(r.visibleEnd(ps), ps.next))
		ps.minWatermark = max(ps.minWatermark, min(ps.end, ps.offsets.HighWatermark))
	}
	return nil
}

// AwaitNewTail is Await for a read that has reached the end set by StopAtTail. It moves
// that end to the new tail.
func (r *Reader) AwaitNewTail(ctx context.Context, timeout time.Duration) (readable bool, err error) {
	for i := range r.parts {
		r.parts[i].end = r.parts[i].savedEnd
	}
	if r.Done() {
		return false, nil
	}
	if readable, err = r.Await(ctx, timeout); err == nil {
		err = r.StopAtTail(ctx)
	}
	return readable, err
}

// Await waits for records. It returns false at the timeout, when ctx is done, and at shutdown.
func (r *Reader) Await(ctx context.Context, timeout time.Duration) (readable bool, err error) {
	return r.await(ctx, timeout, nil, r.Refresh)
}

func (r *Reader) await(
	ctx context.Context, timeout time.Duration, rebalanced <-chan struct{}, readable func(context.Context) (bool, error),
) (bool, error) {
	if timeout <= 0 {
		return false, nil
	}
	r.search.release()
	if err := r.subscribe(); err != nil {
		return false, err
	}
	t := timerpool.Get(timeout)
	defer timerpool.Put(t)
	for {
		if ok, err := readable(ctx); ok || err != nil {
			return ok, err
		}
		if err := r.authorizeAll(); err != nil {
			return false, err
		}
		if woken, err := r.sleep(ctx, t, rebalanced); !woken {
			return false, err
		}
	}
}

// sleep blocks until something changes. woken is true if that may be new records or permissions.
func (r *Reader) sleep(ctx context.Context, t *time.Timer, rebalanced <-chan struct{}) (woken bool, err error) {
	select {
	case <-r.wake:
		return true, nil
	case <-rebalanced:
		return false, ErrRebalanced
	case <-t.C:
	case <-ctx.Done():
	case <-r.engine.Broker.Draining():
	}
	return false, nil
}

func (r *Reader) authorizeAll() error {
	for _, ts := range r.topics {
		if err := r.authorize(auth.Topic, ts.topic.Name); err != nil {
			return err
		}
	}
	if r.group != nil {
		return r.authorize(auth.Group, r.group.id)
	}
	return nil
}

// Idle is the wait of a live stream after an empty round. The first call only subscribes
// and does not wait: the next round must follow the subscription, or a signal could be lost.
// After a wait, new partitions join the read, and a deleted topic is an error.
func (r *Reader) Idle(ctx context.Context, timeout time.Duration) (waited bool, err error) {
	if r.wake == nil {
		return false, r.subscribe()
	}
	r.search.release()
	t := timerpool.Get(timeout)
	_, _ = r.sleep(ctx, t, nil) // fails only for a group
	timerpool.Put(t)
	for _, ts := range r.topics {
		t, err := r.engine.Broker.Topic(ts.topic.Name)
		switch {
		case err != nil:
			return true, err
		case t.ID != ts.topic.ID:
			return true, &Error{Err: ErrTopicRecreated, Topic: t.Name}
		case r.opts.Scope != OnePartition && !r.closed && t.Partitions > ts.topic.Partitions:
			r.addPartitions(ts, ts.topic.Partitions, t.Partitions)
			ts.topic = t
		}
	}
	if len(r.parts) > MaxPartitions {
		return true, r.tooManyPartitions()
	}
	return true, r.subscribe()
}

// subscribe subscribes to the partitions that have no subscription yet. One buffered
// signal is enough, because the next fetch sees everything that was written before it.
func (r *Reader) subscribe() error {
	if r.wake == nil {
		r.wake = make(chan struct{}, 1)
	}
	if r.opts.Authorizer != nil && r.unwatch == nil {
		wake := r.wake
		r.unwatch = r.opts.Authorizer.Watch(func() {
			select {
			case wake <- struct{}{}:
			default:
			}
		})
	}
	for i := len(r.cancels); i < len(r.parts); i++ {
		cancel, err := r.engine.Broker.Subscribe(r.parts[i].topic.Name, r.parts[i].partition, r.wake)
		if err != nil {
			return err
		}
		r.cancels = append(r.cancels, cancel)
	}
	return nil
}

// Close cancels the subscriptions and releases a search's slot.
func (r *Reader) Close() {
	for _, cancel := range r.cancels {
		cancel()
	}
	if r.unwatch != nil {
		r.unwatch()
	}
	r.cancels, r.unwatch = nil, nil
	r.search.release()
}
