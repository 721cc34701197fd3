package hosted

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// rolesParallel is how many replicas change their role concurrently. Opening one reads the tail of its log.
	rolesParallel = 16
	// roleRetryDelay is the wait before a failed role change is retried.
	roleRetryDelay = time.Second
)

// partitionQueue is a set of partitions that need work. It stores no task: the worker reads
// the partition's current state, so it never acts on a stale one.
type partitionQueue struct {
	mu     sync.Mutex
	queued map[*PartitionEntry]*TopicEntry
	wake   chan struct{}
}

func newPartitionQueue() partitionQueue {
	return partitionQueue{queued: map[*PartitionEntry]*TopicEntry{}, wake: make(chan struct{}, 1)}
}

// add never blocks: replicas call it under their lock.
func (q *partitionQueue) add(e *TopicEntry, p *PartitionEntry) {
	q.mu.Lock()
	q.queued[p] = e
	q.mu.Unlock()
	wake.Signal(q.wake)
}

func (q *partitionQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) == 0
}

func (q *partitionQueue) take() map[*PartitionEntry]*TopicEntry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = map[*PartitionEntry]*TopicEntry{}
	return queued
}

// process empties the queue, and runs work on up to rolesParallel partitions at a time.
func (q *partitionQueue) process(work func(*TopicEntry, *PartitionEntry)) {
	var g errgroup.Group
	g.SetLimit(rolesParallel)
	for p, e := range q.take() {
		g.Go(func() error { work(e, p); return nil })
	}
	_ = g.Wait()
}

// requeueAfter schedules the retry of failed work, which no later event may trigger.
func (h *Replicas) requeueAfter(delay time.Duration, q *partitionQueue, e *TopicEntry, p *PartitionEntry) {
	h.wg.Go(func() {
		if retry.Sleep(h.ctx, delay) && h.cache.TopicByID(e.Topic.ID) != nil {
			q.add(e, p)
		}
	})
}

// roleLoop applies the roles of the queued partitions until Close. One round finishes before
// the next starts, so the role changes of a partition never run concurrently.
func (h *Replicas) roleLoop() {
	for wake.Wait(h.ctx, h.roles.wake) {
		h.roles.process(func(e *TopicEntry, p *PartitionEntry) {
			if err := h.applyRole(e, p); err != nil && h.ctx.Err() == nil {
				h.o.Logger.Warn("a replica can't take its role yet", "topic", e.Topic.Name, "partition", p.Number, "error", err)
				h.requeueAfter(roleRetryDelay, &h.roles, e, p)
			}
		})
	}
}

// applyRole starts or stops following a leader as the metadata says. It also replaces a
// corrupt replica, and removes one that is no longer assigned to this node.
func (h *Replicas) applyRole(e *TopicEntry, p *PartitionEntry) error {
	s, id := p.State(), domain.LogID(e.Topic.ID, p.Number)
	if h.nodes.Peers == nil {
		return nil
	}
	if !h.Assigned(s) {
		h.nodes.Peers.Unfollow(id)
		p.following = nil
		if again, err := h.assignedAgain(e, p); again || err != nil {
			return err // if assigned again, the partition is requeued when the cache catches up
		}
		return h.removeReplica(e, p)
	}
	if p.corrupt.Load() {
		if done, err := h.replaceCorrupt(e, p); !done {
			return err
		}
		s = p.State()
	}
	if !h.replicatedHere(s) && p.following == nil {
		return nil // the only replica: opened when it is first used
	}
	r, err := h.Open(e, p)
	if err != nil {
		return err
	}
	if s.Leader == h.o.Node || s.Leader == 0 {
		h.nodes.Peers.Unfollow(id)
		p.following = nil
		return nil
	}
	if f := p.following; f != nil && f.leader == s.Leader && f.replica == r {
		return nil
	}
	p.following = &fetchSource{leader: s.Leader, replica: r}
	h.nodes.Peers.Follow(id, s.Leader, followerReplica{
		Replica: r, id: id, topic: e.Topic.Name, traces: h.replicates, metrics: h.o.Metrics,
		committed: func(hw int64) { h.noteCommitted(e, p, hw) },
	})
	p.mu.Lock()
	gone := p.closed
	p.mu.Unlock()
	if gone { // deleted meanwhile; removeTopicLogs may have called Unfollow before this Follow
		h.nodes.Peers.Unfollow(id)
	}
	return nil
}

// fetchSource is the leader that a partition is replicated from, and the replica that receives it.
type fetchSource struct {
	leader  domain.NodeID
	replica *replica.Replica
}

// followerReplica adapts a follower's replica to replication.Followed.
type followerReplica struct {
	*replica.Replica
	id      plog.ID
	topic   string
	traces  *telemetry.Replicates
	metrics *telemetry.Metrics
	// committed receives the leader's high watermark.
	committed func(hw int64)
}

// Follow appends fetched batches, and adds a span to the traces that they belong to.
func (f followerReplica) Follow(ctx context.Context, epoch int32, a partition.FetchAnswer, batches []byte) error {
	f.committed(a.HighWatermark)
	spans := f.traces.Start(f.topic, f.id.Partition, a.Traced)
	err := f.Replica.Follow(ctx, epoch, a, batches)
	if err == nil {
		f.metrics.ReplicaReceived.Add(float64(len(batches)))
	}
	if spans != nil {
		spans.End(err, func(offset int64) telemetry.Pending { return f.Synced(offset) })
	}
	return err
}

// Diverged implements replication.Followed.
func (f followerReplica) Diverged(ctx context.Context, epoch int32, d partition.EpochEnd) error {
	f.metrics.Diverged.Inc()
	return f.Replica.Diverged(ctx, epoch, d)
}

// Position implements replication.Followed.
func (f followerReplica) Position() (replication.Position, bool) {
	p, ok := f.Replica.Position()
	return replication.Position{
		ID: f.id, LeaderEpoch: p.LeaderEpoch, Offset: p.Offset, Flushed: p.Flushed, LastEpoch: p.LastEpoch,
	}, ok
}

// leaderReplica adapts a leader's replica to replication.Led.
type leaderReplica struct {
	*replica.Replica
	h     *Replicas
	topic domain.TopicID
	part  *PartitionEntry
}

var (
	_ replication.Throttled   = leaderReplica{}
	_ replication.Fragmenting = leaderReplica{}
)

// Fragments implements replication.Fragmenting.
func (l leaderReplica) Fragments() bool { return l.h.meta.AgreedOn(format.Fragments) }

// Streams reports whether a follower's request may stay open after a response.
func (l leaderReplica) Streams() bool { return l.h.meta.AgreedOn(format.OpenFetches) }

// Staged implements replication.Led. It counts the batches as sent.
func (l leaderReplica) Staged(epoch int32, from int64, maxBytes int) ([]byte, partition.FetchAnswer, error) {
	batches, a, err := l.Replica.Staged(epoch, from, maxBytes)
	if len(batches) > 0 {
		l.h.o.Metrics.ReplicaSent.Add(float64(len(batches)))
	}
	return batches, a, err
}

// Throttle implements replication.Throttled. The lower of the reassignment's and the node's limit applies.
func (l leaderReplica) Throttle(follower int32) (*replication.Pace, int64) {
	s := l.part.State()
	rate := s.Throttle
	if limit := l.h.nodes.Throttle(); limit > 0 && (rate == 0 || limit < rate) {
		rate = limit
	}
	if rate == 0 || slices.Contains(s.ISR, follower) || !slices.Contains(s.Target, follower) {
		return nil, 0
	}
	// An evicted replica from before the move must keep up, because the ISR may need it at any time.
	if l.WaitsFor(follower) || slices.Contains(s.Former, follower) && slices.Contains(l.h.evictionsOf(l.part).Nodes, follower) {
		return nil, 0
	}
	return l.h.pace, rate
}

// LeaderFor returns the replica that followers fetch a partition from, if this node leads it.
func (h *Replicas) LeaderFor(id plog.ID) (replication.Led, bool) {
	e, p, err := h.cache.PartitionByID(id)
	if err != nil || p.State().Leader != h.o.Node {
		return nil, false
	}
	r, err := h.Open(e, p)
	if err != nil {
		return nil, false
	}
	return leaderReplica{Replica: r, h: h, topic: id.Topic, part: p}, true
}

// roleRequestTimeout limits one metadata request during a role change, because the role
// changes of other partitions wait for it.
const roleRequestTimeout = 2 * time.Second

// propose is ProposeAndAwait for background work, limited to roleRequestTimeout.
func (h *Replicas) propose(op string, cmd meta.Command) error {
	ctx, cancel := context.WithTimeout(h.ctx, roleRequestTimeout)
	defer cancel()
	return h.meta.ProposeAndAwait(ctx, op, cmd)
}

// Corrupt gives up a log that cannot be repaired in place. It does not block. If the partition has
// other replicas, this one leaves the ISR and is replicated again from the leader. reconcileLogs reports the logs
// that were already corrupt when the store was opened.
func (h *Replicas) Corrupt(id plog.ID) {
	if e, p, err := h.cache.PartitionByID(id); err == nil && h.replicatedHere(p.State()) && !p.corrupt.Swap(true) {
		h.roles.add(e, p)
	}
}

// replaceCorrupt replaces a corrupt replica with an empty one. It moves the log aside only after this node has left
// the ISR, so the last in-sync replica is never touched. done is false if the partition stays as it is: permanently,
// or until the next attempt if there is an error.
func (h *Replicas) replaceCorrupt(e *TopicEntry, p *PartitionEntry) (done bool, err error) {
	if s := p.State(); s.Lost && h.InSync(s) && p.Replica() == nil && p.reportedLost {
		return false, nil // leaving again would only trigger another role change
	}
	id := domain.LogID(e.Topic.ID, p.Number)
	h.nodes.Peers.Unfollow(id)
	p.following = nil
	if err := h.closeReplica(p); err != nil {
		// The final snapshot of an unreadable log may fail too, which does no harm.
		h.o.Logger.Warn("a corrupt replica did not close in order", "topic", e.Topic.Name,
			"partition", p.Number, "error", err)
	}
	ctx, cancel := context.WithTimeout(h.ctx, roleRequestTimeout)
	defer cancel()
	res, err := h.meta.Propose(ctx, &meta.LeaveISR{
		TopicID: e.Topic.ID, Partition: p.Number, Broker: h.o.Node, BrokerEpoch: h.nodes.Epoch(),
	})
	if err == nil {
		err = h.meta.AwaitIndex(ctx, res.Index)
	}
	if err != nil {
		return false, fmt.Errorf("leave the in-sync replicas: %w", err)
	}
	s := p.State()
	if p.reportedLost = h.InSync(s); p.reportedLost {
		h.o.Logger.Error("the last in-sync copy is corrupt: the partition is offline; restore it from a backup",
			"topic", e.Topic.Name, "partition", p.Number)
		return false, nil
	}
	h.keys.Remove(id)
	incarnation := s.Incarnation
	if log, ok := h.store.Log(id); ok {
		incarnation = max(incarnation, log.Incarnation()+1)
	}
	if _, err := h.store.Create(id, e.logConfig(), incarnation); err != nil {
		return false, err
	}
	p.corrupt.Store(false)
	h.o.Logger.Warn("a corrupt replica is copied anew", "topic", e.Topic.Name, "partition", p.Number,
		"leader", s.Leader)
	return true, nil
}
