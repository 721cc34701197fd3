// Package read is the read engine behind pages, streams, searches, key listings and
// group polls. It knows nothing about HTTP: Options go in, records come out through a
// Sink, and a Reader reports its positions, its cursor and the ranges it had to skip.
//
// A read begins with Engine.Open and Reader.Start, and ends with Reader.Close. In
// between, the caller uses one of:
//
//	Reader.ReadPage      fills one page, and long-polls if there is nothing (page.go)
//	Reader.Next          delivers one round of a stream; a live one waits between rounds (follow*.go)
//	Reader.FetchBatches  returns stored batches without decoding them (fetch.go)
//
// GroupReader (group.go) reads the partitions assigned to a group member, and
// Engine.ReadRecord one record.
//
// By default a Reader visits its partitions round-robin (reader.go, turn.go, fetch.go), and a
// page leaves its unfinished batch in a cache for the next one (rest*.go). The other
// modes are a merge by time (merge*.go), a search (search.go) and a key listing (keys*.go).
// ahead.go combines the fetches from other nodes.
// scan.go applies the limits of a search to records that the caller reads.
// open.go finds the start and end offsets (timelookup*.go), and cursor*.go defines the cursor format.
// stream.go has what a read by key knows about its key: erasures, a close, and offline partitions.
// rewind.go moves the positions whose records were lost.
// wait.go waits for records, and changes.go tracks the partitions that have changed meanwhile.
package read

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
)

// Broker is the part of *server.Broker that reads use.
type Broker interface {
	Topic(name string) (server.Topic, error)
	TopicLimits(server.Topic) server.TopicLimits
	ChoosePartition(ctx context.Context, t server.Topic, key []byte, idempotencyKey string) (int32, error)
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	Read(context.Context, server.ReadRequest) (server.ReadResult, error)
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	OffsetForTime(ctx context.Context, topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error)
	KeyOffset(ctx context.Context, topic string, p int32, key []byte) (offset int64, live bool, err error)
	Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error)
	Draining() <-chan struct{}
}

// Authorizer ends a running read when its client loses a permission.
type Authorizer interface {
	// Authorize checks that the client may still read a topic or group. It is called for every fetch.
	Authorize(auth.Resource) error
	// Watch calls changed, which does not block, after permissions have changed.
	Watch(changed func()) (cancel func())
}

// Quota counts the bytes that a client reads.
type Quota interface {
	Cost(*record.Record) int
	// Charge counts bytes and returns how long the client must pause.
	Charge(bytes int) time.Duration
}

// Engine holds what the reads of one node share.
type Engine struct {
	Broker ExtendedBroker
	Now    func() time.Time
	Tracer trace.Tracer // nil: tracing is off
	Scans  *ScanLimiter
	Merges MergePool
	// RestBytes limits the cache of batches that pages have not finished. It is clamped to 16 to 64 MiB.
	RestBytes int
	// SchemaSync is shared by the decoders of all reads.
	SchemaSync schema.SyncBackoff
	Mirrors    Mirrors // nil: every log begins at offset 0
	// AwaitMetadata lets a node catch up before it rejects a cursor from after a rewind that it does not know. Optional.
	AwaitMetadata func(context.Context) error

	alarms   alarms
	shared   sharedBatches
	rests    restCache
	lookups  lookupCache
	preloads atomic.Int32
}

// Mirrors tells where the logs of mirrored topics begin.
type Mirrors interface {
	// CopyStart returns the first offset that a mirror has copied to a partition, or 0.
	CopyStart(topic server.Topic, partition int32) int64
}

// Draining reports whether the node is shutting down.
func (e *Engine) Draining() bool {
	select {
	case <-e.Broker.Draining():
		return true
	default:
		return false
	}
}

// Leaderless reports whether a partition has no leader. Reading it would block until an election.
func (e *Engine) Leaderless(topic string, p int32) bool {
	info, err := e.Broker.PartitionState(topic, p)
	return err == nil && info.Leader == 0
}

// Confirm prepares a linearizable read: the leader confirms its leadership and returns the
// high watermark that the read must see. Other reads get 0.
func (e *Engine) Confirm(ctx context.Context, linearizable bool, topic string, p int32) (minWatermark int64, err error) {
	if !linearizable {
		return 0, nil
	}
	o, err := e.Broker.Confirmed(ctx, topic, p)
	return o.HighWatermark, err
}

// Scope selects the partitions of a read.
type Scope uint8

const (
	OnePartition  Scope = iota // Options.Partition
	WholeTopic                 // including partitions that are added during the read
	SeveralTopics              // the same for each of up to MaxTopics topics
)

// Order is the order of records across partitions.
type Order uint8

const (
	RoundRobin  Order = iota // a chunk of each partition in turn
	OldestFirst              // merged by timestamp
	NewestFirst              // merged by timestamp, from the end back to the start
)

const (
	// Unset marks a position in Options that is not given.
	Unset = -1
	// NoLimit is the value of a limit or an end offset that does not apply.
	NoLimit = math.MaxInt64
)

// Options describe a read. Start from DefaultOptions.
type Options struct {
	Scope     Scope
	Partition int32

	// The start is the first of these that is set, or else the log start offset. With
	// NewestFirst it is where the read stops.
	Offset int64
	Time   int64 // Unix milliseconds
	Tail   int64 // number of offsets before the end, or of records before the end of Query.Key
	Latest bool

	// AsOf is when Offset was read, in Unix milliseconds, or 0. Later rewinds apply to it as to a cursor.
	AsOf int64

	// Cursor continues an earlier read with the same options.
	Cursor string
	// Reconnect marks Cursor as the position of an interrupted stream. The stream keeps its
	// remaining record limit, and skips trimmed records instead of failing.
	Reconnect bool
	// ShortCursors halves the size limit of a wide topic's cursors.
	ShortCursors bool

	End   int64 // exclusive end offset, for OnePartition
	Until int64 // exclusive end time, in Unix milliseconds
	Live  bool  // the read follows new records, so the end of the log is not its end

	MaxRecords int64
	MaxBytes   int64         // as counted by the Sink
	MinBytes   int64         // a page waits for this much,
	Wait       time.Duration // but not longer than this

	Order        Order
	Isolation    partition.Isolation
	Linearizable bool
	Clamp        bool // an offset outside the log moves to the nearest end instead of failing

	Query  search.Query
	Keys   bool   // list only the latest record of each key
	Prefix []byte // of the listed keys

	// Decoder is the one that Query or the Sink uses, or nil. The Reader refreshes it for each round.
	Decoder *schema.Decoder

	Memory     *budget.Share // counts what the read holds (memory.go); nil: no limit
	Authorizer Authorizer    // nil: no checks
	Quota      Quota         // nil: none
	PauseBytes int           // a round ends after this much Quota cost, so that the caller can pause; 0: never
}

// DefaultOptions read all committed records of partition 0.
func DefaultOptions() Options {
	return Options{
		Offset: Unset, Time: Unset, Tail: Unset, End: Unset, Until: Unset,
		MaxRecords: NoLimit, MaxBytes: NoLimit, Isolation: partition.ReadCommitted,
	}
}

// Searches reports whether the read filters records. A key listing does.
func (o *Options) Searches() bool { return o.Query.HasKey || o.Query.Where != nil || o.Keys }

// startsAtTail reports whether the start of the read depends on the end of the log.
func (o *Options) startsAtTail() bool { return o.Tail >= 0 || o.Latest }
