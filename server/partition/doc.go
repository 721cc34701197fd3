// Package partition is the state machine of one partition. It decides which appends
// to accept, which offsets they get, when they can be acknowledged, which replicas
// are in sync and which writes are duplicates. It is pure: every input, including
// time, is an argument, so simulators and golden traces run the production code.
// Package replica runs it with a log and a lock.
//
// # Appends
//
// CheckRecord and CheckBatch return a Verdict: append, or respond without appending
// (a duplicate or a conflict). StageRecord and StageBatch then assign offsets and
// update the producer's window, the idempotency key, the record's key and the fence.
// Staged state applies to the next check immediately. A failover may still undo it,
// so a response based on it must wait until the high watermark reaches the offset
// in Cites.
//
// # High watermark
//
// The high watermark is the lowest flushed offset in the maximal ISR, which is the
// committed ISR plus the replicas that a proposal in flight would add. It advances
// only while the committed ISR has at least min.insync.replicas replicas. A
// follower's flushed offset is the synced end that it reported in a fetch in the same
// leader epoch. Until the high watermark reaches the start of the leader's epoch,
// queries for the end of the log fail with ErrOffsetNotAvailable, because the
// previous leader may have committed more.
//
// # Time
//
// The wall clock may be wrong, so the caller tracks the earliest and the latest possible current
// time. Entries are stamped with the latest and expired against the earliest, so that a wrong clock
// does not expire a producer or an idempotency key too soon.
//
// # Derived state
//
// Producer windows, idempotency keys, upload manifests and the fence token are
// derived from the log: Replay of a batch yields the same state as staging it did.
// Snapshot and Restore preserve them across trims, compaction and restarts. A
// snapshot is valid for exactly the offset at which it was taken. It is kept only
// after the high watermark has passed that offset, so no truncation goes below it.
// The key index is rebuilt from the log on first use.
package partition
