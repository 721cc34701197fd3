package server

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/confirm"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// confirmLeadership returns nil if this node was the partition's leader at the time of the
// call. It queries every node that could have been elected instead. A leader that is cut off
// does not know that it has been replaced, and would report a stale log state.
func (b *Broker) confirmLeadership(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica) error {
	epoch, nodes, err := rep.Electable()
	if err != nil {
		return err
	}
	return b.confirmEpoch(ctx, e, rep, epoch, nodes)
}

// confirmEpoch returns nil if none of the nodes knows a later leader epoch.
func (b *Broker) confirmEpoch(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, epoch int32, nodes []NodeID) error {
	if b.o.Mutation.Unconfirmed {
		return nil
	}
	if p := rep.ID().Partition; len(e.Partitions[p].State().Eligible) > 0 {
		return b.confirmByMetadata(ctx, e, p, epoch)
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range nodes {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, confirm.Timeout)
			defer cancel()
			if err := b.nodes.Peers.Leader(id).Confirm(ctx, rep.ID(), epoch); err != nil {
				return fmt.Errorf("%w: node %d did not confirm this node's leadership: %w",
					partition.ErrOffsetNotAvailable, id, b.replicas.RemoteError(e, rep.ID().Partition, err))
			}
			return nil
		})
	}
	return g.Wait()
}

// confirmByMetadata returns nil if the partition still had the leader epoch at the time of the
// call. It replaces the requests to the replicas when some are eligible
// (meta.Partition.Eligible), because those can be elected but are usually offline.
func (b *Broker) confirmByMetadata(ctx context.Context, e *hosted.TopicEntry, p, epoch int32) error {
	ctx, cancel := context.WithTimeout(ctx, confirm.Timeout)
	defer cancel()
	res, err := b.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Barrier, Key: spaces.Barrier, Delete: true})
	if err == nil {
		err = b.meta.Await(ctx, res.Index)
	}
	if err != nil {
		return fmt.Errorf("%w: no controller confirmed this node's leadership: %v", partition.ErrOffsetNotAvailable, err)
	}
	current := false
	b.meta.View(func(img *meta.Image) {
		t, ok := img.TopicByID(e.Topic.ID)
		current = ok && t.Partitions[p].LeaderEpoch == epoch
	})
	if !current {
		return fmt.Errorf("%w: another leader was elected", partition.ErrOffsetNotAvailable)
	}
	return nil
}

// Confirmed is Offsets from a leader that first confirms its leadership: every node that could
// have been elected instead must know no later epoch. Every record that was acknowledged
// before the call is therefore below the returned high watermark. If the leader cannot
// confirm, the call waits up to FailoverTime for the next one.
//
// The whole ISR is queried, not just min.insync.replicas of it. A new leader comes from the
// ISR, but may acknowledge writes together with replicas that join later. An append waits for
// the same nodes.
func (b *Broker) Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	return callLeaderWithRetry(ctx, b, topic, p, "confirm the leader of", &forward.Confirmed, struct{}{})
}

// Confirmed implements forward.Local.
func (l *Local) Confirmed(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	b := l.b
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return partition.Offsets{}, err
	}
	rep, err := b.replicas.Open(e, p)
	if err != nil {
		return partition.Offsets{}, err
	}
	err = p.Rounds.Join(ctx, func() error {
		ctx, cancel := context.WithTimeout(b.ctx, confirm.Timeout)
		defer cancel()
		return b.confirmLeadership(ctx, e, rep)
	})
	if err != nil {
		return partition.Offsets{}, b.wrapError("confirm the leader of", e, p.Number, err)
	}
	return b.offsets(e, p)
}
