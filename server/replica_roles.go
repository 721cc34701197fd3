package server

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// rolesParallel is how many replicas take up a role at once: opening one
	// reads its log's tail.
	rolesParallel = 16
	// isrTick is how often leaders look for followers that lag.
	isrTick = time.Second
	// fullTick replaces it while a node's disk is full.
	fullTick = 200 * time.Millisecond
	// castPause is the wait before a role that could not be taken is tried
	// again.
	castPause = time.Second
	// proposalPause is the wait before a proposal is repeated.
	proposalPause = 100 * time.Millisecond
)

// partQueue holds partitions that need a look, each at most once: what is to be
// done is seen then, so that nothing old is done.
type partQueue struct {
	mu     sync.Mutex
	queued map[*part]*entry
	wake   chan struct{}
}

func newPartQueue() partQueue {
	return partQueue{queued: map[*part]*entry{}, wake: make(chan struct{}, 1)}
}

// add never blocks: replicas call it under their lock.
func (q *partQueue) add(e *entry, p *part) {
	q.mu.Lock()
	q.queued[p] = e
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *partQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued) == 0
}

func (q *partQueue) take() map[*part]*entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.queued
	q.queued = map[*part]*entry{}
	return queued
}

// casting gives partitions their roles in replication until Close. Rounds
// follow each other, so that one partition's changes are never concurrent.
func (b *Broker) casting() {
	for {
		select {
		case <-b.roles.wake:
			var g errgroup.Group
			g.SetLimit(rolesParallel)
			for p, e := range b.roles.take() {
				g.Go(func() error {
					if err := b.cast(e, p); err != nil && b.ctx.Err() == nil {
						b.o.Logger.Warn("a replica can't take its role yet", "topic", e.topic.Name,
							"partition", p.number, "error", err)
						b.castAgain(e, p)
					}
					return nil
				})
			}
			_ = g.Wait()
		case <-b.ctx.Done():
			return
		}
	}
}

// castAgain has a partition cast once more in a while: no event may come that
// would.
func (b *Broker) castAgain(e *entry, p *part) {
	b.wg.Go(func() {
		if sleepFor(b.ctx, castPause) && b.dir.id(e.topic.ID) != nil {
			b.roles.add(e, p)
		}
	})
}

// cast follows the leader that the metadata names, or nobody, and removes a
// replica that is assigned elsewhere.
func (b *Broker) cast(e *entry, p *part) error {
	s, id := p.state.Load(), logID(e.topic.ID, p.number)
	if b.peers == nil {
		return nil
	}
	if !b.assigned(s) {
		b.peers.Unfollow(id)
		p.following = nil
		if again, err := b.assignedAgain(e, p); again || err != nil {
			return err // what the metadata have and this node does not show yet has it cast once more
		}
		return b.discard(e, p)
	}
	if p.corrupt.Load() {
		if done, err := b.replace(e, p); !done {
			return err
		}
		s = p.state.Load()
	}
	if !b.holds(s) && p.following == nil {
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
	p.following = &following{leader: s.Leader, replica: r}
	b.peers.Follow(id, s.Leader, followed{
		Replica: r, id: id, topic: e.topic.Name, traces: b.replicates, metrics: b.o.Metrics,
		committed: func(hw int64) { b.noteCommitted(e, p, hw) },
	})
	p.mu.Lock()
	gone := p.gone
	p.mu.Unlock()
	if gone { // deleted meanwhile, by somebody who may have ended the following before it began
		b.peers.Unfollow(id)
	}
	return nil
}

// following is whom a partition is copied from, and into what.
type following struct {
	leader  NodeID
	replica *replica.Replica
}

// followed is a replica as its fetcher sees it.
type followed struct {
	*replica.Replica
	id      plog.ID
	topic   string
	traces  *telemetry.Replicates
	metrics *telemetry.Metrics
	// committed is told the leader's high watermark.
	committed func(hw int64)
}

// Follow takes over batches, and has the traces show it that they belong to.
func (f followed) Follow(ctx context.Context, epoch int32, a partition.FetchAnswer, batches []byte) error {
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
func (f followed) Diverged(ctx context.Context, epoch int32, d partition.EpochEnd) error {
	f.metrics.Diverged.Inc()
	return f.Replica.Diverged(ctx, epoch, d)
}

// Position implements replication.Followed.
func (f followed) Position() (replication.Position, bool) {
	p, ok := f.Replica.Position()
	return replication.Position{
		ID: f.id, LeaderEpoch: p.LeaderEpoch, Offset: p.Offset, Flushed: p.Flushed, LastEpoch: p.LastEpoch,
	}, ok
}

// Led implements replication.Leaders.
func (l *Local) Led(id plog.ID) (replication.Led, bool) {
	e, p, err := l.part(id)
	if err != nil || p.state.Load().Leader != l.b.o.Node {
		return nil, false
	}
	r, err := l.b.replicaOf(e, p)
	if err != nil {
		return nil, false
	}
	return led{
		Replica: r, b: l.b, topic: id.Topic, part: p, pace: l.pace, configs: &l.b.nodeConfigs, sent: l.b.o.Metrics.ReplicaSent,
	}, true
}

// led is a replica as its followers' sessions see it.
type led struct {
	*replica.Replica
	b     *Broker
	topic TopicID
	part  *part
	pace  *replication.Pace
	sent  prometheus.Counter
	// configs are the node's own, as they are now.
	configs *atomic.Pointer[nodeConfigs]
}

// Staged implements replication.Led. What is read is sent.
func (l led) Staged(epoch int32, from int64, maxBytes int) ([]byte, partition.FetchAnswer, error) {
	batches, a, err := l.Replica.Staged(epoch, from, maxBytes)
	if len(batches) > 0 {
		l.sent.Add(float64(len(batches)))
	}
	return batches, a, err
}

// Throttle implements replication.Throttled: the reassignment's bound or the
// node's, whichever is lower.
func (l led) Throttle(follower int32) (*replication.Pace, int64) {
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
