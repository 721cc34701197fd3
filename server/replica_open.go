package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// part is one partition on this node: what the metadata says of it and, from
// its first use on, its replica. Until then it is this struct only.
type part struct {
	number  int32
	state   atomic.Pointer[meta.Partition]
	replica atomic.Pointer[replica.Replica]

	mu      sync.Mutex      // held while the replica opens, changes its role or closes
	gone    bool            // the topic was deleted or the broker is closed
	assumed *meta.Partition // the state whose role the replica has

	check logCheck

	lineKeys lineKeyCheck

	corrupt atomic.Bool // the log can't be used; casting replaces it

	discarding atomic.Bool // the log is being deleted: it is not opened

	following    *following // whom the partition is copied from; casting's alone
	reportedLost bool       // this corrupt copy was the last complete one; only casting uses it

	rounds rounds // of confirmations that this node leads

	proven atomic.Int64 // one more than the last epoch whose leader answered an append from here

	// resumed is how often the leader said that it went on after it had yielded; the
	// epoch is the upper half.
	resumed atomic.Int64
}

// replicaOf returns the partition's replica, opening it on first use: its log
// is made (in memory; files appear with the first record) and its state read.
func (b *Broker) replicaOf(e *entry, p *part) (*replica.Replica, error) {
	if r := p.replica.Load(); r != nil {
		return r, nil
	}
	p.mu.Lock()
	r, err := b.openReplica(e, p)
	p.mu.Unlock()
	if err != nil {
		return nil, fmt.Errorf("open %s/%d: %w", e.topic.Name, p.number, err)
	}
	b.settle(p)
	return r, nil
}

// openReplica is called with p.mu held.
func (b *Broker) openReplica(e *entry, p *part) (*replica.Replica, error) {
	if r := p.replica.Load(); r != nil {
		return r, nil
	}
	if p.gone {
		return nil, b.goneError(e)
	}
	state := p.state.Load()
	if !slices.Contains(state.Replicas, b.o.Node) {
		return nil, b.leaderError(state.Leader)
	}
	if p.corrupt.Load() {
		return nil, fmt.Errorf("%w: the replica on this node is corrupt", ErrNoLeader)
	}
	if p.discarding.Load() {
		return nil, fmt.Errorf("%w: the replica on this node is being removed", ErrNoLeader)
	}
	id := logID(e.topic.ID, p.number)
	log, err := b.store.Create(id, logConfig(&e.values), b.incarnation(id, state))
	if err != nil {
		return nil, err
	}
	r, err := replica.Open(b.ctx, replica.Options{
		Topic: e.topic.Name, ID: id, Log: log, Store: b.store, Node: b.o.Node,
		Now: b.o.Now, Logger: b.o.Logger, Config: b.partitionConfig(e, state), Builders: b.builders,
		OnProposal: func(*partition.Proposal) { b.isr.add(e, p) },
		Mutation:   b.o.Mutation.Partition,

		Limits: b.o.Tuning.Partition, SnapshotBytes: b.o.Tuning.SnapshotBytes, SnapshotInterval: b.o.Tuning.SnapshotInterval,
	})
	if err != nil {
		return nil, err
	}
	b.assume(p, r, state)
	p.replica.Store(r)
	return r, nil
}

// incarnation is which life of a replica's log to open: that of the log that
// is there. The metadata's counts for all replicas together.
func (b *Broker) incarnation(id plog.ID, s *meta.Partition) uint32 {
	if log, ok := b.store.Log(id); ok {
		return log.Incarnation()
	}
	return s.Incarnation
}

// assume puts the replica into the role that the metadata gives it; p.mu held.
func (b *Broker) assume(p *part, r *replica.Replica, s *meta.Partition) {
	if p.assumed == s {
		return
	}
	p.assumed = s
	leader := s.Leader
	if leader == b.o.Node && !p.check.mayLead(s) {
		leader = 0
	}
	var trims []partition.EpochEnd
	for _, t := range s.Trims {
		trims = append(trims, partition.EpochEnd{Epoch: t.Epoch, End: t.Offset})
	}
	r.Apply(partition.Leadership{
		Leader: leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible, Trims: trims,
	})
}

// reassume is settle after the result of mayLead has changed.
func (b *Broker) reassume(p *part) {
	p.mu.Lock()
	p.assumed = nil
	if r := p.replica.Load(); r != nil && !p.gone {
		b.assume(p, r, p.state.Load())
	}
	p.mu.Unlock()
	b.settle(p)
}

// update stores new metadata of a partition and, if its replica is open, puts
// it into its new role. It does not wait for a replica that is being opened:
// whoever opens it settles it afterwards.
func (b *Broker) update(p *part, s *meta.Partition) {
	p.state.Store(s)
	b.settle(p)
}

// settle applies the latest metadata to an open replica. Whoever holds p.mu
// settles after it has released it, so a failed TryLock loses nothing.
func (b *Broker) settle(p *part) {
	for p.mu.TryLock() {
		s, r := p.state.Load(), p.replica.Load()
		if r != nil && !p.gone {
			b.assume(p, r, s)
		}
		p.mu.Unlock()
		if p.state.Load() == s {
			return
		}
	}
}

func logID(topic TopicID, p int32) plog.ID { return plog.ID{Topic: topic, Partition: p} }

// assigned tells whether this node is to keep a copy of a partition.
func (b *Broker) assigned(s *meta.Partition) bool { return slices.Contains(s.Replicas, b.o.Node) }

// inSync tells whether this node's copy counts as one that has everything.
func (b *Broker) inSync(s *meta.Partition) bool { return slices.Contains(s.ISR, b.o.Node) }

// holds tells whether it is one copy of several.
func (b *Broker) holds(s *meta.Partition) bool { return len(s.Replicas) > 1 && b.assigned(s) }

// adoptLogs gives every log on disk the configs of its topic, so that
// retention goes on without anybody using it, and removes the logs of topics
// that were deleted, and of replicas that were moved, while this node was away.
// The image has caught up: a topic that it does not know is gone.
func (b *Broker) adoptLogs(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(closeParallel)
	for _, id := range b.store.IDs() {
		e := b.dir.id(id.Topic)
		if e == nil || int(id.Partition) >= len(e.parts) {
			g.Go(func() error {
				b.o.Logger.Info("removing the log of a deleted topic", "topic_id", fmt.Sprintf("%x", id.Topic),
					"partition", id.Partition)
				return b.store.Delete(ctx, id)
			})
			continue
		}
		p := e.parts[id.Partition]
		state := p.state.Load()
		if !b.assigned(state) {
			g.Go(func() error { return b.discard(e, p) })
			continue
		}
		_, err := b.store.Create(id, logConfig(&e.values), b.incarnation(id, state))
		if errors.Is(err, plog.ErrCorrupt) && b.holds(state) {
			b.Corrupt(id, err)
			continue
		}
		if err != nil {
			return errors.Join(fmt.Errorf("adopt log of %s/%d: %w", e.topic.Name, id.Partition, err), g.Wait())
		}
	}
	return g.Wait()
}

// resumeCleanup opens the single-replica partitions whose retention or compaction
// would otherwise wait for their first use: a log is cleaned only up to the watermark
// that its replica last reported. They are opened one at a time, behind requests.
func (b *Broker) resumeCleanup() {
	for _, id := range b.store.IDs() {
		e, p, err := b.local.part(id)
		log, ok := b.store.Log(id)
		if err != nil || !ok || log.HighWatermark() >= log.EndOffset() {
			continue
		}
		if s := p.state.Load(); s.Leader != b.o.Node || b.holds(s) {
			continue
		}
		r, err := b.replicaOf(e, p)
		if err == nil {
			err = r.SaveSnapshot(b.ctx)
		}
		if b.ctx.Err() != nil {
			return
		}
		if err != nil && b.dir.id(id.Topic) != nil {
			b.o.Logger.Warn("retention and compaction wait for the next use of a partition",
				"topic", e.topic.Name, "partition", p.number, "error", err)
		}
	}
}

// recoveryBytes is the replay above which a partition is opened at the start instead of
// on first use. A clean shutdown leaves less, and less takes a few milliseconds.
const recoveryBytes = 1 << 20

// recoverPartitions opens, in the background, the replicas whose first request would wait
// for a long replay.
func (b *Broker) recoverPartitions() {
	var opens []func() error
	for _, e := range b.dir.all() {
		for _, p := range e.parts {
			log, ok := b.store.Log(logID(e.topic.ID, p.number))
			if !ok || !b.assigned(p.state.Load()) || log.BytesAfterState() < recoveryBytes {
				continue
			}
			opens = append(opens, func() error {
				// One broken partition must not keep the node unready. Its requests try again.
				defer b.recovering.Add(-1)
				if _, err := b.replicaOf(e, p); err != nil && b.ctx.Err() == nil {
					b.o.Logger.Warn("partition recovery failed", "topic", e.topic.Name, "partition", p.number, "error", err)
				}
				return nil
			})
		}
	}
	b.recovering.Store(int64(len(opens)))
	b.wg.Go(func() {
		var g errgroup.Group
		g.SetLimit(rolesParallel)
		for _, open := range opens {
			g.Go(open)
		}
		_ = g.Wait() // errors are logged
	})
}

// Recovering is the number of partitions whose logs are still being replayed after the start.
func (b *Broker) Recovering() int { return int(b.recovering.Load()) }
