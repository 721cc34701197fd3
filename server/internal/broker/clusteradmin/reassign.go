package clusteradmin

import (
	"cmp"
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
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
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
	// The controller would add a removed replica again, and copy the whole partition to it.
	if e.Topic.AutomaticReplication && len(replicas) < len(part.State().Assigned()) && len(replicas) < a.automaticFactor(&e.Topic) {
		if !a.meta.AwaitAllowed(ctx, format.FixedReplication) {
			a.o.Logger.Warn("a reassignment to fewer replicas will be undone, because some nodes are not upgraded", "topic", topic, "partition", p)
		} else if err := a.meta.ProposeAndAwait(ctx, op, &meta.FixReplication{ID: e.Topic.ID}); err != nil {
			return domain.PartitionInfo{}, err
		}
	}
	cmd := &meta.ReassignPartition{TopicID: e.Topic.ID, Partition: p, Target: replicas, Throttle: throttle}
	if err := a.proposeHandover(ctx, op, cmd); err != nil {
		return domain.PartitionInfo{}, err
	}
	return a.replicas.Partition(ctx, topic, p)
}

// automaticFactor is the replication factor to which the controller raises a topic if there are enough nodes.
func (a *Admin) automaticFactor(t *domain.Topic) int {
	const standard = 3
	if t.Internal {
		return max(int(a.o.Replication), standard)
	}
	return cmp.Or(int(a.o.Replication), standard)
}

// SetReplicationFactor starts the reassignments that give each partition of a topic that many replicas, and makes
// the factor explicit. A retry completes a call that has failed halfway. With validateOnly, nothing is changed.
func (a *Admin) SetReplicationFactor(ctx context.Context, topic string, factor int, throttle int64, validateOnly bool) error {
	e, err := a.cache.Topic(topic)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("change the replication factor of %q", topic)
	if err := a.checkFactor(e, factor, e.Partitions...); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if nodes := max(len(a.meta.MemberIDs()), len(a.meta.Registered())); factor > nodes {
		return fmt.Errorf("%s: %w: %d replicas, but the cluster has %d node(s)", op, domain.ErrInvalidReplication, factor, nodes)
	}
	if e.Topic.AutomaticReplication && !a.meta.AwaitAllowed(ctx, format.FixedReplication) {
		return fmt.Errorf("%s: %w: %s", op, domain.ErrInvalidReplication, a.meta.ExplainUpgrade(ctx))
	}
	moves, err := a.planResize(&e.Topic, factor)
	if err == nil && !validateOnly && e.Topic.AutomaticReplication {
		if err = a.meta.ProposeAndAwait(ctx, op, &meta.FixReplication{ID: e.Topic.ID}); err == nil {
			moves, err = a.planResize(&e.Topic, factor) // again, because the controller may have raised the factor until now
		}
	}
	if err != nil || validateOnly {
		return err
	}
	return a.proposeMoves(ctx, moves, throttle, "topic", topic)
}

func (a *Admin) planResize(topic *domain.Topic, factor int) (moves []meta.Move, err error) {
	a.meta.View(func(img *meta.Image) {
		if t, exists := img.TopicByID(topic.ID); exists {
			moves, err = meta.Resize(img, t, factor)
		} else {
			err = fmt.Errorf("%w: %q", domain.ErrUnknownTopic, topic.Name)
		}
	})
	return moves, metalog.Translate(err)
}

// checkFactor validates a number of replicas for partitions of a topic. It must not weaken a chosen min.insync.replicas.
func (a *Admin) checkFactor(e *hosted.TopicEntry, factor int, partitions ...*hosted.PartitionEntry) error {
	if factor < 1 || factor > meta.MaxReplicas {
		return fmt.Errorf("%w: %d replicas: expected 1 to %d", domain.ErrInvalidReplication, factor, meta.MaxReplicas)
	}
	weakens := func(p *hosted.PartitionEntry) bool { return factor < a.replicas.MinISR(e, p.State()) }
	if _, chosen := e.Topic.Configs["min.insync.replicas"]; chosen && slices.ContainsFunc(partitions, weakens) {
		return fmt.Errorf("%w: %w: min.insync.replicas=%d exceeds the replication factor %d",
			domain.ErrInvalidReplication, topicconfig.ErrInvalid, e.Values.MinInsyncReplicas, factor)
	}
	return nil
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
	return a.checkFactor(e, len(replicas), p)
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
