package api

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/api/internal/timerpool"
)

func (sp *span) done() bool {
	if sp.back {
		return sp.next <= sp.floor
	}
	return sp.next >= sp.end
}

// done tells whether every span has reached its end.
func (f *feed) done() bool {
	for i := range f.spans {
		if !f.spans[i].done() {
			return false
		}
	}
	return true
}

// refresh fetches a partition's offsets. Unlike a read, it waits until a new leader's
// high watermark has caught up with its predecessor's.
func (f *feed) refresh(ctx context.Context, sp *span) error {
	o, err := f.s.broker.Offsets(ctx, sp.topic.Name, sp.partition)
	if err == nil {
		sp.offsets, sp.caughtUp = o, o.LeaderEpoch+1
	}
	return err
}

// mayLag reports whether the span's offsets may be those of a new leader that has more
// committed records than it knows yet. A finite read must not take them for the end.
func (f *feed) mayLag(sp *span) bool {
	return f.finite && sp.offsets.HighWatermark < sp.offsets.LogEnd && sp.offsets.LeaderEpoch >= sp.caughtUp
}

// stopAtTail ends the read at what is visible now.
func (f *feed) stopAtTail(ctx context.Context) error {
	for i := range f.spans {
		sp := &f.spans[i]
		if err := f.refresh(ctx, sp); err != nil {
			return err
		}
		sp.bound = sp.end
		sp.end = min(sp.end, max(f.visible(&sp.offsets), sp.next))
	}
	return nil
}

// reopen has a read that stopped at the tail go on behind it, if it may.
func (f *feed) reopen() (open bool) {
	for i := range f.spans {
		f.spans[i].end = f.spans[i].bound
	}
	return !f.done()
}

// readable takes every partition's offsets and tells whether some has
// something to read.
func (f *feed) readable(ctx context.Context) (ok bool, err error) {
	for i := range f.spans {
		sp := &f.spans[i]
		if err := f.refresh(ctx, sp); err != nil {
			return false, err
		}
		ok = ok || f.visible(&sp.offsets) > sp.next && !sp.done()
	}
	return ok, nil
}

// watch subscribes to every partition. One slot is enough: a signal means
// look again, and every look sees all that came before it.
func (f *feed) watch() error {
	if f.wake == nil {
		f.wake = make(chan struct{}, 1)
	}
	if f.s.security != nil && f.unwatch == nil {
		wake := f.wake
		f.unwatch = f.s.security.Watch(func() {
			select {
			case wake <- struct{}{}:
			default:
			}
		})
	}
	for i := len(f.cancels); i < len(f.spans); i++ {
		cancel, err := f.s.broker.Subscribe(f.spans[i].topic.Name, f.spans[i].partition, f.wake)
		if err != nil {
			return err
		}
		f.cancels = append(f.cancels, cancel)
	}
	return nil
}

// close ends the subscriptions.
func (f *feed) close() {
	for _, cancel := range f.cancels {
		cancel()
	}
	f.cancels = nil
	f.scan.leave()
	if f.unwatch != nil {
		f.unwatch()
		f.unwatch = nil
	}
}

// await waits until something is readable and returns true, or false when the
// time is up, the client has gone or the node drains.
func (f *feed) await(ctx context.Context, d time.Duration) (bool, error) {
	if d <= 0 {
		return false, nil
	}
	f.scan.leave()
	if err := f.watch(); err != nil {
		return false, err
	}
	t := timerpool.Get(d)
	defer timerpool.Put(t)
	for {
		if ok, err := f.readable(ctx); ok || err != nil {
			return ok, err
		}
		if err := f.licensed(); err != nil {
			return false, err
		}
		select {
		case <-f.wake:
		case <-t.C:
			return false, nil
		case <-ctx.Done():
			return false, nil
		case <-f.s.broker.Draining():
			return false, nil
		}
	}
}

// licensed is an error if the reader may not read one of the topics any more.
func (f *feed) licensed() error {
	for _, src := range f.sources {
		if err := src.license.holds(f.s); err != nil {
			return err
		}
	}
	return nil
}

// grow adds partitions that the topics have got meanwhile, from their start. It
// fails when a topic is gone.
func (f *feed) grow() error {
	known := len(f.spans)
	for _, src := range f.sources {
		t, err := f.s.broker.Topic(src.topic.Name)
		switch {
		case err != nil:
			return err
		case t.ID != src.topic.ID:
			return topicIDMismatch(t.Name)
		case !f.whole || f.closed || t.Partitions <= src.topic.Partitions:
			continue
		}
		f.addSpans(src, src.topic.Partitions, t.Partitions)
		src.topic = t
	}
	switch {
	case len(f.spans) == known:
		return nil
	case len(f.spans) > maxMerged:
		return f.tooMany()
	case f.wake != nil:
		return f.watch()
	}
	return nil
}

// addSpans adds the partitions of a topic between two numbers.
func (f *feed) addSpans(src *source, from, to int32) {
	for p := from; p < to; p++ {
		f.spans = append(f.spans, span{source: src, partition: p, end: noEnd, floating: true})
	}
}
