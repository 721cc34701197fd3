// Package group holds the state machines of consumer groups: members, generation,
// group leader and assignments. Group implements the classic protocol, which the
// sections below describe, and ConsumerGroup the consumer protocol (KIP-848). Both
// are pure. Time, member ids and write results are inputs, and replies and write
// requests are outputs, so simulators and golden traces run the production code.
// Package coordinator runs them on a node.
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
// A join waits in Preparing until every member has rejoined or the rebalance times
// out, which removes the missing members. A sync waits in Completing for the
// leader's assignment. An assignment is returned only after it is stored, so a new
// coordinator finds the same generation.
//
// # Time
//
// The group tracks all its deadlines; call Step with a Tick at Deadline. The tick
// removes members whose session has expired, new members that never rejoin with
// their id (KIP-394), and members that do not sync.
//
// # Offsets
//
// Committed offsets are kept outside the state machines (see offsets.go). MayCommit validates a commit, and the
// coordinator appends it to __consumer_offsets (the "groups' log"). Each commit is kept with the offset of its
// record in that log, and the highest offset wins, so the result does not depend on how a replay is batched.
package group
