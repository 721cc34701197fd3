// Package group holds the state machines of consumer groups. Group implements the classic protocol, which
// the sections below describe. ConsumerGroup implements the consumer protocol (KIP-848). Both are pure, so
// simulators and golden traces run the production code. Their inputs include the time, member ids and write
// results; their outputs are replies and write requests. Package coordinator runs them on a node.
//
//	g := group.New("billing", group.Config{})
//	for _, e := range g.Step(now, group.Join{Token: 1, NewID: "c-1", …}) {
//		// Reply: respond to request 1.  Store: write the group's metadata, then
//		// Step(now, group.Stored{…}).
//	}
//
// # States
//
//	Empty ──join──► Preparing ──all joined, timeout──► Completing ──leader's sync, stored──► Stable
//	  ▲                 ▲  │                               │                                   │
//	  └──no members─────┘  └──────────join, leave, expiry of a member, other protocols─────────┘
//
// A join waits in Preparing until every member has rejoined. If the rebalance times out first, the missing
// members are removed. A sync waits in Completing for the leader's assignment. An assignment is returned
// only after it is stored, so a new coordinator finds the same generation.
//
// # Changing protocols
//
// Group.Upgrade converts a group when a member of the consumer protocol joins. A ConsumerGroup also serves classic and
// HTTP members, and ConsumerGroup.Downgrade converts it back when only those are left.
//
// # Time
//
// The caller must call Step with a Tick at the time that Deadline returns. The tick removes members whose
// session has expired, new members that never rejoin with their id (KIP-394), and members that do not sync.
//
// # Offsets
//
// Committed offsets are kept outside the state machines (see offsets.go). MayCommit validates a commit, and
// the coordinator appends it to __consumer_offsets (the "groups' log"). Of two commits for a partition, the
// one later in that log wins, regardless of the order in which the coordinator applies them.
package group
