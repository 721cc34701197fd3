package replica

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Log is the minimum that Open needs from a log; *plog.Log implements it. Reads may be
// concurrent, and Append is called under the replica's lock. A Log that removes tombstones or
// transaction markers must also have plog.Log's PurgedOffset and LimitPurge methods.
type Log interface {
	Bind(plog.Owner)
	MarkDirty()
	Append(batch []byte, h record.Header)
	StartOffset() int64
	EndOffset() int64
	FlushedOffset() int64
	Read(from, limit int64, maxBytes int) ([]byte, error)
	ReadCommitted(from, limit int64, maxBytes int) ([]byte, error)
	OffsetForTime(ts, limit int64) (offset, timestamp int64, ok bool, err error)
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
}

// Store is the minimum that Open needs from the store that holds the log; *plog.Store implements it.
type Store interface {
	// DiskFull reports whether appends must be rejected for lack of disk space.
	DiskFull() bool
	// Backlogged reports whether the bytes not yet written to segments have reached their limit.
	Backlogged() bool
	// Times returns a lower and an upper bound of the current time in Unix milliseconds. They hold even if
	// the wall clock has been set wrongly.
	Times() (earliest, latest int64)
}

// Options configures a replica. Node and Now are required, and Open also requires Log.
type Options struct {
	Topic string // for log lines and errors
	ID    plog.ID
	Log   Log
	Store Store // nil means no store-wide limits
	Node  int32 // this node's id
	Now   func() time.Time
	// ClusterTime is the clock by which keys expire. The default is Now.
	ClusterTime func() time.Time
	// Monotonic is a clock that never jumps; its origin is arbitrary. The default is the time elapsed
	// according to Now, which is monotonic for time.Now.
	Monotonic func() time.Duration
	Logger    *slog.Logger     // nil discards log messages
	Config    partition.Config // zero means partition.DefaultConfig
	Limits    partition.Limits
	Builders  *Builders // pool of batch builders that a node's replicas share; nil creates a private one
	// Arrivals lets a quiet node send each record to the followers at once. Without it, the node counts as busy.
	Arrivals *Arrivals
	// After calls fn after d, on another goroutine. Without it, only the next record ends a batch's long wait for the followers.
	After func(d time.Duration, fn func()) (stop func())
	// OnProposal receives the ISR changes that this leader proposes. It is called under the replica's
	// lock, so it must not block or call the replica.
	OnProposal func(*partition.Proposal)
	// Evictions returns the nodes to keep out of the ISR, under the same conditions. Nil means none.
	Evictions func() partition.Evictions
	// Leased reports whether no other leader can have been elected, under the same conditions. While it returns
	// false, acks=leader waits for the commit, or for a Tick after it returns true again. Nil means always.
	Leased func() bool
	// OnDiscarded receives the number of acknowledged records that a truncation has removed, under the same conditions.
	OnDiscarded func(records int64)
	// Go starts fn, a background snapshot, and must not block. fn may wait until the high watermark reaches the
	// log end. The default starts a goroutine; simulators replace it.
	Go func(fn func())
	// Budget is the memory for idempotency state that a node's replicas share. Without it, nothing is spilled to disk.
	Budget *Budget
	// Remote reads the records that are only in tiered storage. Without it, such reads fail.
	Remote RemoteReader
	// Keys holds the key indexes of a node's replicas. Without it, only the newest records are indexed.
	Keys *keyindex.Set
	// OnExpiring, unless nil, must succeed before a mirror or a restore stores a record with an expiry time.
	OnExpiring func() error
	// OnStreams is the same for an erasure marker, or with ends, for a batch with record.MarkStream.
	OnStreams func(ends bool) error
	// Skippable, unless nil, returns the damaged ranges that the replay of the log may leave out.
	Skippable func() []plog.Damage
	// Mutation disables safety checks, to verify that tests detect their absence.
	Mutation partition.Mutation

	// PackBytes and PackRecords limit the batch that single records are packed into. The defaults are 1
	// MiB and 10,000; max.message.bytes also applies.
	PackBytes, PackRecords int
	// StagedBytes is how many unsynced bytes cause appends to be throttled. The default is 64 MiB.
	StagedBytes int64
	// Waiters limits the batches that wait for an acknowledgment. The default is 65,536.
	Waiters int
	// SnapshotBytes is how many appended bytes trigger a snapshot of the state derived from the log (producers,
	// transactions, idempotency keys). It limits how much a restart must replay. The default is 64 MiB.
	SnapshotBytes int64
	// SnapshotInterval is the longest time between a change to the state derived from the log and the next
	// snapshot of that state. Retention and compaction request one when they need it. The default is 5 minutes.
	// It is up to 12 times as long while over 1 MiB is spilled and less than that was appended.
	SnapshotInterval time.Duration
	// MaxDecompressed limits the decompressed size of a batch. The default is 256 MiB.
	MaxDecompressed int
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Evictions == nil {
		o.Evictions = func() partition.Evictions { return partition.Evictions{} }
	}
	if o.OnProposal == nil {
		o.OnProposal = func(*partition.Proposal) {}
	}
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.OnDiscarded == nil {
		o.OnDiscarded = func(int64) {}
	}
	if o.Remote == nil {
		o.Remote = noStore{}
	}
	if o.Keys == nil {
		o.Keys = keyindex.NewSet(keyindex.Options{Tuning: keyindex.Tuning{RunRecords: max(o.Limits.Keys, 0)}})
	}
	if o.Go == nil {
		o.Go = func(fn func()) { go fn() }
	}
	setDefault(&o.PackBytes, 1<<20)
	setDefault(&o.PackRecords, 10_000)
	setDefault(&o.Waiters, 1<<16)
	setDefault(&o.MaxDecompressed, 256<<20)
	setDefault(&o.StagedBytes, 64<<20)
	setDefault(&o.SnapshotBytes, 64<<20)
	setDefault(&o.SnapshotInterval, 5*time.Minute)
	if o.Builders == nil {
		o.Builders = new(Builders)
	}
	if o.Config == (partition.Config{}) {
		o.Config = partition.DefaultConfig()
	}
}

func setDefault[T int | int64 | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}
