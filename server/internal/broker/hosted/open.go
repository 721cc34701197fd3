package hosted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// Open returns the partition's replica, and opens it on first use. That creates the log,
// which has no files until the first record, and loads the partition's state.
func (h *Replicas) Open(e *TopicEntry, p *PartitionEntry) (*replica.Replica, error) {
	if r := p.Replica(); r != nil {
		return r, nil
	}
	p.mu.Lock()
	r, err := h.openReplica(e, p)
	p.mu.Unlock()
	if err != nil {
		return nil, explainDamage(e, p, fmt.Errorf("open %s/%d: %w", e.Topic.Name, p.Number, err))
	}
	h.applyLatestState(p)
	return r, nil
}

// openReplica is called with p.mu held.
func (h *Replicas) openReplica(e *TopicEntry, p *PartitionEntry) (*replica.Replica, error) {
	if r := p.Replica(); r != nil {
		return r, nil
	}
	if p.closed {
		return nil, h.GoneError(e)
	}
	state := p.State()
	if !h.Assigned(state) {
		return nil, h.LeaderError(state.Leader)
	}
	if p.corrupt.Load() {
		return nil, fmt.Errorf("%w: the replica on this node is corrupt", domain.ErrNoLeader)
	}
	if p.removing.Load() || h.keeps(e.Topic.ID) { // a cluster restore brings topic ids back
		return nil, fmt.Errorf("%w: the replica on this node is being removed", domain.ErrNoLeader)
	}
	e = cmp.Or(p.configured, e)
	id := domain.LogID(e.Topic.ID, p.Number)
	log, err := h.store.Create(id, h.logConfigIn(e, state), h.incarnation(id, state))
	if err != nil {
		return nil, err
	}
	r, err := replica.OpenPlog(h.ctx, h.store, log, replica.Options{
		Topic: e.Topic.Name, ID: id, Node: h.o.Node,
		Now: h.o.Now, Logger: h.o.Logger, Config: h.partitionConfig(e, state), Builders: h.builders,
		Arrivals: &h.arrivals, After: afterFunc, ClusterTime: h.o.ClusterTime,
		OnProposal: func(*partition.Proposal) { h.isr.add(e, p) },
		Evictions:  func() partition.Evictions { return h.evictionsOf(p) },
		Mutation:   h.o.Mutation.Partition, Remote: h.remote, Budget: h.o.Idempotency, Keys: h.keys,
		Leased: h.nodes.Leased, OnDiscarded: func(records int64) { h.o.Metrics.Discarded.Add(float64(records)) },
		OnExpiring: func() error { return h.storeKeyUses(id.Topic, topicmeta.KeysExpire) },
		OnStreams:  func(ends bool) error { return h.noteStreams(id.Topic, ends) },
		Skippable:  func() []plog.Damage { return skippable(p, log) },

		Limits: h.o.Tuning.Partition, SnapshotBytes: h.o.Tuning.SnapshotBytes, SnapshotInterval: h.o.Tuning.SnapshotInterval,
	})
	if err != nil {
		return nil, err
	}
	h.applyRemote(id, p, r) // updatePartition loads the range before a new leader epoch
	h.applyState(p, r, state)
	h.remoteMu.Lock()
	remote, _ := p.Remote() // loadRemote does not wait for a replica that is being opened
	r.SetRemote(remote)
	p.replica.Store(r)
	h.remoteMu.Unlock()
	return r, nil
}

// skippable returns the damage that a replica need not replay. It has no copy, and is not known to be part of a transaction.
// Without a header, it may hide an open transaction. That does harm only if a copy appears later, as when a replica returns.
func skippable(p *PartitionEntry, log *plog.Log) []plog.Damage {
	if p.Repairing.Load() {
		return nil
	}
	list, _ := log.Damage()
	return slices.DeleteFunc(list, func(d plog.Damage) bool {
		if d.Header == nil {
			return len(p.State().Replicas) > 1
		}
		return d.Header.Control() || d.Header.Transactional()
	})
}

func afterFunc(d time.Duration, fn func()) (stop func()) {
	timer := time.AfterFunc(d, fn)
	return func() { timer.Stop() }
}

// incarnation returns the incarnation with which to open a replica's log. An existing log
// keeps its own, because the one in the metadata is shared by all replicas.
func (h *Replicas) incarnation(id plog.ID, s *meta.Partition) uint32 {
	if log, ok := h.store.Log(id); ok {
		return log.Incarnation()
	}
	return s.Incarnation
}

// applyState gives the replica the role that the metadata assigns to it. p.mu must be held.
func (h *Replicas) applyState(p *PartitionEntry, r *replica.Replica, s *meta.Partition) {
	if p.applied == s {
		return
	}
	p.applied = s
	leader := s.Leader
	if leader == h.o.Node && !p.check.mayLead(s) {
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

// reapplyState is applyLatestState after the result of mayLead has changed.
func (h *Replicas) reapplyState(p *PartitionEntry) {
	p.mu.Lock()
	p.applied = nil
	if r := p.Replica(); r != nil && !p.closed {
		h.applyState(p, r, p.State())
	}
	p.mu.Unlock()
	h.applyLatestState(p)
}

// applyLatestState applies the latest metadata to an open replica, without waiting for one
// that is being opened. The holder of p.mu calls it after unlocking, so a failed TryLock loses
// no update.
func (h *Replicas) applyLatestState(p *PartitionEntry) {
	for p.mu.TryLock() {
		s, r := p.State(), p.Replica()
		if r != nil && !p.closed {
			h.applyState(p, r, s)
		}
		p.mu.Unlock()
		if p.State() == s {
			return
		}
	}
}

// Assigned reports whether this node is one of the partition's replicas.
func (h *Replicas) Assigned(s *meta.Partition) bool { return slices.Contains(s.Replicas, h.o.Node) }

// InSync reports whether this node is in the partition's ISR.
func (h *Replicas) InSync(s *meta.Partition) bool { return slices.Contains(s.ISR, h.o.Node) }

// replicatedHere reports whether the partition has several replicas and this node is one of them.
func (h *Replicas) replicatedHere(s *meta.Partition) bool {
	return len(s.Replicas) > 1 && h.Assigned(s)
}

// reconcileLogs runs at startup. It applies each topic's configs to its logs on disk, so that
// retention also works for unused partitions. It removes the logs of topics that were deleted,
// and of replicas that were moved, while this node was down. The image must have caught up,
// because a topic that it lacks counts as deleted.
func (h *Replicas) reconcileLogs(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(closeParallel)
	for _, id := range h.store.IDs() {
		e := h.cache.TopicByID(id.Topic)
		if e == nil && h.meta.Retired(id.Topic) {
			h.retired.Store(domain.TopicID(id.Topic), true)
			continue
		}
		if e == nil || int(id.Partition) >= len(e.Partitions) {
			g.Go(func() error {
				h.o.Logger.Info("removing the log of a deleted topic", "topic_id", fmt.Sprintf("%x", id.Topic),
					"partition", id.Partition)
				return h.deleteLog(ctx, id)
			})
			continue
		}
		p := e.Partitions[id.Partition]
		state := p.State()
		if !h.Assigned(state) {
			g.Go(func() error { return h.removeReplica(e, p) })
			continue
		}
		_, err := h.store.Create(id, h.logConfigIn(e, state), h.incarnation(id, state))
		if errors.Is(err, plog.ErrCorrupt) && h.replicatedHere(state) {
			h.Corrupt(id)
			continue
		}
		if err != nil {
			return errors.Join(fmt.Errorf("adopt log of %s/%d: %w", e.Topic.Name, id.Partition, err), g.Wait())
		}
	}
	return g.Wait()
}

// resumeCleanup opens the single-replica partitions whose retention or compaction would otherwise wait for their
// first use, because a log is cleaned only up to the high watermark that its replica last reported. They are opened
// one at a time, in the background.
func (h *Replicas) resumeCleanup() {
	for _, id := range h.store.IDs() {
		e, p, err := h.cache.PartitionByID(id)
		log, ok := h.store.Log(id)
		if err != nil || !ok || log.HighWatermark() >= log.EndOffset() {
			continue
		}
		if s := p.State(); s.Leader != h.o.Node || h.replicatedHere(s) {
			continue
		}
		r, err := h.Open(e, p)
		if err == nil {
			err = r.SaveSnapshot(h.ctx)
		}
		if h.ctx.Err() != nil {
			return
		}
		if err != nil && h.cache.TopicByID(id.Topic) != nil {
			h.o.Logger.Warn("retention and compaction wait for the next use of a partition",
				"topic", e.Topic.Name, "partition", p.Number, "error", err)
		}
	}
}

// recoveryBytes is the amount of log to replay above which a partition is opened at startup instead of on first use.
// A clean shutdown leaves less, which takes a few milliseconds to replay.
const recoveryBytes = 1 << 20

// recoverPartitions opens, in the background, the replicas whose first request would wait for a long replay.
func (h *Replicas) recoverPartitions() {
	due := newPartitionQueue()
	for _, e := range h.cache.All() {
		for _, p := range e.Partitions {
			log, ok := h.store.Log(domain.LogID(e.Topic.ID, p.Number))
			if ok && h.Assigned(p.State()) && log.BytesAfterState() >= recoveryBytes {
				h.recovering.Add(1)
				due.add(e, p)
			}
		}
	}
	h.wg.Go(func() {
		due.process(func(e *TopicEntry, p *PartitionEntry) {
			// One broken partition must not keep the node unready. Its requests try again.
			defer h.recovering.Add(-1)
			if _, err := h.Open(e, p); err != nil && h.ctx.Err() == nil {
				h.o.Logger.Warn("partition recovery failed", "topic", e.Topic.Name, "partition", p.Number, "error", err)
			}
		})
	})
}

// Recovering is the number of partitions whose logs are still being replayed after the start.
func (h *Replicas) Recovering() int { return int(h.recovering.Load()) }

// MaxBatchBytes is the size of the largest batch that this node can store.
func (h *Replicas) MaxBatchBytes() int { return h.store.MaxBatchBytes() }

// InSyncFollower returns this node's replica if it is open and an in-sync follower, or else nil.
func (h *Replicas) InSyncFollower(part *PartitionEntry) *replica.Replica {
	if s := part.State(); s.Leader == h.o.Node || s.Leader == 0 || !h.InSync(s) || part.corrupt.Load() {
		return nil
	}
	return part.Replica()
}

// CheckDiskSpace rejects operations that grow the metadata while the disk is full. Deleting a
// topic and altering configs can free space, so they do not call it.
func (h *Replicas) CheckDiskSpace() error {
	if h.store.DiskFull() {
		return domain.ErrDiskFull
	}
	return nil
}

// CheckDiskHeadroom stops bulk copies at twice the reserve, so that they do not cause clients' writes to be rejected.
func (h *Replicas) CheckDiskHeadroom() error {
	if free, reserve := h.store.Free(); free < 2*reserve {
		return fmt.Errorf("%w: %d MiB are free, and a restore leaves %d MiB for other writes; add space", domain.ErrDiskFull, free>>20, reserve>>19)
	}
	return h.CheckDiskSpace()
}

// Trimmed applies the leader's trim to this node's replica.
func (h *Replicas) Trimmed(ctx context.Context, id plog.ID, start int64) error {
	e, p, err := h.cache.PartitionByID(id)
	if err != nil {
		return err
	}
	rep, err := h.Open(e, p)
	if err != nil {
		return err
	}
	return rep.Trimmed(ctx, start)
}
