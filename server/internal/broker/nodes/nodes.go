// Package nodes registers this node with the cluster, and knows the other nodes: their addresses,
// racks and configs, and whether they are reachable.
package nodes

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
)

// Set is the cluster's nodes as this node sees them.
type Set struct {
	// Peers is nil on a single node.
	Peers Peers
	reach Connectivity // nil if Peers does not report it

	o       *domain.Options
	meta    *metalog.Log
	drained context.Context // canceled when the node begins to shut down

	epoch       atomic.Uint64
	addresses   addressCache
	nodeConfigs atomic.Pointer[nodeConfigs] // nil until the metadata was read
	replaced    chan struct{}               // wakes KeepRegistered
	rackDue     chan struct{}               // wakes KeepRackPublished
}

// New returns the Set of a node without peers. Its loops and waits end when drained is canceled.
func New(drained context.Context, o *domain.Options, log *metalog.Log) *Set {
	return &Set{o: o, meta: log, drained: drained, replaced: make(chan struct{}, 1), rackDue: make(chan struct{}, 1)}
}

// Peers connects a broker to the other nodes; *cluster.Cluster implements it.
type Peers interface {
	// Leader returns the client for requests to a node.
	Leader(node domain.NodeID) *forward.Client
	// Follow starts replicating a partition from its leader.
	Follow(id plog.ID, leader domain.NodeID, f replication.Followed)
	// Unfollow stops replicating a partition.
	Unfollow(id plog.ID)
}

// Join connects the broker to its peers. Call it before Start, or not at all for a single node.
func (ns *Set) Join(p Peers) {
	ns.Peers = p
	ns.reach, _ = p.(Connectivity)
}

// CallUntilDone calls the other nodes among ids concurrently, and retries each call until it succeeds or the node is
// no longer needed. It returns ErrOutcomeUnknown if ctx is done first, this node is shutting down or CutOff, or the
// other node is Silent. failure completes the text of that error, "node N …".
func (ns *Set) CallUntilDone(
	ctx context.Context, ids []domain.NodeID, needed func(domain.NodeID) bool, failure string, call func(context.Context, *forward.Client) error,
) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range ids {
		g.Go(func() error {
			for id != ns.o.Node && needed(id) {
				try, cancel := context.WithTimeout(ctx, time.Second)
				err := call(try, ns.Peers.Leader(id))
				cancel()
				if err == nil {
					return nil
				}
				if ns.CutOff() || ns.Silent(id) || ns.drained.Err() != nil || !retry.Sleep(ctx, metalog.FailoverPause) {
					return fmt.Errorf("%w: node %d %s: %w", domain.ErrOutcomeUnknown, id, failure, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// AwaitLeader waits briefly before a request that failed with LeaderMoved is retried. It returns false if the caller
// should give up, because ctx is done, or the node is shutting down or Excluded.
func (ns *Set) AwaitLeader(ctx context.Context) bool {
	return ns.drained.Err() == nil && ns.meta.AwaitChange(ctx) && !ns.Excluded()
}

// AwaitAllNodes waits until the cache of every live node reflects the metadata log up to index, so that a new topic
// is visible through any node. It stops waiting for a node that becomes fenced.
func (ns *Set) AwaitAllNodes(ctx context.Context, index uint64) error {
	if ns.Peers == nil {
		return nil
	}
	live := func(id domain.NodeID) bool { return !ns.meta.Fenced(id) }
	return ns.CallUntilDone(ctx, ns.meta.Registered(), live, "has not applied the change yet", func(ctx context.Context, c *forward.Client) error {
		return c.Visible(ctx, index)
	})
}

// A node that has lost the controller does not learn that a partition has a new leader. It cannot know whether it is
// cut off or the cluster has no quorum, and in the second case it must keep serving. So it queries the replicas that
// could have been elected (server/read_isolated.go).

// Connectivity is the part of *cluster.Cluster that reports which nodes are reachable. It is
// not part of Peers, which is released and cannot grow.
type Connectivity interface {
	Isolated() bool
	IsolatedFor() time.Duration
	Silent(domain.NodeID) bool
	Reachable(domain.NodeID) bool
	Leased() bool
	Excluded() bool
	KnownFenced() bool
}

// Leased reports whether the controller cannot have fenced this node yet.
func (ns *Set) Leased() bool {
	return ns.reach == nil || ns.reach.Leased() || ns.o.Mutation.AcknowledgesWithoutLease
}

// Excluded reports whether the cluster may have continued without this node.
func (ns *Set) Excluded() bool {
	return ns.reach != nil && ns.reach.Excluded() && !ns.o.Mutation.AcknowledgesWithoutLease
}

// KnownFenced reports whether this node is Excluded because another node has seen it fenced.
func (ns *Set) KnownFenced() bool { return ns.Excluded() && ns.reach.KnownFenced() }

// Reachable reports whether a node has responded recently.
func (ns *Set) Reachable(node domain.NodeID) bool { return ns.reach == nil || ns.reach.Reachable(node) }

// Isolated reports whether this node has lost contact with the controller.
func (ns *Set) Isolated() bool {
	return ns.reach != nil && ns.reach.Isolated() || ns.meta.Status().Leader == 0
}

// CutOff reports whether this node is Excluded, or has been isolated for longer than a failover of the controller takes.
func (ns *Set) CutOff() bool { return ns.IsolatedFor() >= domain.FailoverTime || ns.Excluded() }

// IsolatedFor returns how long ago this node lost contact with the controller, or 0.
func (ns *Set) IsolatedFor() time.Duration {
	if ns.reach != nil {
		return ns.reach.IsolatedFor()
	}
	return 0
}

// Silent reports whether a node that is not fenced has stopped responding to this one.
func (ns *Set) Silent(node domain.NodeID) bool { return ns.reach != nil && ns.reach.Silent(node) }
