// Package plog stores partition logs. A Store is a data directory, and a Log holds
// the records of one partition in it. FORMAT.md describes every file.
//
// # Lifecycle of a log
//
// Open recovers every log in the directory. Create returns an existing or new log without any I/O.
// Idle logs use no goroutine, timer, buffer or open file. A partition registers as its log's Owner,
// appends under its own lock, and is notified when the appended data is on disk.
//
// # The commit cycle
//
// One goroutine, the committer, runs commit cycles (group commits). Each cycle collects the new
// batches of all logs, makes them durable and notifies the logs' owners. There is no timer: data that
// arrives during a sync forms the next cycle. If syncs are slow, several small cycles are synced at the same
// time, and acknowledged in order (committer.go, depth.go).
//
// Small writes go to the journal, a write-ahead log that all logs share, so a cycle needs only one
// write and one sync. A journal entry is called a frame, and has a log sequence number (LSN).
// Truncations, trims, resets and deletions are frames too. A large write goes directly to the log's
// segments (direct.go). The journal then gets only an extent, a frame that names the written range.
//
// # Background work
//
// A background writer moves journaled bytes from memory to segments (flush.go). It also syncs the
// segments and writes checkpoints (checkpoint.go). A checkpoint records how far each log is durable in
// segments, and where its journal replay starts. After a checkpoint, the writer recycles the journal
// files that no log needs and removes obsolete files. Retention, compaction and scrubbing run
// concurrently (maintain.go). They measure ages with the store's own clock (clock.go). Large writes (writeback.go)
// and deletions (deletion.go) reach the disk in steps. A wipe removes the last copies of removed records (wipe.go).
//
// # Invariants
//
//   - Durable bytes are never overwritten: a truncation seals the segment that it
//     cuts. A frame can therefore be replayed any number of times.
//   - Discarded batches never reappear. If a segment's file still has some past the segment's end, they
//     are durably erased before the next direct write (stale.go).
//   - Files have unique numbers, so no name is used twice.
//   - A log's replay starts at exactly the right LSN. Its durable segments reflect all earlier frames.
//     They reflect a later frame only if replaying that frame changes nothing.
//   - Every reader can reach the end of the log, although compaction leaves holes (offsets without a
//     batch). If no batch follows a hole, Read returns empty batches that span it.
//   - A file is removed, or a journal file recycled, only after both copies of a
//     checkpoint that does not need it are durable.
//   - Recovery removes nothing until it has checked everything. Unreadable data counts as a torn write
//     only if no later frame confirms its cycle. Otherwise it is corruption, and the data is kept (damage.go).
//   - After a failed sync, nothing more is acknowledged and the process exits. A retry would be unsafe:
//     Linux marks the unwritten pages as clean, so a second sync succeeds without writing them.
//   - Recovery rewrites all data whose sync may have failed: the checkpoint, and the unconfirmed cycles with
//     their direct writes. A cycle with direct writes or operations overlaps no other, so any later cycle confirms it.
//   - A log is marked corrupt only on proof of corruption. A full disk or a read error is no proof:
//     Open fails, or the affected operation waits until the problem is gone.
//
// # Locks
//
// The lock order is: Log.rewriteMu, an owner's lock, Store.mu, Log.stateMu, Log.io, Log.mu. All other locks are
// leaves. Log.io serializes changes to a log's files, and may be held during I/O. Log.mu guards the
// log's fields. It is never held during I/O or while waiting for the committer.
//
// The committer never waits for Log.io. If that lock is taken, it uses the journal instead of a direct
// write. An operation such as a trim holds Log.io until its cycle ends, and that cycle may be waiting for
// journal space. The background writer has to free that space, so it skips locked logs during such a wait.
package plog
