package queue

import (
	"context"
	"maps"
	"slices"
	"time"
)

// jobWaiters are the requests that wait for the next change of one job.
type jobWaiters struct {
	changed chan struct{}
	count   int
}

// awaitChange needs p.mu, and wait does not. wait returns when the job may have changed, and false if its time is over instead.
func (p *ledPartition) awaitChange(offset int64) (wait func(context.Context, time.Time) bool) {
	w := p.waiters[offset]
	if w == nil {
		if p.waiters == nil {
			p.waiters = map[int64]*jobWaiters{}
		}
		w = &jobWaiters{changed: make(chan struct{})}
		p.waiters[offset] = w
		p.state.Await(offset)
	}
	w.count++
	return func(ctx context.Context, until time.Time) bool {
		timeout := time.NewTimer(time.Until(until))
		defer timeout.Stop()
		select {
		case <-w.changed:
			return true
		case <-p.ctx.Done():
			return true
		case <-timeout.C:
		case <-ctx.Done():
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		w.count--
		if w.count == 0 && p.waiters[offset] == w {
			p.wakeWaiters([]int64{offset})
		}
		return false
	}
}

func (p *ledPartition) wakeWaiters(offsets []int64) {
	for _, offset := range offsets {
		if w := p.waiters[offset]; w != nil {
			close(w.changed)
			delete(p.waiters, offset)
			p.state.StopAwaiting(offset)
		}
	}
}

func (p *ledPartition) wakeAllWaiters() { p.wakeWaiters(slices.Collect(maps.Keys(p.waiters))) }
