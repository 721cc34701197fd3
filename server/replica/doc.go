// Package replica runs one partition on one node. A Replica owns a partition.State and a log. It accepts
// appends, and acknowledges them when they are synced or the high watermark has passed them.
//
// The store writes and syncs the new batches of all logs together. One such group commit is called a commit
// cycle. A batch is staged from its append until its sync.
//
// # Appends
//
// BeginRecord encodes a record directly into the open batch, which collects records for the next commit cycle.
// BeginBatch stages a client's batch unchanged. Both return a Pending, which waits on the batch's gate. A gate
// holds channels that all requests of a batch share, so closing one channel wakes them all.
//
// At the start of a commit cycle, the store calls Seal, which passes the open batch to the log. After the sync,
// the store calls Flushed, which advances the high watermark and wakes the waiting requests. No timer or
// goroutine is needed per partition or append. One mutex guards a replica, and is never held during I/O.
//
// # Limits
//
// There are limits on staged bytes, waiting batches and the store's backlog. At a limit, appends fail
// immediately with partition.ThrottledError, whose retry hint is based on the disk's measured rate.
//
// # Derived state
//
// The derived state is what replaying the log yields: producers, idempotency keys and the fence. The replica
// saves a snapshot of it every SnapshotBytes, after SnapshotInterval, before a trim and on Close. Each snapshot
// first waits until the records that it covers are committed. Retention and compaction stop at the last
// snapshot, because a restart rebuilds the state from the records after it.
//
// # Log interfaces
//
// A Replica uses its log only through fullLog (log.go), which separates the log start that clients see from the
// first offset stored on this node. Open adapts the smaller, exported Log interface to fullLog (released.go).
//
// # Leadership
//
// Apply (or BecomeLeader, BecomeFollower) takes metadata changes. A replica that loses leadership fails all
// waiting appends, and their outcome is unknown.
package replica
