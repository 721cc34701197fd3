// Package partition is the state machine of one partition. It decides which appends to accept, which
// offsets they get, when they can be acknowledged, which replicas are in sync and which writes are
// duplicates. It is pure: every input, including time, is an argument, so simulators and golden traces run
// the production code. Package replica runs it with a log and a lock.
//
// # Appends
//
// An append takes two steps. First, CheckRecord or CheckBatch returns a Verdict: append, or respond without
// appending (a duplicate or a conflict). Then StageRecord or StageBatch assigns offsets and updates the
// state. The next check sees a staged append immediately, but a failover may still undo that append. A
// response that depends on it must therefore wait until the high watermark reaches Verdict.Cites.
//
// # High watermark
//
// The high watermark is the lowest flushed offset in the maximal ISR: the committed ISR plus the replicas that
// a proposal in flight would add. It advances only while the committed ISR has at least min.insync.replicas
// replicas. A follower reports its flushed offset in each fetch, and only reports from the current leader epoch
// count. A new leader may not know how much its predecessor committed. Queries for the end of the log therefore
// fail with ErrOffsetNotAvailable until the high watermark reaches the start of the new leader's epoch.
//
// # Time
//
// A wrong wall clock must not expire a producer or an idempotency key too soon. The caller therefore tracks a lower
// and an upper bound of the current time. New entries get the upper bound, and expiry uses the lower bound.
//
// # Derived state
//
// Each producer's recent batches, the idempotency keys, the upload manifests and the fence token are derived from
// the log: replaying a batch yields the same state as staging it did. Snapshot and Restore preserve this state
// across trims, compaction and restarts. A snapshot is valid for exactly the offset at which it was taken. The
// caller saves it only after the high watermark has passed that offset, so the log is never truncated below it. The
// index of a compacted topic's keys is not in the snapshot; it is rebuilt from the log on first use.
//
// The caller may keep older idempotency keys and manifests outside memory; see Spill and Query.
package partition
