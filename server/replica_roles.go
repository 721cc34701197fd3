package server

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/retry"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// rolesParallel is how many replicas change their role concurrently. Opening one reads the
	// tail of its log.
	rolesParallel = 16
	// roleRetryDelay is the wait before a failed role change is retried.
	roleRetryDelay = time.Second
)

// partitionQueue is a set of partitions that need work. It stores no task: the worker reads
// the partition's current state, so it never acts on a stale one.
type partitionQueue struct {
	mu     sync.Mutex
	queued map[*partitionEntry]*topicEntry
	wake   chan struct{}
}

func newPartitionQueue() partitionQueue {
	return partitionQueue{queued: map[*partitionEntry]*topicEntry{}, wake: make(chan struct{}, 1)}
}

// add never blocks: replicas call it under their lock.
func (q *partitionQueue) add(e *topicEntry, p *partitionEntry) {
	q.mu.Lock()
	q.queued[p] = e
	q.mu.Unlock()
	signal(q.wake)
}

func (q *partitionQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) == 0
}

func (q *partitionQueue) take() map[*partitionEntry]*topicEntry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = map[*partitionEntry]*topicEntry{}
	return queued
}

// process empties the queue, and runs work on up to rolesParallel partitions at a time.
func (q *partitionQueue) process(work func(*topicEntry, *partitionEntry)) {
	var g errgroup.Group
	g.SetLimit(rolesParallel)
	for p, e := range q.take() {
		g.Go(func() error { work(e, p); return nil })
	}
	_ = g.Wait()
}

// requeueAfter schedules the retry of failed work, which no later event may trigger.
func (b *Broker) requeueAfter(delay time.Duration, q *partitionQueue, e *topicEntry, p *partitionEntry) {
	b.wg.Go(func() {
		if retry.Sleep(b.ctx, delay) && b.cache.topicByID(e.topic.ID) != nil {
			q.add(e, p)
		}
	})
}

// roleLoop applies the roles of the queued partitions until Close. One round finishes before
// the next starts, so the role changes of a partition never run concurrently.
func (b *Broker) roleLoop() {
	for {
		select {
		case <-b.roles.wake:
			b.roles.process(func(e *topicEntry, p *partitionEntry) {
				if err := b.applyRole(e, p); err != nil && b.ctx.Err() == nil {
					b.o.Logger.Warn("a replica can't take its role yet", "topic", e.topic.Name, "partition", p.number, "error", err)
					b.requeueAfter(roleRetryDelay, &b.roles, e, p)
				}
			})
		case <-b.ctx.Done():
			return
		}
	}
}

// applyRole starts or stops following a leader as the metadata says. It also replaces a
// corrupt replica, and removes one that is no longer assigned to this node.
func (b *Broker) applyRole(e *topicEntry, p *partitionEntry) error {
	s, id := p.state.Load(), logID(e.topic.ID, p.number)
	if b.peers == nil {
		return nil
	}
	if !b.assigned(s) {
		b.peers.Unfollow(id)
		p.following = nil
		if again, err := b.assignedAgain(e, p); again || err != nil {
			return err // if assigned again, the partition is requeued when the cache catches up
		}
		return b.removeReplica(e, p)
	}
	if p.corrupt.Load() {
		if done, err := b.replaceCorrupt(e, p); !done {
			return err
		}
		s = p.state.Load()
	}
	if !b.replicatedHere(s) && p.following == nil {
		return nil // the only replica: opened when it is first used
	}
	r, err := b.replicaOf(e, p)
	if err != nil {
		return err
	}
	if s.Leader == b.o.Node || s.Leader == 0 {
		b.peers.Unfollow(id)
		p.following = nil
		return nil
	}
	if f := p.following; f != nil && f.leader == s.Leader && f.replica == r {
		return nil
	}
	p.following = &fetchSource{leader: s.Leader, replica: r}
	b.peers.Follow(id, s.Leader, followerReplica{
		Replica: r, id: id, topic: e.topic.Name, traces: b.replicates, metrics: b.o.Metrics,
		committed: func(hw int64) { b.noteCommitted(e, p, hw) },
	})
	p.mu.Lock()
	gone := p.closed
	p.mu.Unlock()
	if gone { // deleted meanwhile; removeTopicLogs may have called Unfollow before this Follow
		b.peers.Unfollow(id)
	}
	return nil
}

// fetchSource is the leader that a partition is replicated from, and the replica that receives it.
type fetchSource struct {
	leader  NodeID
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

// Led implements replication.Leaders.
func (l *Local) Led(id plog.ID) (replication.Led, bool) {
	e, p, err := l.partition(id)
	if err != nil || p.state.Load().Leader != l.b.o.Node {
		return nil, false
	}
	r, err := l.b.replicaOf(e, p)
	if err != nil {
		return nil, false
	}
	return leaderReplica{
		Replica: r, b: l.b, topic: id.Topic, part: p, pace: l.pace, configs: &l.b.nodeConfigs, sent: l.b.o.Metrics.ReplicaSent,
	}, true
}

// leaderReplica adapts a leader's replica to replication.Led.
type leaderReplica struct {
	*replica.Replica
	b     *Broker
	topic TopicID
	part  *partitionEntry
	pace  *replication.Pace
	sent  prometheus.Counter
	// configs points to this node's current configs.
	configs *atomic.Pointer[nodeConfigs]
}

// Staged implements replication.Led. It counts the batches as sent.
func (l leaderReplica) Staged(epoch int32, from int64, maxBytes int) ([]byte, partition.FetchAnswer, error) {
	batches, a, err := l.Replica.Staged(epoch, from, maxBytes)
	if len(batches) > 0 {
		l.sent.Add(float64(len(batches)))
	}
	return batches, a, err
}

// Throttle implements replication.Throttled. The lower of the reassignment's and the node's
// limit applies.
func (l leaderReplica) Throttle(follower int32) (*replication.Pace, int64) {
	s := l.part.state.Load()
	rate := s.Throttle
	if n := l.configs.Load(); n != nil && n.throttle > 0 && (rate == 0 || n.throttle < rate) {
		rate = n.throttle
	}
	if rate == 0 || slices.Contains(s.ISR, follower) || !slices.Contains(s.Target, follower) {
		return nil, 0
	}
	return l.pace, rate
}
