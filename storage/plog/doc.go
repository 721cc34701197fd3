// Package plog stores partition logs. A Store is a data directory, and a Log holds
// the records of one partition in it. FORMAT.md describes every file.
//
// # Lifecycle of a log
//
// Open recovers every log in the directory. Create returns an existing or new log
// without any I/O, and idle logs use no goroutine, timer, buffer or open file. The
// partition registers as the log's Owner and appends under its own lock. The commit
// goroutine notifies it when the appended data is on disk.
//
// # The commit cycle
//
// One goroutine, the committer, runs cycles back to back while there is data to
// write. It calls the owners of dirty logs to append, collects their batches, makes
// them durable and notifies the owners. There is no timer: data that arrives during a
// sync forms the next cycle. Small writes of any number of logs go through the shared
// journal, with one write and one sync. Each journal entry is a frame with a log
// sequence number (LSN). A large write goes directly to the log's segments and leaves
// only an extent, a frame with the written range (direct.go). Truncations, trims,
// resets and deletions are journal frames too.
//
// # Background work
//
// A background writer moves journaled bytes from memory to segments (flush.go) and
// writes checkpoints (checkpoint.go). For a checkpoint it syncs the segments and
// records, in one file for all logs, how far each log is durable and where its
// replay starts. It then recycles journal files that no log needs, and removes
// files that no checkpoint references. Maintenance runs retention, compaction and
// scrubbing concurrently (maintain.go). Ages are measured with the store's own
// clock (clock.go).
//
// # Invariants
//
//   - Durable bytes are never overwritten: a truncation seals the segment that it
//     cuts. A frame can therefore be replayed any number of times.
//   - Discarded bytes never reappear. Those past the end of a segment are durably
//     erased before an extent covers their position (stale.go).
//   - Files have unique numbers, so no name is used twice.
//   - A log's recovery LSN is exact. Frames below it are in the durable segments.
//     Later frames are not, except those whose replay changes nothing.
//   - Compaction leaves holes, which are offsets without a batch. Segments span
//     them, and Read reports a hole that no batch follows, so every reader reaches
//     the end of the log.
//   - A file is removed, or a journal file recycled, only after both copies of a
//     checkpoint that does not need it are durable.
//   - Recovery removes nothing until it has checked everything. Unreadable data is
//     torn only if no later cycle follows it. Otherwise it is corrupt, and is kept.
//   - After any failed sync, nothing more is acknowledged and the process exits.
//     Linux marks the pages as clean, so another sync would succeed without
//     writing them. Recovery therefore rewrites the data whose sync may have failed:
//     the checkpoint, and the last cycle with its direct writes. Earlier data was
//     synced successfully, or no later cycle would exist.
//   - A log is marked corrupt only on proof of corruption. A full disk or a read
//     error fails the start, or the operation waits for it to pass.
//
// # Locks
//
// The lock order is: an owner's lock, Store.mu, then a log's stateMu, io and mu.
// All other locks are leaves. io serializes changes to a log's files and may be held
// during I/O. mu guards the log's fields and is never held during I/O or while
// waiting for the committer. The committer never waits for io: if that lock is
// taken, it writes to the journal instead. A goroutine that holds io until a cycle
// ends may have to wait for journal space. The background writer skips such logs,
// because it has to free that space.
package plog
