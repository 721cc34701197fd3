package domain

import "time"

// Limits of SpreadOptions.MaxMoves.
const (
	DefaultSpreadMoves = 16
	MaxSpreadMoves     = 1000
)

// SpreadOptions control how fast a spread moves replicas.
type SpreadOptions struct {
	// Throttle limits the bytes per second that each node sends to new replicas; 0: no limit.
	Throttle int64
	// KeepThrottle uses the throttle of a running spread instead of Throttle.
	KeepThrottle bool
	// MaxMoves limits the partitions that are being moved at once, including those that a
	// drain or an operator moves; 0: as in a running spread, or else DefaultSpreadMoves.
	MaxMoves int
}

// SpreadPlan is what a spread would change now.
type SpreadPlan struct {
	// Moves repair racks first, then balance replicas, then leaders. A partition has at most one.
	Moves []SpreadMove
	// Skipped are the partitions that may need a move and get none, sorted by topic and partition.
	Skipped []SpreadSkip
	// Nodes are all registered nodes, sorted by id.
	Nodes []SpreadNode
}

// SpreadMove is the reassignment of one partition.
type SpreadMove struct {
	Topic     string
	Partition int32
	// From and To list the replicas, with the preferred leader first.
	From, To []NodeID
	// Reason is "racks" (too few racks), "replicas" (uneven replica counts) or "leaders"
	// (uneven preferred leaders; no data is copied).
	Reason string
}

// SpreadSkip explains why a partition stays as it is.
type SpreadSkip struct {
	Topic     string
	Partition int32
	// Reason is "moving", "offline", "under_replicated" or "no_rack" (it is in too few racks,
	// and no node of another rack is available). Detail is a sentence that says what to do.
	Reason, Detail string
}

// SpreadNode is a node's share before and after a plan.
type SpreadNode struct {
	ID   NodeID
	Rack string
	// Excluded says why the node gets no replica: "down", "draining" or "full". It is empty otherwise.
	Excluded                string
	Replicas, ReplicasAfter int
	// Leaders count the partitions whose preferred leader the node is.
	Leaders, LeadersAfter int
}

// SpreadStatus is the progress of a spread.
type SpreadStatus struct {
	// Running is set from StartSpread until nothing is left to move, or until StopSpread.
	Running bool
	// StartedAt, Options and Planned, the number of moves at the start, are zero unless Running is set.
	StartedAt time.Time
	Options   SpreadOptions
	Planned   int
	// Moving counts the partitions that are being reassigned, for any reason.
	Moving int
	// Remaining has the moves that have not started.
	Remaining SpreadPlan
}
