// Package journal is the write-ahead journal that all logs of a data directory
// share. One write and one sync make the appends of any number of logs durable.
//
// # Files
//
// The journal is a chain of equally sized files, which are recycled: when no log
// needs a file's frames, it becomes a spare and is later overwritten. Overwriting
// existing bytes changes no file system metadata, which makes the sync fast, so
// spares are filled with zeros before their first use.
//
// Each use of a file is called a life. A life has a sequence number, one higher
// than the previous life in the chain, and a salt derived from that number and the
// store's random id. The salt seeds the CRC of every frame, so frames left from an
// earlier life never validate. If the first write of a life is torn, its header
// may be lost and its sequence number is reused after the restart. The header and
// every frame therefore also carry a random mark per process.
//
// # Cycles
//
// Write takes the frames of one commit cycle. They start on a new page, so a synced
// page is never rewritten within a life, and writes can bypass the page cache
// (O_DIRECT). The last frame of a cycle is flagged.
//
// Small cycles can overlap instead. Begin reserves the pages of a Flight, any
// goroutine writes and syncs it, and End ends the flights in order.
//
// # Torn or corrupt
//
// Every frame records up to which cycle the journal was durable when it was written.
// An invalid frame is therefore the torn tail of an unacknowledged write only if no
// later frame confirms its cycle. Otherwise it was synced once and is corrupt.
// After recovery the journal continues in a new life, whose header records the
// first LSN, so a torn tail is evaluated only once. A frame with one flipped bit is
// neither: recovery corrects it.
//
// # Concurrency
//
// Only one goroutine, the committer, calls Write, Begin, End and EndMarkedLife. Other goroutines may call
// Release, Prepare, BeginWipe and WipeSpares. storage/plog/FORMAT.md describes the byte formats.
package journal

import "errors"

// ErrCorrupt says that something in the journal was durable once and can't be
// read now. The text names the file. Nothing was deleted or changed.
var ErrCorrupt = errors.New("journal is corrupt")
