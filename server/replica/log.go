package replica

import (
	"context"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// fullLog is everything that a Replica needs from its log. Unlike the exported Log interface, which must
// stay compatible, it may gain methods. Add a method here instead of testing for it with a type assertion.
// Methods without a comment are those of plog.Log.
type fullLog interface {
	// LogStart is the first offset that clients can read. Trim and retention advance it.
	LogStart() int64
	// LocalStart is the first offset stored on this node, and is never below LogStart. Recovery,
	// key scans and replication read from here, so they never depend on remote storage.
	LocalStart() int64

	// These reads accept offsets from LogStart on. The context cancels only a read of records
	// below LocalStart: a local read completes even if the context is done.
	Read(ctx context.Context, from, limit int64, maxBytes int, committed bool) ([]byte, error)
	ReadWithAborted(ctx context.Context, from, limit int64, maxBytes int) ([]byte, []plog.AbortedTransaction, error)
	Stream(ctx context.Context, from, limit int64, maxBytes int, committed bool) *plog.Stream
	FindTime(ctx context.Context, ts, limit int64) (m plog.TimeMatch, ok bool, err error)

	Bind(plog.Owner)
	MarkDirty()
	Append(batch []byte, h record.Header)
	EndOffset() int64
	FlushedOffset() int64
	EpochEnd(epoch int32) (foundEpoch int32, endOffset int64)
	EpochAt(offset int64) int32
	LastEpoch() int32
	Trim(ctx context.Context, before int64) error
	Truncate(ctx context.Context, to int64) error
	Reset(ctx context.Context, start int64) error
	SetCommitted(hw, stable int64)
	SaveState(offset int64, state []byte) error
	LoadState(atMost int64) (offset int64, state []byte, ok bool, err error)
	Scan(ctx context.Context, from int64, fn func(batch []byte, h record.Header) error) error
	purger
	localPurger
	remover
}

// fullStore is everything that a Replica needs from the store. Unlike the exported Store, it may gain methods.
type fullStore interface {
	Store
	exhaustible
}

// plogMethods are the methods of *plog.Log that localLog builds on.
type plogMethods interface {
	Log
	streamer
	abortLister
	timeFinder
	purger
	localPurger
	remover
}

// localLog implements fullLog for a log whose records are all on this node: LogStart equals LocalStart,
// and its reads ignore the context.
type localLog struct{ plogMethods }

func (l localLog) LogStart() int64   { return l.StartOffset() }
func (l localLog) LocalStart() int64 { return l.StartOffset() }

func (l localLog) Read(_ context.Context, from, limit int64, maxBytes int, committed bool) ([]byte, error) {
	if committed {
		return l.ReadCommitted(from, limit, maxBytes)
	}
	return l.plogMethods.Read(from, limit, maxBytes)
}

func (l localLog) ReadWithAborted(_ context.Context, from, limit int64, maxBytes int) ([]byte, []plog.AbortedTransaction, error) {
	return l.plogMethods.ReadWithAborted(from, limit, maxBytes)
}

func (l localLog) Stream(_ context.Context, from, limit int64, maxBytes int, committed bool) *plog.Stream {
	return l.plogMethods.Stream(from, limit, maxBytes, committed)
}

func (l localLog) FindTime(_ context.Context, ts, limit int64) (plog.TimeMatch, bool, error) {
	return l.plogMethods.FindTime(ts, limit)
}
