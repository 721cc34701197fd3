package topicadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// catchUpTimeout limits catchUp, which delays the error of a request on an isolated node.
const catchUpTimeout = time.Second

// catchUp waits until this node has applied all committed metadata. Another node can be ready before this one
// sees its registration, and would then get no replicas.
func (a *Admin) catchUp(ctx context.Context) {
	if !a.meta.HasController() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_ = a.meta.AwaitCommitted(ctx) // an assignment from older metadata is uneven, but valid
}

// AssignWhenRegistered assigns a new topic's replicas. If there are too few nodes because some
// have not registered yet, it waits up to RegistrationTimeout.
func (a *Admin) AssignWhenRegistered(ctx context.Context, spec domain.TopicSpec) ([][]domain.NodeID, error) {
	a.catchUp(ctx)
	a.nodes.AwaitRegistered(ctx, spec.Assignment...)
	if len(spec.Assignment) == 0 {
		a.nodes.AwaitRacks(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, nodes.RegistrationTimeout)
	defer cancel()
	for {
		starting := len(a.meta.MemberIDs()) > len(a.meta.Registered()) // read before assign counts the nodes
		assignment, err := a.assign(spec)
		if !errors.Is(err, domain.ErrNotEnoughBrokers) || !starting {
			return assignment, err
		}
		if a.nodes.AwaitLeader(ctx) {
			continue
		}
		if known := len(a.meta.Registered()); spec.ReplicationFactor == 0 && a.o.Replication == 0 && known > 0 {
			spec.ReplicationFactor = int16(known) // the controller raises it when the others register
			return a.assign(spec)
		}
		return assignment, err
	}
}

// assign decides how many partitions a topic gets and which nodes hold them.
func (a *Admin) assign(spec domain.TopicSpec) ([][]domain.NodeID, error) {
	n := cmp.Or(spec.Partitions, a.o.Partitions)
	if len(spec.Assignment) > 0 {
		if spec.Partitions > 0 && int(spec.Partitions) != len(spec.Assignment) {
			return nil, fmt.Errorf("%w: %d partitions, but the assignment has %d",
				domain.ErrInvalidPartitions, spec.Partitions, len(spec.Assignment))
		}
		n = int32(len(spec.Assignment))
	}
	if err := a.checkPartitions(spec.Name, 0, n); err != nil {
		return nil, err
	}
	brokers := a.meta.Registered()
	if len(spec.Assignment) > 0 {
		return spec.Assignment, checkAssignment(spec.Assignment, brokers)
	}
	rf := cmp.Or(int(spec.ReplicationFactor), a.DefaultReplicationFactor())
	if rf < 0 || rf > meta.MaxReplicas {
		return nil, fmt.Errorf("%w: %d: expected 1 to %d", domain.ErrInvalidReplication, rf, meta.MaxReplicas)
	}
	return a.place(n, rf)
}

// DefaultReplicationFactor is the number of replicas that a new topic gets now unless it asks for another.
func (a *Admin) DefaultReplicationFactor() int {
	if a.o.Replication != 0 {
		return int(a.o.Replication)
	}
	// Voters count even if they are still starting. A joining node does not, because it may be
	// unreachable. The replication factor is raised once it has registered.
	return min(3, max(1, len(a.meta.Registered()), len(a.meta.Status().Voters)))
}

// place chooses replicas for n new partitions. It includes registered nodes that are down, so
// that a restart does not skew the assignment.
func (a *Admin) place(n int32, rf int) (assignment [][]domain.NodeID, err error) {
	a.meta.View(func(img *meta.Image) { assignment, err = meta.Assign(img, int(n), max(rf, 1)) })
	return assignment, metalog.Translate(err)
}

// PlaceMore chooses the replicas of a topic's additional partitions, or validates the given ones.
func (a *Admin) PlaceMore(t domain.Topic, g domain.Growth) ([][]domain.NodeID, error) {
	more := g.Total - t.Partitions
	switch {
	case g.Assignment == nil:
		return a.place(more, int(t.ReplicationFactor))
	case len(g.Assignment) != int(more):
		return nil, fmt.Errorf("%w: %d new partitions, but the assignment has %d",
			domain.ErrInvalidPartitions, more, len(g.Assignment))
	case !a.hasPartitionWith(t.ID, len(g.Assignment[0])):
		return nil, fmt.Errorf("%w: the assignment has %d replicas, but the topic's other partitions have %d",
			domain.ErrInvalidReplication, len(g.Assignment[0]), t.ReplicationFactor)
	}
	return g.Assignment, checkAssignment(g.Assignment, a.meta.Registered())
}

// hasPartitionWith reports whether one of a topic's partitions has that number of replicas.
func (a *Admin) hasPartitionWith(topic domain.TopicID, replicas int) bool {
	e := a.cache.TopicByID(topic)
	return e != nil && slices.ContainsFunc(e.Partitions, func(p *hosted.PartitionEntry) bool { return len(p.State().Assigned()) == replicas })
}
