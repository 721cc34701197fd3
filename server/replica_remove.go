package server

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
)

// closeParallel is how many replicas are closed, or logs deleted, concurrently. It is high
// enough for them to share commit cycles.
const closeParallel = 64

// removalQueue holds deleted topics until their logs are removed.
type removalQueue struct {
	mu     sync.Mutex
	queued []*topicEntry
	wake   chan struct{}
}

func newRemovalQueue() removalQueue { return removalQueue{wake: make(chan struct{}, 1)} }

func (q *removalQueue) add(e *topicEntry) {
	q.mu.Lock()
	q.queued = append(q.queued, e)
	q.mu.Unlock()
	signal(q.wake)
}

func (q *removalQueue) take() []*topicEntry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = nil
	return queued
}

// removalLoop removes the logs of deleted topics until Close. At the next start, reconcileLogs
// removes those that it did not get to.
func (b *Broker) removalLoop() {
	for {
		select {
		case <-b.removals.wake:
			for _, e := range b.removals.take() {
				if err := b.removeTopicLogs(e); err != nil && b.ctx.Err() == nil {
					b.o.Logger.Error("removing the logs of a deleted topic failed; the next start tries again",
						"topic", e.topic.Name, "error", err)
				}
			}
		case <-b.ctx.Done():
			return
		}
	}
}

// removeTopicLogs closes the replicas of a deleted topic and deletes their logs.
func (b *Broker) removeTopicLogs(e *topicEntry) error {
	g, ctx := errgroup.WithContext(b.ctx)
	g.SetLimit(closeParallel)
	for _, p := range e.partitions {
		g.Go(func() error {
			id := logID(e.topic.ID, p.number)
			p.mu.Lock()
			p.closed = true
			p.mu.Unlock()
			if b.peers != nil { // after setting closed, which a concurrent applyRole checks after Follow
				b.peers.Unfollow(id)
			}
			if err := closePartition(ctx, p); err != nil {
				return err
			}
			if _, ok := b.store.Log(id); !ok {
				return nil
			}
			return b.store.Delete(ctx, id)
		})
	}
	return g.Wait()
}

// closeReplicas closes every open replica.
func (b *Broker) closeReplicas(ctx context.Context) error {
	var g errgroup.Group
	g.SetLimit(closeParallel)
	for _, e := range b.cache.all() {
		for _, p := range e.partitions {
			g.Go(func() error { return closePartition(ctx, p) })
		}
	}
	return g.Wait()
}

// closePartition closes a partition's replica, if it is open, and prevents it from reopening.
func closePartition(ctx context.Context, p *partitionEntry) error {
	p.mu.Lock()
	p.closed = true
	r := p.replica.Load()
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(ctx)
}

// removeReplica closes and deletes a replica that is no longer assigned to this node. It must
// not be following a leader.
func (b *Broker) removeReplica(e *topicEntry, p *partitionEntry) error {
	p.removing.Store(true) // keeps requests from reopening the log
	defer p.removing.Store(false)
	if err := b.closeReplica(p); err != nil {
		return err
	}
	id := logID(e.topic.ID, p.number)
	if _, ok := b.store.Log(id); !ok {
		return nil
	}
	b.o.Logger.Info("removing a replica that is assigned elsewhere", "topic", e.topic.Name, "partition", p.number)
	return b.store.Delete(b.ctx, id)
}

// assignedAgain reports whether the latest committed metadata assigns a partition to this node
// although the cache does not. The leader may then already rely on this node's log, so it must
// not be deleted.
func (b *Broker) assignedAgain(e *topicEntry, p *partitionEntry) (again bool, err error) {
	if _, ok := b.store.Log(logID(e.topic.ID, p.number)); !ok || b.o.Mutation.OldAssignment {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, roleRequestTimeout)
	defer cancel()
	if err := b.awaitCommitted(ctx); err != nil {
		return false, fmt.Errorf("see whether the replica is assigned again: %w", err)
	}
	b.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.topic.ID); ok && int(p.number) < len(t.Partitions) {
			again = b.assigned(&t.Partitions[p.number])
		}
	})
	return again, nil
}

// closeReplica closes a partition's replica, which may be opened again.
func (b *Broker) closeReplica(p *partitionEntry) error {
	p.mu.Lock()
	r := p.replica.Swap(nil)
	p.applied = nil
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(b.ctx)
}
