package plog

import (
	"errors"
	"fmt"
)

// The sentinel errors of this package.
var (
	// ErrCorrupt means that data that was durable is no longer readable. The error's text
	// names the log and the file. Nothing was deleted.
	ErrCorrupt = errors.New("log is corrupt")
	// ErrTrimmed means that the offset is below the log's start.
	ErrTrimmed = errors.New("offset was trimmed")
	// ErrBeyondEnd means that the offset is above the log's end.
	ErrBeyondEnd = errors.New("offset is beyond the end of the log")
	// ErrUnknownLog means that the store has no log with that ID.
	ErrUnknownLog = errors.New("unknown log")
	// ErrDeleted means that the log was deleted, or replaced by a newer incarnation.
	ErrDeleted = errors.New("log is deleted")
	// ErrStaleIncarnation means that the store has a newer incarnation of the log.
	ErrStaleIncarnation = errors.New("stale incarnation of the log")
	// ErrDiskFull means that the free disk space has dropped to the reserve. Appends are
	// rejected until space is freed, but reads continue. It is retryable.
	ErrDiskFull = errors.New("disk is full")
	// ErrBacklog means that Reserve timed out with Options.MaxUnwritten bytes still waiting
	// to be written to segments. It is retryable.
	ErrBacklog = errors.New("too much data is waiting to be written to segments")
	// ErrClosed means that the store is closed.
	ErrClosed = errors.New("store is closed")
	// ErrFailed means that a write or sync failed. The disk's contents are unknown, so the
	// process must exit. Options.Fatal was called with the cause.
	ErrFailed = errors.New("storage has failed")
	// ErrFormat means that the directory's FORMAT file is missing, invalid or of another version.
	ErrFormat = errors.New("data directory has an unknown format")
)

// corrupt returns an ErrCorrupt that names the log and the file.
func corrupt(id ID, file string, format string, args ...any) error {
	return fmt.Errorf("%w: log %s, %s: %s", ErrCorrupt, id, file, fmt.Sprintf(format, args...))
}
