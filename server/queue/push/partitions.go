package push

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/queue"
)

// partition is a partition that a dispatcher reads.
type partition struct {
	queue.Partition
	topic     string
	takeovers domain.Takeovers

	// The dispatcher's goroutine owns these.
	unwatch  func() // nil until it is watched
	removed  bool
	unsynced *queue.PendingAcks // the latest acknowledgements
	retryAt  time.Time          // real time; set while it is in partitions.failed

	rank int // see queue.Settings.Rank

	queued bool // in partitions.ready; guarded by partitions.mu
}

// partitions are the partitions of a queue that this node leads. Those that may have records take
// turns within their rank. Only markReady may be called outside the dispatcher's goroutine.
type partitions struct {
	all    map[queue.Partition]*partition
	failed []*partition
	ranked bool
	wake   func()

	mu    sync.Mutex
	ready []*partition
}

// set replaces the partitions.
func (ps *partitions) set(led []queue.Partition, settings *queue.Settings, topicOf func(queue.Partition) (string, domain.Takeovers, bool)) {
	next := make(map[queue.Partition]*partition, len(led))
	for _, id := range led {
		topic, takeovers, ok := topicOf(id)
		if p := ps.all[id]; p != nil && p.takeovers.Latest() == takeovers.Latest() {
			next[id] = p
		} else if ok {
			next[id] = &partition{Partition: id, topic: topic, takeovers: takeovers}
			ps.markReady(next[id])
		}
	}
	for id, p := range ps.all {
		if next[id] != p {
			p.removed = true
			p.stopWatching()
		}
	}
	for _, p := range next {
		p.rank = settings.Rank(p.topic)
	}
	ps.all, ps.ranked = next, settings.ByPriority
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.ready = slices.DeleteFunc(ps.ready, func(p *partition) bool { return p.removed })
}

func (p *partition) stopWatching() {
	if p.unwatch != nil {
		p.unwatch()
		p.unwatch = nil
	}
}

// watch makes a partition ready whenever the leader may have new records for it.
func (ps *partitions) watch(ctx context.Context, leader *queue.Leader, p *partition) (err error) {
	if p.unwatch == nil {
		p.unwatch, err = leader.Watch(ctx, p.Partition, func() {
			if ps.markReady(p) {
				ps.wake()
			}
		})
	}
	return err
}

// markReady gives a partition a turn, and reports whether it had none.
func (ps *partitions) markReady(p *partition) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p.queued {
		return false
	}
	p.queued, ps.ready = true, append(ps.ready, p)
	return true
}

// next removes the partition whose turn it is, or returns nil. waiting counts it and those behind it in its rank.
func (ps *partitions) next() (p *partition, waiting int) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.ranked {
		slices.SortStableFunc(ps.ready, func(a, b *partition) int { return a.rank - b.rank })
	}
	for len(ps.ready) > 0 {
		p, ps.ready = ps.ready[0], ps.ready[1:]
		if p.queued = false; !p.removed && p.retryAt.IsZero() {
			return p, sort.Search(len(ps.ready), func(i int) bool { return ps.ready[i].rank > p.rank }) + 1
		}
	}
	return nil, 0
}

// allReady returns the partitions that may have records, without using their turns.
func (ps *partitions) allReady() []*partition {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(ps.ready), func(a, b *partition) int { return a.rank - b.rank })
}

// anyReady reports whether a partition may have records.
func (ps *partitions) anyReady() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return len(ps.ready) > 0
}

// fail sets a partition aside for much longer than its failed call took, so that an unavailable
// partition costs the others little time.
func (ps *partitions) fail(p *partition, took time.Duration) {
	p.stopWatching()
	p.retryAt, ps.failed = time.Now().Add(max(5*took, pollInterval)), append(ps.failed, p)
}

// retry makes the failed partitions ready whose time has come.
func (ps *partitions) retry() {
	waiting := ps.failed[:0]
	for _, p := range ps.failed {
		if time.Now().Before(p.retryAt) {
			waiting = append(waiting, p)
			continue
		}
		p.retryAt = time.Time{}
		ps.markReady(p)
	}
	ps.failed = waiting
}
