// Package replica runs one partition on one node. A Replica owns a partition.State
// and a log. It accepts appends, and acknowledges them when they are synced or the
// high watermark has passed them. A commit cycle is the store's group commit: it writes
// and syncs the new batches of all logs. A batch is staged until that sync is done.
//
// # Appends
//
// One mutex guards a replica and is never held during I/O. BeginRecord encodes a record directly into the open batch,
// and attaches its Pending to that batch's gate, which holds the channels on which requests wait. BeginBatch stages a
// client's batch unchanged. At the start of a commit cycle the store calls Seal, which closes the open batch and passes
// it to the log. After the sync it calls Flushed, which advances the high watermark and opens the gates: closing one
// channel wakes all requests that share a batch. There is no timer or goroutine per partition or append.
//
// # Limits
//
// Staged bytes that are not yet on disk, waiting gates, the open batch and the
// store's backlog are limited. At a limit, appends fail immediately with
// partition.ThrottledError, whose retry hint is based on the disk's measured rate.
//
// # Derived state
//
// The derived state is what replaying the log yields: producers, idempotency keys and
// the fence. A snapshot of it is saved next to the log every SnapshotBytes, after
// SnapshotInterval, before a trim and on Close, once the high watermark has passed its
// offset. Retention and compaction stop at the last snapshot, so they cannot remove
// records that a restart needs to rebuild the state.
//
// # Log interfaces
//
// A Replica uses its log only through fullLog (log.go), which separates the log start that clients see from the
// first offset stored on this node. Open adapts the smaller, exported Log interface to fullLog (released.go).
//
// # Leadership
//
// Apply (or BecomeLeader, BecomeFollower) takes metadata changes. A replica that
// loses leadership fails all waiting appends, and their outcome is unknown.
package replica
