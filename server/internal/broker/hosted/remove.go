package hosted

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/storage/plog"
)

// closeParallel is how many replicas are closed, or logs deleted, concurrently. It is high
// enough for them to share commit cycles.
const closeParallel = 64

// removalQueue holds deleted topics until their logs are removed.
type removalQueue struct {
	mu     sync.Mutex
	queued []*TopicEntry
	wake   chan struct{}
}

func (q *removalQueue) add(e *TopicEntry) {
	q.mu.Lock()
	q.queued = append(q.queued, e)
	q.mu.Unlock()
	wake.Signal(q.wake)
}

func (q *removalQueue) take() []*TopicEntry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = nil
	return queued
}

// removalLoop removes the logs of deleted topics until Close. At the next start, reconcileLogs
// removes those that it did not get to.
func (h *Replicas) removalLoop() {
	for wake.Wait(h.ctx, h.removals.wake) {
		for _, e := range h.removals.take() {
			if err := h.removeTopicLogs(e); err != nil && h.ctx.Err() == nil {
				h.o.Logger.Error("removing the logs of a deleted topic failed; the next start tries again",
					"topic", e.Topic.Name, "error", err)
			}
		}
		if err := h.removeReleased(); err != nil && h.ctx.Err() == nil {
			h.o.Logger.Error("removing the logs of a deleted topic failed; the next start tries again", "error", err)
		}
	}
}

// removeTopicLogs closes the replicas of a deleted topic and deletes their logs, unless it is retired.
func (h *Replicas) removeTopicLogs(e *TopicEntry) error {
	retired := h.meta.Retired(e.Topic.ID)
	if retired {
		defer h.retired.Store(e.Topic.ID, true)
	}
	g, ctx := errgroup.WithContext(h.ctx)
	g.SetLimit(closeParallel)
	for _, p := range e.Partitions {
		g.Go(func() error {
			id := domain.LogID(e.Topic.ID, p.Number)
			p.mu.Lock()
			p.closed = true
			p.mu.Unlock()
			if h.nodes.Peers != nil { // after setting closed, which a concurrent applyRole checks after Follow
				h.nodes.Peers.Unfollow(id)
			}
			if err := closePartition(ctx, p); err != nil {
				return err
			}
			log, ok := h.store.Log(id)
			if !ok {
				return nil
			} else if retired {
				log.SetConfig(plog.Config{}) // stops retention and compaction
				return nil
			}
			return h.deleteLog(ctx, id)
		})
	}
	return g.Wait()
}

func (h *Replicas) closeReplicas(ctx context.Context) error {
	var g errgroup.Group
	g.SetLimit(closeParallel)
	for _, e := range h.cache.All() {
		for _, p := range e.Partitions {
			g.Go(func() error { return closePartition(ctx, p) })
		}
	}
	return g.Wait()
}

// closePartition closes a partition's replica, if it is open, and prevents it from reopening.
func closePartition(ctx context.Context, p *PartitionEntry) error {
	p.mu.Lock()
	p.closed = true
	r := p.Replica()
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(ctx)
}

// removeReplica closes and deletes a replica that is no longer assigned to this node. It must
// not be following a leader.
func (h *Replicas) removeReplica(e *TopicEntry, p *PartitionEntry) error {
	p.removing.Store(true) // keeps requests from reopening the log
	defer p.removing.Store(false)
	if err := h.closeReplica(p); err != nil {
		return err
	}
	id := domain.LogID(e.Topic.ID, p.Number)
	if _, ok := h.store.Log(id); !ok {
		return nil
	}
	h.o.Logger.Info("removing a replica that is assigned elsewhere", "topic", e.Topic.Name, "partition", p.Number)
	return h.deleteLog(h.ctx, id)
}

// assignedAgain reports whether the latest committed metadata assigns a partition to this node
// although the cache does not. The leader may then already rely on this node's log, so it must
// not be deleted.
func (h *Replicas) assignedAgain(e *TopicEntry, p *PartitionEntry) (again bool, err error) {
	if _, ok := h.store.Log(domain.LogID(e.Topic.ID, p.Number)); !ok || h.o.Mutation.OldAssignment {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(h.ctx, roleRequestTimeout)
	defer cancel()
	if err := h.meta.AwaitCommitted(ctx); err != nil {
		return false, fmt.Errorf("see whether the replica is assigned again: %w", err)
	}
	h.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.Topic.ID); ok && int(p.Number) < len(t.Partitions) {
			again = h.Assigned(&t.Partitions[p.Number])
		}
	})
	return again, nil
}

// closeReplica closes a partition's replica, which may be opened again.
func (h *Replicas) closeReplica(p *PartitionEntry) error {
	p.mu.Lock()
	r := p.replica.Swap(nil)
	p.applied = nil
	p.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.Close(h.ctx)
}
