package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// A node that the others have replaced may never be told so. It therefore needs evidence for both answers:
//
//   - It holds a lease while the controller cannot have fenced it yet.
//   - It is excluded while it knows that it was fenced and lacks the metadata about that, or while it
//     reaches neither a controller nor a majority of the voters.
//
// In between, as during the election of a controller, it waits.

const (
	// unreachableChecks is after how many checks without a response an excluded node stops waiting for a peer.
	unreachableChecks = 8
	// idleChecks is for how many checks new metadata shows that a majority is up.
	idleChecks = 6
)

// exclusion is the evidence that the cluster continues without this node.
type exclusion struct {
	verdict atomic.Pointer[verdict] // nil: the node is not excluded
	// reported is the latest index of the metadata log at which a peer has seen this node fenced.
	reported atomic.Uint64

	// Only checkReach uses the fields below.
	previous uint64 // reported at the previous check
	applied  uint64 // the index of the metadata log at the previous check
	idle     int    // checks since that index has changed
}

// verdict says that the node is excluded until it has applied an index of the metadata log.
type verdict struct {
	until  uint64
	fenced bool // the reason is a peer's report
}

func (c *Cluster) session() time.Duration { return time.Duration(c.rules.SessionMs) * time.Millisecond }

// Leased reports whether the controller accepted a heartbeat so recently that it cannot have fenced this
// node since. The lease ends a third of a session early, to leave time for replicating what was acknowledged.
func (c *Cluster) Leased() bool {
	heard, resumed := c.heard.Load(), c.resumed.Load()
	if heard == nil || resumed != nil && heard.Sub(*resumed) < beatEvery {
		return false
	}
	return time.Since(*heard) < c.session()*2/3
}

// Excluded reports whether the cluster may have continued without this node. The node cannot tell a cut
// from the failure of a majority, so it must keep serving the partitions whose replicas it reaches.
func (c *Cluster) Excluded() bool { return c.currentVerdict() != nil }

// KnownFenced reports whether the node is Excluded because a peer has seen it fenced. It then leads nothing.
func (c *Cluster) KnownFenced() bool {
	v := c.currentVerdict()
	return v != nil && v.fenced
}

func (c *Cluster) currentVerdict() *verdict {
	if v := c.exclusion.verdict.Load(); v != nil && c.o.Metadata.Status().Applied < v.until {
		return v
	}
	return nil
}

// Reachable reports whether a node that is not fenced has responded in the last two seconds.
func (c *Cluster) Reachable(node int32) bool { return reachable(c.reached(), node) }

func reachable(reached map[int32]reach, node int32) bool {
	r, known := reached[node]
	return known && (r.quiet < unreachableChecks || r.responded())
}

// findExclusion follows a check of the connections. It returns nil if the node is not excluded.
func (c *Cluster) findExclusion(reached map[int32]reach) *verdict {
	x, status := &c.exclusion, c.o.Metadata.Status()
	isolated := c.IsolatedFor() > max(isolatedAfter, c.session())
	x.idle++
	if x.applied != status.Applied {
		x.applied, x.idle = status.Applied, 0
	}
	// A node whose disk works gets until the next check to apply the index of a report.
	overdue := x.previous
	x.previous = x.reported.Load()
	if !c.o.Healthy() {
		overdue = x.previous
	}
	if status.Applied < overdue && (isolated || !c.fenced(c.o.Node)) {
		return &verdict{until: overdue, fenced: true}
	}
	// After a cut, new metadata can arrive before any response does.
	lost := slices.DeleteFunc(slices.Clone(status.Voters), func(id meta.NodeID) bool { return id == c.o.Node || reachable(reached, id) })
	if isolated && x.idle >= idleChecks && 2*len(lost) >= max(len(status.Voters), 1) {
		return &verdict{until: status.Applied + 1}
	}
	return nil
}

// noteFenced takes a peer's response to a heartbeat or an echo. Earlier releases do not report the fencing.
func (c *Cluster) noteFenced(response []byte) {
	if len(response) <= appliedSize || response[appliedSize] != 1 {
		return
	}
	if index := decodeApplied(response); index > c.exclusion.reported.Load() {
		c.exclusion.reported.Store(index) // a lost update is repeated by the next response
	}
}
