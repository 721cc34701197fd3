package replica

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/storage/plog"
)

// The released Log and Store interfaces cannot gain methods, so Open adapts them to fullLog and fullStore here.

// These are the methods of *plog.Log and *plog.Store that a Log or Store may lack.
type (
	streamer interface {
		Stream(from, limit int64, maxBytes int, committed bool) *plog.Stream
	}
	admitter interface {
		ReadAdmitted(from, limit int64, maxBytes int, committed bool, admit func(size int) bool) ([]byte, error)
	}
	abortLister interface {
		ReadWithAborted(from, limit int64, maxBytes int) ([]byte, []plog.AbortedTransaction, error)
	}
	timeFinder interface {
		FindTime(ts, limit int64) (m plog.TimeMatch, ok bool, err error)
	}
	purger interface {
		PurgedOffset() int64
		LimitPurge(offset int64)
	}
	localPurger interface{ LocalPurgedOffset() int64 }
	remover     interface {
		Expiries(until int64) []plog.Expiry
		Rewrites() uint64
	}
	emptier       interface{ Empty(context.Context) error }
	stateDropper  interface{ DropStates(from int64) error }
	backlogWriter interface {
		ExpectBacklog(end int64)
		LiveSyncTime() time.Duration
	}
	eraser interface {
		ErasedOffset() int64
		LateArrivalOf(offset int64) int64
	}
	overlapper  interface{ OverlapsCycles() bool }
	exhaustible interface{ DiskExhausted() bool }
)

// adaptedLog adds the optional methods to a Log. Each field is the log itself if it has them, or else a fallback.
type adaptedLog struct {
	Log
	streamer
	admitter
	abortLister
	timeFinder
	purger
	localPurger
	remover
	emptier
	stateDropper
	backlogWriter
	eraser
	keyindex.LocalLog
}

func adaptLog(log Log) fullLog {
	f := fallbackLog{log}
	p := methodsOr[purger](log, f)
	return &adaptedLog{ // unkeyed, so that a new field without a value does not compile
		log, methodsOr[streamer](log, f), methodsOr[admitter](log, f), methodsOr[abortLister](log, f), methodsOr[timeFinder](log, f),
		p, methodsOr[localPurger](p, purgedLocally(p.PurgedOffset)), methodsOr[remover](log, f), methodsOr[emptier](log, f),
		methodsOr[stateDropper](log, f), methodsOr[backlogWriter](log, f), methodsOr[eraser](log, f), methodsOr[keyindex.LocalLog](log, f),
	}
}

// methodsOr returns v if it implements the interface T, and otherwise fallback.
func methodsOr[T any](v any, fallback T) T {
	if own, ok := v.(T); ok {
		return own
	}
	return fallback
}

// fallbackLog supplies the optional methods for a Log that lacks them. It assumes that the log never removes a
// tombstone or transaction marker. If the log does, the leader cannot detect that a lagging follower has missed
// one. That follower then keeps the deleted records (see resync.go).
type fallbackLog struct{ Log }

func (fallbackLog) Stream(int64, int64, int, bool) *plog.Stream { return nil }
func (fallbackLog) PurgedOffset() int64                         { return 0 }
func (fallbackLog) LimitPurge(int64)                            {}
func (fallbackLog) ExpectBacklog(int64)                         {}
func (fallbackLog) LiveSyncTime() time.Duration                 { return 0 }
func (fallbackLog) Expiries(int64) []plog.Expiry                { return nil }
func (fallbackLog) ErasedOffset() int64                         { return 0 }
func (fallbackLog) LateArrivalOf(int64) int64                   { return 0 }
func (fallbackLog) Rewrites() uint64                            { return 0 }

func (fallbackLog) ReadPart([]byte, int64, int, bool) []byte { return nil }
func (fallbackLog) CompactionStamp(int64, int64) uint64      { return 0 }
func (fallbackLog) SizeBetween(int64, int64) int64           { return 0 }

func (f fallbackLog) ReadInto(_ []byte, from, limit int64, maxBytes int) ([]byte, error) {
	return f.Read(from, limit, maxBytes)
}

func (f fallbackLog) ReadAdmitted(from, limit int64, maxBytes int, committed bool, _ func(int) bool) ([]byte, error) {
	if committed {
		return f.ReadCommitted(from, limit, maxBytes)
	}
	return f.Read(from, limit, maxBytes)
}

// Revision takes each new leader epoch for a truncation, because only another epoch can reuse an offset.
func (f fallbackLog) Revision() plog.Revision {
	return plog.Revision{Truncations: uint64(f.LastEpoch())}
}

func (f fallbackLog) Empty(ctx context.Context) error { return f.Reset(ctx, f.EndOffset()) }

func (fallbackLog) DropStates(int64) error { return errors.ErrUnsupported }

func (f fallbackLog) ReadWithAborted(from, limit int64, maxBytes int) ([]byte, []plog.AbortedTransaction, error) {
	batches, err := f.ReadCommitted(from, limit, maxBytes)
	return batches, nil, err
}

func (f fallbackLog) FindTime(ts, limit int64) (m plog.TimeMatch, ok bool, err error) {
	m.Offset, m.Timestamp, ok, err = f.OffsetForTime(ts, limit)
	return m, ok, err
}

// purgedLocally uses PurgedOffset as the LocalPurgedOffset of a log that lacks the latter. This is correct only
// if PurgedOffset counts just the tombstones and markers that the log's own compaction has removed.
type purgedLocally func() int64

func (f purgedLocally) LocalPurgedOffset() int64 { return f() }

func adaptStore(store Store, now func() time.Time) fullStore {
	f := unlimitedStore{now}
	return struct {
		Store
		exhaustible
		overlapper
	}{methodsOr[Store](store, f), methodsOr[exhaustible](store, f), methodsOr[overlapper](store, f)}
}

// unlimitedStore is the fallback Store: it is never full, and trusts the wall clock.
type unlimitedStore struct{ now func() time.Time }

func (unlimitedStore) DiskFull() bool       { return false }
func (unlimitedStore) DiskExhausted() bool  { return false }
func (unlimitedStore) OverlapsCycles() bool { return false }
func (unlimitedStore) Backlogged() bool     { return false }

func (s unlimitedStore) Times() (earliest, latest int64) {
	now := s.now().UnixMilli()
	return now, now
}
