package read

import (
	"cmp"
	"context"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Refresh updates the offsets of all partitions, and reports whether one has records to read.
func (r *Reader) Refresh(ctx context.Context) (readable bool, err error) {
	if err := r.refreshAll(ctx); err != nil {
		return false, err
	}
	return r.hasUnread(), nil
}

// hasUnread reports whether the known offsets show records to read.
func (r *Reader) hasUnread() bool {
	for i := range r.parts {
		if ps := &r.parts[i]; r.visibleEnd(ps) > ps.next && !ps.done() {
			return true
		}
	}
	return false
}

// StopAtTail ends the read at the records that are visible now. Later fetches wait for a leader
// that knows this tail: an empty result from a new leader would look like the end of the log.
func (r *Reader) StopAtTail(ctx context.Context) error {
	if err := r.refreshAll(ctx); err != nil {
		return err
	}
	for i := range r.parts {
		ps := &r.parts[i]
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
	readable, err = r.await(ctx, timeout, nil, r.refreshChanged)
	if !readable && err == nil {
		r.PassUnmatched()
	}
	return readable, err
}

// refreshChanged is Refresh for only the partitions that have changed.
func (r *Reader) refreshChanged(ctx context.Context) (readable bool, err error) {
	changed := r.takeChanged()
	r.PassUnmatched() // under the leader epoch in which those records were examined
	if err := r.refreshWhere(ctx, changed, nil); err != nil {
		return false, err
	}
	r.PassUnmatched()
	return r.hasUnread() || r.changes.matches != nil && r.Done(), nil
}

func (r *Reader) await(
	ctx context.Context, timeout time.Duration, rebalanced <-chan struct{}, readable func(context.Context) (bool, error),
) (bool, error) {
	if timeout <= 0 {
		return false, nil
	}
	r.search.release()
	r.Release()
	if err := r.subscribe(); err != nil {
		return false, err
	}
	var expired <-chan time.Time
	if r.changes.matches != nil { // such a wait usually lasts, and there may be thousands
		expired = r.engine.alarms.after(timeout)
	} else {
		if r.timer == nil {
			r.timer = time.NewTimer(timeout)
		} else {
			r.timer.Reset(timeout)
		}
		defer r.timer.Stop()
		expired = r.timer.C
	}
	for {
		if ok, err := readable(ctx); ok || err != nil {
			return ok, err
		}
		if err := cmp.Or(r.authorizeAll(), r.followRewinds()); err != nil {
			return false, err
		}
		if err := r.checkLeaders(ctx); err != nil {
			return false, err
		}
		if woken, err := r.sleep(ctx, expired, rebalanced); !woken {
			return false, err
		}
	}
}

// checkLeaders ends a wait at a node that is cut off, so that the client moves to another one.
// A group member waits as long as one of its partitions can get records.
func (r *Reader) checkLeaders(ctx context.Context) (err error) {
	b := r.engine.Broker.leaders
	if b == nil || !b.CutOff() {
		return nil
	}
	failed := 0
	for i := range r.parts {
		ps := &r.parts[i]
		if err = b.CheckLeader(ctx, ps.topic.Name, ps.partition); err == nil {
			continue
		}
		if failed++; r.group == nil || failed == len(r.parts) {
			return err
		}
		r.group.skipped = err
	}
	return nil
}

// sleep blocks until something changes. woken is true if that may be new records or permissions.
func (r *Reader) sleep(ctx context.Context, timeout <-chan time.Time, rebalanced <-chan struct{}) (woken bool, err error) {
	select {
	case <-r.changes.wake:
		return true, nil
	case <-rebalanced:
		return false, ErrRebalanced
	case <-timeout:
	case <-r.opts.Memory.Pressure():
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

// Close cancels the subscriptions and releases a search's slot.
func (r *Reader) Close() {
	r.changes.close()
	r.search.release()
	r.merge.close()
}
