package clusteradmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// ReassignThrottled starts to move a partition to other replicas; see server.Broker.Reassign. throttle limits the
// bytes per second that a node sends to new replicas until they are in sync (0: no limit). All partitions that are
// being moved share the limit. Calling it again changes the limit.
func (a *Admin) ReassignThrottled(
	ctx context.Context, topic string, p int32, replicas []domain.NodeID, throttle int64,
) (domain.PartitionInfo, error) {
	op := fmt.Sprintf("reassign %s/%d", topic, p)
	e, part, err := a.cache.Partition(topic, p)
	if err != nil {
		return domain.PartitionInfo{}, err
	}
	a.nodes.AwaitRegistered(ctx, replicas)
	if err := a.checkTarget(e, part, replicas); err != nil {
		return domain.PartitionInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	cmd := &meta.ReassignPartition{TopicID: e.Topic.ID, Partition: p, Target: replicas, Throttle: throttle}
	if err := a.proposeHandover(ctx, op, cmd); err != nil {
		return domain.PartitionInfo{}, err
	}
	return a.replicas.Partition(ctx, topic, p)
}

// CancelReassign reverts a reassignment that is in progress, and does nothing if there is
// none. The partition gets its former replicas back, whether or not they are alive. An added
// replica is removed, unless it is in sync and a former replica is not.
func (a *Admin) CancelReassign(ctx context.Context, topic string, p int32) (domain.PartitionInfo, error) {
	e, part, err := a.cache.Partition(topic, p)
	if err != nil {
		return domain.PartitionInfo{}, err
	}
	if len(part.State().Target) > 0 {
		op := fmt.Sprintf("cancel reassignment of %s/%d", topic, p)
		cmd := &meta.ReassignPartition{TopicID: e.Topic.ID, Partition: p}
		err := a.proposeHandover(ctx, op, cmd)
		if err != nil && !errors.Is(err, meta.ErrConflict) { // a conflict: it has just completed
			return domain.PartitionInfo{}, err
		}
	}
	return a.replicas.Partition(ctx, topic, p)
}

// checkTarget validates the target replicas of a reassignment.
func (a *Admin) checkTarget(e *hosted.TopicEntry, p *hosted.PartitionEntry, replicas []domain.NodeID) error {
	if len(replicas) == 0 || len(replicas) > meta.MaxReplicas {
		return fmt.Errorf("%w: %d replicas: expected 1 to %d", domain.ErrInvalidReplication, len(replicas), meta.MaxReplicas)
	}
	for i, id := range replicas {
		n, err := a.Node(id)
		switch {
		case err != nil:
			return err
		case slices.Contains(replicas[:i], id):
			return fmt.Errorf("%w: node %d is listed twice", domain.ErrInvalidReplication, id)
		case !n.Alive && !slices.Contains(p.State().Replicas, id):
			return fmt.Errorf("%w: node %d is down and cannot replicate the partition", domain.ErrNodeState, id)
		}
	}
	if _, set := e.Topic.Configs["min.insync.replicas"]; set && len(replicas) < a.replicas.MinISR(e, p.State()) {
		return fmt.Errorf("%w: %w: min.insync.replicas=%d exceeds the replication factor %d",
			domain.ErrInvalidReplication, topicconfig.ErrInvalid, e.Values.MinInsyncReplicas, len(replicas))
	}
	return nil
}

// movingTimeout limits Moving's requests to the leaders.
const movingTimeout = 2 * time.Second

// Moving estimates how many bytes must still be replicated before a node can drop the replicas
// that are being moved off it. It queries their leaders, and fails if one does not respond.
func (a *Admin) Moving(ctx context.Context, leaving domain.NodeID) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, movingTimeout)
	defer cancel()
	var total atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for _, leader := range a.leadersMovingFrom(leaving) {
		g.Go(func() error {
			if leader == a.o.Node {
				total.Add(a.replicas.MovingBytes(leaving))
				return nil
			}
			if a.nodes.Peers == nil {
				return errors.ErrUnsupported
			}
			n, err := a.nodes.Peers.Leader(leader).Moving(ctx, leaving)
			total.Add(n)
			return err
		})
	}
	err := g.Wait()
	return total.Load(), err
}

// leadersMovingFrom lists the leaders of the partitions that are being moved off a node.
func (a *Admin) leadersMovingFrom(leaving domain.NodeID) (leaders []domain.NodeID) {
	a.meta.View(func(img *meta.Image) {
		if img.Tally(leaving).Leaving == 0 {
			return
		}
		topics, _ := img.Topics("", "", 0)
		for _, t := range topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				if p.Leader != 0 && hosted.LosesReplica(p, leaving) && !slices.Contains(leaders, p.Leader) {
					leaders = append(leaders, p.Leader)
				}
			}
		}
	})
	return leaders
}
