// Package keyindex finds the records of a key in a partition's log.
//
// An Index is a list of immutable files (file.go), each for a range of offsets, and a table in memory for the newest
// records (tail.go). Both map the hash of a key to the positions of its records. They are built by reading the log
// (build.go), so an append does no work for them. Small files are merged into larger ones (merge.go).
//
// # Invariants
//
//   - An entry is only a hint. A lookup reads the record from the log, and compares its key (fetch.go).
//   - A file has an entry for every record and erasure marker of its range. Rewrites only remove records, so they keep
//     that true. After a restart or a truncation, a file is used only if its origin matches the log.
//   - Offsets without a file are a gap, which is indexed or else scanned. So any file can be dropped at any time, and
//     none is synced.
package keyindex

import (
	"context"

	"github.com/chroniklog/chronik/storage/plog"
)

// Log is a partition's log, including its part in tiered storage.
type Log interface {
	Bounds() Bounds
	// Batches is like plog.Log.Read up to the end of the log. With maxBytes 0, nothing is downloaded in advance.
	Batches(ctx context.Context, from int64, maxBytes int, hideAborted bool) ([]byte, error)
	EpochAt(offset int64) int32
	LocalLog
}

// LocalLog has the methods of *plog.Log that an Index uses.
type LocalLog interface {
	ReadPart(dst []byte, offset int64, at int, hideAborted bool) []byte
	ReadInto(buf []byte, from, limit int64, maxBytes int) ([]byte, error)
	Revision() plog.Revision
	CompactionStamp(from, to int64) uint64
	SizeBetween(from, to int64) int64
}

// Bounds are offsets of a log.
type Bounds struct {
	// Retained is Start, or lower while this node has yet to learn that tiered storage has the records in between.
	Retained   int64
	Start      int64
	LocalStart int64 // the records below it are only in tiered storage
	Durable    int64 // the records below it are synced and committed
	End        int64
}
