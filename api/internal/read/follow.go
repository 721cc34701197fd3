package read

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server"
)

// recheckPartitions is how many partitions a stream reads per interval without a signal, in turn.
// Retention moves the log start without one, and heartbeats report that offset.
const recheckPartitions = 8

// following is the state of a live stream that has reached the end of every partition once.
// From then on it reads only the partitions that change.
type following struct {
	due       <-chan time.Time // closed at the end of the interval
	rechecked int              // the index of the next partition to recheck
	passedAt  time.Time        // see passInterval

	reading  int  // the index of the only partition whose position may differ from offsets
	outdated bool // its offsets may predate the mark that the round has removed
	offsets  keptOffsets
	encoded  []byte // see Encoded
}

// Idle is the wait of a live stream after an empty round. It returns at least once per interval.
// The first call only subscribes and does not wait: the next round must follow the subscription,
// or a signal could be lost. After a wait, new partitions join the read, and a deleted topic is an error.
//
// The end of the first call's ctx and a shutdown may each end only one wait, so the caller checks both before every call.
func (r *Reader) Idle(ctx context.Context, interval time.Duration) (waited bool, err error) {
	f := r.follow
	if f == nil {
		return false, r.startFollowing(ctx, interval)
	}
	if r.Done() { // the round has passed the last records without reading them
		return false, nil
	}
	r.search.release()
	r.Release()
	if r.engine.Broker.watcher != nil && r.changes.matches == nil {
		// Watch signals a shutdown too. A select would lock each of its channels twice per event, and all streams share some.
		<-r.changes.wake
	} else {
		_, _ = r.sleep(ctx, f.due, nil) // fails only for a group
	}
	select {
	case <-f.due:
		f.due = r.engine.alarms.within(interval, r.changes.wake)
		for range min(recheckPartitions, len(r.parts)) {
			if !r.changes.parked(f.rechecked) {
				r.changes.mark(f.rechecked)
			}
			f.rechecked = (f.rechecked + 1) % len(r.parts)
		}
		r.resumeSkipped(ctx)
		if err := r.authorizeAll(); err != nil { // credentials expire without a signal
			return true, err
		}
	default:
	}
	return true, r.checkTopics()
}

func (r *Reader) startFollowing(ctx context.Context, interval time.Duration) error {
	if err := r.subscribe(); err != nil {
		return err
	}
	r.ahead.release()
	stop := context.AfterFunc(ctx, r.changes.signal)
	r.changes.cancels = append(r.changes.cancels, func() { stop() })
	r.follow = &following{due: r.engine.alarms.within(interval, r.changes.wake)}
	return nil
}

// checkTopics adds the new partitions of the read's topics.
func (r *Reader) checkTopics() error {
	if w := r.engine.Broker.watcher; w != nil {
		version := w.TopicsVersion()
		if version == r.topicsVersion {
			return nil
		}
		r.topicsVersion = version
	}
	for _, ts := range r.topics {
		t, err := r.engine.Broker.Topic(ts.topic.Name)
		switch {
		case err != nil:
			return err
		case t.ID != ts.topic.ID:
			return &Error{Err: ErrTopicRecreated, Topic: t.Name}
		case r.opts.Scope != OnePartition && !r.closed && t.Partitions > ts.topic.Partitions:
			r.addPartitions(ts, ts.topic.Partitions, t.Partitions)
			ts.topic = t
		}
	}
	if err := r.followRewinds(); err != nil {
		return err
	}
	if len(r.parts) > MaxPartitions {
		return r.tooManyPartitions()
	}
	if r.follow == nil {
		return nil
	}
	return r.subscribe()
}

// nextChanged is a round over the changed partitions. One stays marked while it may have more records.
func (r *Reader) nextChanged(ctx context.Context, to Sink) (index, n int, err error) {
	f := r.follow
	r.progressed = false
	for range r.parts { // a partition that keeps signaling must not keep the stream from flushing
		if index = r.changes.takeNext(r.turn); index < 0 {
			break
		}
		ps := &r.parts[index]
		f.reading, f.outdated, r.turn = index, true, (index+1)%len(r.parts)
		if r.changes.matches != nil && time.Since(f.passedAt) >= passInterval {
			f.passedAt = time.Now()
			r.PassUnmatched()
		}
		r.pass(index)
		n, err = r.readPartition(ctx, ps, FetchBytes, to)
		if err == nil {
			r.pass(index)
		}
		if f.offsets.update(r, index); n == 0 && err == nil && !r.progressed {
			continue // readPartition has read until it found nothing
		}
		if !r.changes.parked(index) && (f.outdated || ps.next < r.visibleEnd(ps)) {
			r.changes.mark(index)
		}
		return index, n, err
	}
	return 0, 0, nil
}

// readLog reads from the broker. Streams that follow a partition share their reads.
func (r *Reader) readLog(ctx context.Context, ps *partitionState, req server.ReadRequest) (res server.ReadResult, err error) {
	if w := r.engine.Broker.watcher; w != nil && r.follow != nil {
		res, r.follow.outdated, err = w.ReadWatched(ctx, req)
		return res, err
	}
	if res, ok := r.takeAhead(ps, &req); ok {
		return res, nil
	}
	return r.engine.Broker.Read(ctx, req)
}
