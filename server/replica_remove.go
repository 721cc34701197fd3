package server

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
)

// closeParallel is how many replicas are closed, or logs deleted, at once:
// enough that they share commit cycles.
const closeParallel = 64

// reapQueue holds deleted topics until their logs are removed.
type reapQueue struct {
	mu     sync.Mutex
	queued []*entry
	wake   chan struct{}
}

func newReapQueue() reapQueue { return reapQueue{wake: make(chan struct{}, 1)} }

func (q *reapQueue) add(e *entry) {
	q.mu.Lock()
	q.queued = append(q.queued, e)
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *reapQueue) take() []*entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = nil
	return queued
}

// reaper removes the logs of deleted topics until Close; what it leaves is
// removed by the next start's adoptLogs.
func (b *Broker) reaper() {
	for {
		select {
		case <-b.reap.wake:
			for _, e := range b.reap.take() {
				if err := b.remove(e); err != nil && b.ctx.Err() == nil {
					b.o.Logger.Error("removing the logs of a deleted topic failed; the next start tries again",
						"topic", e.topic.Name, "error", err)
				}
			}
		case <-b.ctx.Done():
			return
		}
	}
}

// remove closes the replicas of a deleted topic and deletes their logs.
func (b *Broker) remove(e *entry) error {
	g, ctx := errgroup.WithContext(b.ctx)
	g.SetLimit(closeParallel)
	for _, p := range e.parts {
		g.Go(func() error {
			id := logID(e.topic.ID, p.number)
			p.mu.Lock()
			p.gone = true
			p.mu.Unlock()
			if b.peers != nil { // now that whoever begins to follow it sees that it is gone
				b.peers.Unfollow(id)
			}
			if err := closePart(ctx, p); err != nil {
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
	for _, e := range b.dir.all() {
		for _, p := range e.parts {
			g.Go(func() error { return closePart(ctx, p) })
		}
	}
	return g.Wait()
}

// closePart closes a partition's replica, if it is open, for good.
func closePart(ctx context.Context, p *part) error {
	p.mu.Lock()
	p.gone = true
	r := p.replica.Load()
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(ctx)
}

// discard closes and deletes a replica that this node is not assigned any
// more, and does not follow.
func (b *Broker) discard(e *entry, p *part) error {
	p.discarding.Store(true) // nobody opens the log that goes
	defer p.discarding.Store(false)
	if err := b.retire(p); err != nil {
		return err
	}
	id := logID(e.topic.ID, p.number)
	if _, ok := b.store.Log(id); !ok {
		return nil
	}
	b.o.Logger.Info("removing a replica that is assigned elsewhere", "topic", e.topic.Name, "partition", p.number)
	return b.store.Delete(b.ctx, id)
}

// assignedAgain tells whether the newest metadata assign a partition to this
// node, which shows that they don't: then the leader may have heard enough of
// the log since to count on it.
func (b *Broker) assignedAgain(e *entry, p *part) (again bool, err error) {
	if _, ok := b.store.Log(logID(e.topic.ID, p.number)); !ok || b.o.Mutation.OldAssignment {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, leaveTime)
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

// retire closes a partition's replica, which may be opened again.
func (b *Broker) retire(p *part) error {
	p.mu.Lock()
	r := p.replica.Swap(nil)
	p.assumed = nil
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(b.ctx)
}
