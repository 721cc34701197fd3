package clusteradmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Node describes one node of the cluster, or returns ErrUnknownNode.
func (a *Admin) Node(id domain.NodeID) (domain.NodeInfo, error) {
	for _, n := range a.Cluster().Nodes {
		if n.ID == id {
			return n, nil
		}
	}
	return domain.NodeInfo{}, fmt.Errorf("%w: %d", domain.ErrUnknownNode, id)
}

// DrainNode moves partition leadership away from a node, which gets none until EndDrain. With
// replicas set, it also reassigns the node's replicas to other live nodes, and each node sends
// at most throttle bytes per second for that (0: no limit). It returns once everything has
// started; NodeInfo shows what remains. A retry resumes after a failure. The node keeps
// leading a partition until that has another in-sync replica.
//
// It returns ErrUnknownNode, or ErrNotEnoughBrokers if no node can take one of the replicas.
// Nothing has changed then. Without replicas, it also waits for the evicted nodes that must replace
// the node in an ISR, and returns partition.ErrNotEnoughReplicas after rejoinTimeout.
func (a *Admin) DrainNode(ctx context.Context, id domain.NodeID, replicas bool, throttle int64) (domain.NodeInfo, error) {
	op := fmt.Sprintf("drain node %d", id)
	a.nodes.AwaitRegistered(ctx, []domain.NodeID{id})
	if _, err := a.Node(id); err != nil {
		return domain.NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if replicas {
		if _, err := a.planDrain(id); err != nil {
			return domain.NodeInfo{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	if err := a.clearDiskFull(ctx, id); err != nil {
		return domain.NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if _, err := a.ProposeInChunks(ctx, &meta.DrainBroker{ID: id, Draining: true}); err != nil {
		return domain.NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if replicas {
		if err := a.moveReplicas(ctx, id, throttle); err != nil {
			return domain.NodeInfo{}, fmt.Errorf("%s: %w", op, err)
		}
		return a.Node(id)
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	if err := a.awaitRejoin(ctx, id, a.evictedExcept(id)); err != nil {
		return domain.NodeInfo{}, fmt.Errorf("%s: %w; repeat the request before you stop it", op, err)
	}
	return a.Node(id)
}

// clearDiskFull turns a drain that the controller started for a full disk into an operator's
// drain, which does not stop when space is freed.
func (a *Admin) clearDiskFull(ctx context.Context, id domain.NodeID) error {
	noted := false
	a.meta.View(func(img *meta.Image) { noted, _ = img.Full(&meta.Broker{ID: id}) })
	if !noted {
		return nil
	}
	_, err := a.meta.Propose(ctx, meta.ForgetFull(id))
	return err
}

// EndDrain lets a node lead again. Reassignments that the drain started continue. A node with
// a full disk is drained again as long as others have space.
func (a *Admin) EndDrain(ctx context.Context, id domain.NodeID) (domain.NodeInfo, error) {
	if _, err := a.ProposeInChunks(ctx, &meta.DrainBroker{ID: id}); err != nil {
		return domain.NodeInfo{}, fmt.Errorf("stop draining node %d: %w", id, err)
	}
	return a.Node(id)
}

// planDrain decides where a node's replicas go.
func (a *Admin) planDrain(id domain.NodeID) (moves []meta.Move, err error) {
	a.meta.View(func(img *meta.Image) { moves, err = meta.Drain(img, id) })
	return moves, metalog.Translate(err)
}

// moveReplicas starts to move all replicas off a node.
func (a *Admin) moveReplicas(ctx context.Context, id domain.NodeID, throttle int64) error {
	moves, err := a.planDrain(id) // again, because the metadata may have changed since the drain started
	if err != nil {
		return err
	}
	return a.proposeMoves(ctx, moves, throttle, "drained_node", id)
}

// proposeMoves proposes reassignments and waits until they are visible on this node. It skips topics that are
// deleted meanwhile. subject has the attributes of a warning in the log.
func (a *Admin) proposeMoves(ctx context.Context, moves []meta.Move, throttle int64, subject ...any) error {
	targets := make([][]domain.NodeID, len(moves))
	for i, m := range moves {
		targets[i] = m.Target
	}
	a.nodes.WarnUnderSpread(targets, subject...)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(reassignParallel)
	for _, m := range moves {
		g.Go(func() error {
			op := fmt.Sprintf("reassign %s/%d to %v", m.Topic, m.Partition, m.Target)
			cmd := &meta.ReassignPartition{
				TopicID: m.TopicID, Partition: m.Partition, Target: m.Target, Throttle: throttle,
			}
			if err := a.meta.ProposeAndAwait(ctx, op, cmd); err != nil && !errors.Is(err, domain.ErrUnknownTopic) {
				return err
			}
			return nil
		})
	}
	return g.Wait()
}

// RemoveNode unregisters a node and removes it from the metadata group. The node must be
// stopped and hold no replica, so drain it with its replicas first. It returns ErrUnknownNode
// or ErrNodeState. A retry completes a removal that failed halfway.
func (a *Admin) RemoveNode(ctx context.Context, id domain.NodeID) error {
	op := fmt.Sprintf("remove node %d", id)
	_, err := a.Node(id)
	switch group := a.meta.Status(); {
	case err == nil:
		_, err := a.ProposeInChunks(ctx, &meta.RemoveBroker{ID: id})
		if errors.Is(err, meta.ErrConflict) { // it is alive, or has replicas
			err = fmt.Errorf("%w: %w", domain.ErrNodeState, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	case !slices.Contains(group.Voters, id) && !slices.Contains(group.Learners, id):
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := a.forgetNodeConfigs(ctx, id); err != nil {
		return err
	}
	if err := a.forgetRack(ctx, id); err != nil {
		return err
	}
	if err := a.meta.RemoveNode(ctx, id); err != nil {
		if errors.Is(err, raft.ErrLastVoter) {
			err = fmt.Errorf("%w: %w", domain.ErrNodeState, err)
		}
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// MoveController makes a node the controller, and returns once this node sees the change. It
// returns ErrUnknownNode, or ErrNodeState if the node is down or not a voter.
func (a *Admin) MoveController(ctx context.Context, id domain.NodeID) error {
	op := fmt.Sprintf("make node %d the controller", id)
	a.nodes.AwaitRegistered(ctx, []domain.NodeID{id})
	n, err := a.Node(id)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", op, err)
	case !n.Voter:
		return fmt.Errorf("%s: %w: the node is not a voter in the metadata quorum", op, domain.ErrNodeState)
	case !n.Alive:
		return fmt.Errorf("%s: %w: the node is down", op, domain.ErrNodeState)
	}
	if err := a.meta.TransferController(ctx, id); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// reassignParallel is how many reassignments are proposed concurrently.
const reassignParallel = 16

// AlterNodeConfigs changes the configs of a node, or of AllNodes, at run time. A nil value
// resets a config, whether or not it is set. A new default for a topic config applies
// immediately to all topics that do not set it. With validateOnly, nothing is changed. It
// returns ErrUnknownNode or ErrInvalidConfig.
func (a *Admin) AlterNodeConfigs(ctx context.Context, id domain.NodeID, changes map[string]*string, validateOnly bool) error {
	op := "alter configs of all nodes"
	if id != nodes.AllNodes {
		op = fmt.Sprintf("alter configs of node %d", id)
		a.nodes.AwaitRegistered(ctx, []domain.NodeID{id})
		if _, err := a.Node(id); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	stored := make(map[string]*string, len(changes))
	for name, value := range changes {
		if value != nil {
			if err := a.checkNodeConfig(ctx, name, *value); err != nil {
				return fmt.Errorf("%s: %w", op, err)
			}
		}
		if !nodes.OfOneNode(name, "") { // no config has a slash in its name, so there is nothing to reset
			stored[nodes.NodePrefix(id)+name] = value
		}
	}
	if validateOnly || len(stored) == 0 {
		return nil
	}
	return a.meta.ProposeAndAwait(ctx, op, metalog.AlterConfig(domain.TopicID{}, stored))
}

func (a *Admin) checkNodeConfig(ctx context.Context, name, value string) error {
	if err := topicconfig.CheckNode(name, value); err != nil {
		return err
	}
	config := topicconfig.Default(name)
	needed := max(format.NodeDefaults, format.Feature(topicconfig.Since(config)))
	if format.IsCapped(config, value, 0) {
		needed = format.CappedConfigs
	}
	if config != "" && !a.meta.AgreedOn(needed) {
		return fmt.Errorf("%w: %s: nodes of an older release would ignore this config; %s", domain.ErrInvalidConfig, name, a.meta.ExplainUpgrade(ctx))
	}
	return nil
}

// forgetNodeConfigs removes the configs of a node that has left the cluster.
func (a *Admin) forgetNodeConfigs(ctx context.Context, id domain.NodeID) error {
	stored := map[string]*string{}
	for name := range a.nodes.NodeConfigs(id) {
		stored[nodes.NodePrefix(id)+name] = nil
	}
	if len(stored) == 0 {
		return nil
	}
	return a.meta.ProposeAndAwait(ctx, fmt.Sprintf("forget configs of node %d", id), metalog.AlterConfig(domain.TopicID{}, stored))
}

// forgetRack deletes the rack of a removed node.
func (a *Admin) forgetRack(ctx context.Context, id domain.NodeID) error {
	stored := false
	a.meta.View(func(img *meta.Image) { _, stored = img.Rack(id) })
	if !stored {
		return nil
	}
	return a.meta.ProposeAndAwait(ctx, fmt.Sprintf("forget the rack of node %d", id), meta.ForgetRack(id))
}
