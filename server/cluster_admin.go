package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// reassignParallel is how many reassignments are proposed at once.
const reassignParallel = 16

// Members changes who belongs to the metadata group; *raft.Node does. Both work
// from any node, and both may be repeated.
type Members interface {
	// RemoveNode takes a node out of the group.
	RemoveNode(ctx context.Context, node NodeID) error
	// TransferController makes a voter the controller and waits until it is.
	TransferController(ctx context.Context, node NodeID) error
}

// Node describes one member of the cluster. ErrUnknownNode.
func (b *Broker) Node(id NodeID) (NodeInfo, error) {
	for _, n := range b.Cluster().Nodes {
		if n.ID == id {
			return n, nil
		}
	}
	return NodeInfo{}, fmt.Errorf("%w: %d", ErrUnknownNode, id)
}

// DrainNode moves the leadership of partitions away from a node, which gets
// none until the draining ends; with replicas, its replicas are reassigned to
// other live nodes too, each node sending at most throttle bytes per second for
// that, 0: as fast as it goes. It returns when everything is under way: NodeInfo
// shows what is left. Repeating it goes on where a failure stopped it. A
// partition without another in-sync replica stays led until there is one.
//
// ErrUnknownNode; ErrNotEnoughBrokers, with nothing changed, when a replica has
// no place to go.
func (b *Broker) DrainNode(ctx context.Context, id NodeID, replicas bool, throttle int64) (NodeInfo, error) {
	op := fmt.Sprintf("drain node %d", id)
	b.awaitNamed(ctx, []NodeID{id})
	if _, err := b.Node(id); err != nil {
		return NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if replicas {
		if _, err := b.planDrain(id); err != nil {
			return NodeInfo{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	if err := b.forgetFull(ctx, id); err != nil {
		return NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if _, err := b.sweep(ctx, &meta.DrainBroker{ID: id, Draining: true}); err != nil {
		return NodeInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	if replicas {
		if err := b.moveReplicas(ctx, id, throttle); err != nil {
			return NodeInfo{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	return b.Node(id)
}

// forgetFull takes a draining for the operator's that the controller began for
// a full disk: it does not end by itself when there is space.
func (b *Broker) forgetFull(ctx context.Context, id NodeID) error {
	noted := false
	b.meta.View(func(img *meta.Image) { noted, _ = img.Full(&meta.Broker{ID: id}) })
	if !noted {
		return nil
	}
	_, err := b.propose(ctx, meta.ForgetFull(id))
	return err
}

// EndDrain lets a node lead again. Reassignments that the draining began go on.
// One whose disk is full is drained again while others have space.
func (b *Broker) EndDrain(ctx context.Context, id NodeID) (NodeInfo, error) {
	if _, err := b.sweep(ctx, &meta.DrainBroker{ID: id}); err != nil {
		return NodeInfo{}, fmt.Errorf("stop draining node %d: %w", id, err)
	}
	return b.Node(id)
}

// planDrain decides where a node's replicas go.
func (b *Broker) planDrain(id NodeID) (moves []meta.Move, err error) {
	b.meta.View(func(img *meta.Image) { moves, err = meta.Drain(img, id) })
	return moves, metadataError(err)
}

// moveReplicas proposes the reassignments and waits until they show here.
// Topics that are deleted meanwhile have nothing left to move.
func (b *Broker) moveReplicas(ctx context.Context, id NodeID, throttle int64) error {
	moves, err := b.planDrain(id) // anew: what changed since the draining began counts
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(reassignParallel)
	for _, m := range moves {
		g.Go(func() error {
			op := fmt.Sprintf("reassign %s/%d to %v", m.Topic, m.Partition, m.Target)
			cmd := &meta.ReassignPartition{
				TopicID: m.TopicID, Partition: m.Partition, Target: m.Target, Throttle: throttle,
			}
			if err := b.change(ctx, op, cmd); err != nil && !errors.Is(err, ErrUnknownTopic) {
				return err
			}
			return nil
		})
	}
	return g.Wait()
}

// RemoveNode forgets a node: as a broker and as a member of the metadata group.
// It must be stopped and hold no replica: drain it with its replicas, stop it,
// remove it. ErrUnknownNode, ErrNodeState. Repeating it finishes a removal that
// failed half-way.
func (b *Broker) RemoveNode(ctx context.Context, id NodeID) error {
	op := fmt.Sprintf("remove node %d", id)
	_, err := b.Node(id)
	switch {
	case err == nil:
		_, err := b.sweep(ctx, &meta.RemoveBroker{ID: id})
		if errors.Is(err, meta.ErrConflict) { // it lives, or has replicas
			err = fmt.Errorf("%w: %w", ErrNodeState, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	case !b.member(id):
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := b.forgetNodeConfigs(ctx, id); err != nil {
		return err
	}
	if err := b.meta.RemoveNode(ctx, id); err != nil {
		if errors.Is(err, raft.ErrLastVoter) {
			err = fmt.Errorf("%w: %w", ErrNodeState, err)
		}
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// member tells whether a node belongs to the metadata group.
func (b *Broker) member(id NodeID) bool {
	s := b.meta.Status()
	return slices.Contains(s.Voters, id) || slices.Contains(s.Learners, id)
}

// MoveController makes a node the controller and returns when it is, as this
// node sees it. ErrUnknownNode; ErrNodeState if it is no voter or not alive.
func (b *Broker) MoveController(ctx context.Context, id NodeID) error {
	op := fmt.Sprintf("make node %d the controller", id)
	b.awaitNamed(ctx, []NodeID{id})
	n, err := b.Node(id)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", op, err)
	case !n.Voter:
		return fmt.Errorf("%s: %w: the node is not a voter in the metadata quorum", op, ErrNodeState)
	case !n.Alive:
		return fmt.Errorf("%s: %w: the node is down", op, ErrNodeState)
	}
	if err := b.meta.TransferController(ctx, id); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// Reassign leads a partition to other replicas, the preferred leader first: the
// new ones are added at once, the old ones leave when the new ones are in sync.
// It returns when that has begun and shows here. ErrUnknownNode, ErrNodeState
// for a node that is not alive and holds no replica, ErrInvalidReplication.
func (b *Broker) Reassign(ctx context.Context, topic string, p int32, replicas []NodeID) (PartitionInfo, error) {
	return b.ReassignThrottled(ctx, topic, p, replicas, 0)
}

// ReassignThrottled is Reassign with a bound on the bytes per second that a
// node sends to new replicas until they are in sync; 0: none. All partitions
// that are being moved share it. Repeating it changes the bound.
func (b *Broker) ReassignThrottled(
	ctx context.Context, topic string, p int32, replicas []NodeID, throttle int64,
) (PartitionInfo, error) {
	op := fmt.Sprintf("reassign %s/%d", topic, p)
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	b.awaitNamed(ctx, replicas)
	if err := b.checkTarget(e, part, replicas); err != nil {
		return PartitionInfo{}, fmt.Errorf("%s: %w", op, err)
	}
	cmd := &meta.ReassignPartition{TopicID: e.topic.ID, Partition: p, Target: replicas, Throttle: throttle}
	b.Yield(ctx, cmd)
	if err := b.change(ctx, op, cmd); err != nil {
		return PartitionInfo{}, err
	}
	return b.Partition(ctx, topic, p)
}

// CancelReassign takes back a reassignment that has not come to its end: the
// partition has its former replicas again, live or not. What was added leaves,
// unless it is in sync and a former replica is not. No error if none is under
// way.
func (b *Broker) CancelReassign(ctx context.Context, topic string, p int32) (PartitionInfo, error) {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	if len(part.state.Load().Target) > 0 {
		op := fmt.Sprintf("cancel reassignment of %s/%d", topic, p)
		cmd := &meta.ReassignPartition{TopicID: e.topic.ID, Partition: p}
		b.Yield(ctx, cmd)
		err := b.change(ctx, op, cmd)
		if err != nil && !errors.Is(err, meta.ErrConflict) { // it came to its end just now
			return PartitionInfo{}, err
		}
	}
	return b.Partition(ctx, topic, p)
}

// checkTarget judges the replicas that a partition shall get.
func (b *Broker) checkTarget(e *entry, p *part, replicas []NodeID) error {
	if len(replicas) == 0 || len(replicas) > meta.MaxReplicas {
		return fmt.Errorf("%w: %d replicas: expected 1 to %d", ErrInvalidReplication, len(replicas), meta.MaxReplicas)
	}
	for i, id := range replicas {
		n, err := b.Node(id)
		switch {
		case err != nil:
			return err
		case slices.Contains(replicas[:i], id):
			return fmt.Errorf("%w: node %d is listed twice", ErrInvalidReplication, id)
		case !n.Alive && !slices.Contains(p.state.Load().Replicas, id):
			return fmt.Errorf("%w: node %d is down and cannot replicate the partition", ErrNodeState, id)
		}
	}
	if _, err := topicconfig.Change(e.topic.Configs, nil, int32(len(replicas))); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidReplication, err)
	}
	return nil
}

// movingTime bounds the question for what is left: nodes that don't answer in
// time are as good as none.
const movingTime = 2 * time.Second

var _ forward.Mover = (*Local)(nil)

// Moving implements forward.Mover. Bytes are estimated from offsets and the
// log's size; of several new replicas each counts.
func (l *Local) Moving(_ context.Context, leaving int32) (bytes int64) {
	for _, e := range l.b.dir.all() {
		for _, n := range e.led {
			p := e.parts[n]
			s := p.state.Load()
			r := p.replica.Load()
			log, ok := l.b.store.Log(logID(e.topic.ID, n))
			if r == nil || !ok || len(s.Target) == 0 || !leaves(s, leaving) {
				continue
			}
			for _, id := range s.Target {
				if missing, total := r.Missing(id); total > 0 && !slices.Contains(s.ISR, id) {
					bytes += int64(float64(log.Size()) * float64(missing) / float64(total))
				}
			}
		}
	}
	return bytes
}

// leaves tells whether a node holds a replica that goes when the partition has
// moved.
func leaves(s *meta.Partition, id NodeID) bool {
	return slices.Contains(s.Replicas, id) && !slices.Contains(s.Assigned(), id)
}

// Moving is about how many bytes are still to be copied before a node gives up
// the replicas that leave it. Every leader is asked; an error tells that one
// did not answer.
func (b *Broker) Moving(ctx context.Context, leaving NodeID) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, movingTime)
	defer cancel()
	var total atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for _, leader := range b.leadersOf(leaving) {
		g.Go(func() error {
			if leader == b.o.Node {
				total.Add(b.Local().Moving(ctx, leaving))
				return nil
			}
			if b.peers == nil {
				return errors.ErrUnsupported
			}
			n, err := b.peers.Leader(leader).Moving(ctx, leaving)
			total.Add(n)
			return err
		})
	}
	err := g.Wait()
	return total.Load(), err
}

// leadersOf are the nodes that lead what leaves a node.
func (b *Broker) leadersOf(leaving NodeID) (leaders []NodeID) {
	b.meta.View(func(img *meta.Image) {
		if img.Tally(leaving).Leaving == 0 {
			return
		}
		topics, _ := img.Topics("", "", 0)
		for _, t := range topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				if p.Leader != 0 && leaves(p, leaving) && !slices.Contains(leaders, p.Leader) {
					leaders = append(leaders, p.Leader)
				}
			}
		}
	})
	return leaders
}
