package partition

import (
	"math"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// Acks selects when an append is acknowledged. The values are those of Kafka's acks setting.
type Acks int16

const (
	// AcksAll acknowledges once every in-sync replica has synced the record, and requires at least
	// min.insync.replicas in-sync replicas. It is the default.
	AcksAll Acks = -1
	// AcksNone acknowledges once the record is accepted into memory.
	AcksNone Acks = 0
	// AcksLeader acknowledges once the leader has synced the record. A failover may lose the record.
	AcksLeader Acks = 1
)

// NoOffset is the value of an offset that is unset or does not exist.
const NoOffset int64 = -1

// Conditions are the preconditions of an append. They are checked record by record under the
// partition's lock, and take staged records into account. The zero value requires offset 0; use
// NoConditions for an unconditional append.
type Conditions struct {
	// ExpectOffset is the offset that the first record must get, or NoOffset.
	ExpectOffset int64
	// Fence, when not nil, must equal the partition's fence token.
	Fence *string
	// IfKeyOffset, when ≥ 0, requires that the record's key was last written
	// at that offset (HTTP If-Match). Compacted topics only.
	IfKeyOffset int64
	// IfKeyAbsent requires that the key has no live value (If-None-Match: *).
	IfKeyAbsent bool
	// Key replaces IfKeyOffset and IfKeyAbsent if it is set.
	Key KeyCondition
}

// NoConditions are the Conditions of an unconditional append.
var NoConditions = Conditions{ExpectOffset: NoOffset, IfKeyOffset: NoOffset}

// ProducerSeq is the position of an append in an idempotent producer's sequence (KIP-98).
type ProducerSeq struct {
	ID    int64
	Epoch int16
	Seq   int32
}

// BorrowedEpoch is the first epoch of the producers that a node uses for its own retries. A leader admits them only
// up to BorrowedShare of its memory for producers, because they can do without it, and clients' producers cannot.
const (
	BorrowedEpoch = 1 << 14
	BorrowedShare = 0.5
)

// WithoutTimestamp, as RecordAppend.Timestamp, stores the record with record.NoTimestamp. It is
// below every allowed timestamp, so it cannot be mistaken for a real one.
const WithoutTimestamp int64 = math.MinInt64

// RecordAppend is a request to append a single record, as opposed to a client-built batch. Records without
// Producer that arrive before the same group commit share a batch. Key, Value and Headers are copied
// before the append call returns.
type RecordAppend struct {
	Key, Value []byte // nil is Kafka's null
	Headers    []record.HeaderKV
	Timestamp  int64 // Unix milliseconds, -1 for the node's clock, or WithoutTimestamp
	Acks       Acks
	Cond       Conditions
	Producer   *ProducerSeq
	// Rejected has the same meaning as BatchAppend.Rejected.
	Rejected *ProducerSeq
	// IdempotencyKey, if not empty, makes a retry within 24 h return the offset of the first
	// append. BodyHash distinguishes a retry from a reuse of the key with a different body.
	IdempotencyKey string
	BodyHash       [16]byte
	Owner          Owner // the user who sent IdempotencyKey
	Pin            Pin
	Link           Link
	Trace          *TraceContext // nil if the append is not sampled for tracing
	// TextHeader selects the text form of the IdempotencyHeader. The leader sets it; it is not forwarded between nodes.
	TextHeader bool
	// Next are further records, which are stored in one batch with the first. They require Cond.Key.
	Next []NextRecord
	// Stream stores the records in a batch with record.MarkStream.
	Stream bool
}

// BatchAppend is a request to append a record batch (v2) that a client built. The partition takes
// ownership of Batch and rewrites its base offset and leader epoch.
type BatchAppend struct {
	Batch  []byte
	Header record.Header // Batch's header, as returned by record.Validate
	Acks   Acks
	Cond   Conditions
	// Transaction is set if the batch has the transactional attribute.
	Transaction *Transaction
	// Upload is set if the batch is part of a bulk upload, a request with many records under one Idempotency-Key.
	// The batch's last record then carries the encoded Manifest as its first header, named IdempotencyHeader.
	Upload *Manifest
	// Rejected keeps a pipelined append from overtaking a rejected one. That could happen to a producer that
	// the partition does not know yet, because it may start at any sequence. The field holds the producer's
	// earliest recently rejected append, or nil. The leader sets it; it is not forwarded between nodes.
	Rejected *ProducerSeq
	Pin      Pin
	Link     Link
	Trace    *TraceContext // nil if the append is not sampled for tracing
	// Unchecked is set for Kafka's producers. Their batches are stored even in a closed stream, and must not have
	// record.MarkStream. It is not forwarded between nodes.
	Unchecked bool
}

// Link keeps a forwarded append from overtaking an earlier one that was rejected or lost. The leader accepts the
// append only if it has accepted the one that After names, which must have the same Pin. Otherwise the error is a
// ThrottledError without a delay. Local appends need no Link, because their caller sees each rejection at once.
type Link struct {
	ID    int64 // random, and new for each attempt; 0 if the append has no Link
	After int64 // the ID of the predecessor; 0 if there is none
}

// Pin restricts an append to one leader epoch; in any other epoch the append fails with NotLeaderError. The
// zero Pin allows every epoch. Pins keep pipelined appends in order. If a leader rejects one append, the next
// leader must not accept a later one. Neither must the same leader after an abandoned leadership transfer.
//
// The low 32 bits hold the epoch plus one. The high 32 bits hold PinSince's resumed plus one, or 0 for PinTo.
type Pin int64

// PinTo returns a Pin that allows only the given leader epoch.
func PinTo(epoch int32) Pin { return Pin(uint32(epoch + 1)) }

// PinSince is like PinTo, but the Pin also becomes invalid when the leader abandons a leadership transfer (see
// Resume). resumed is the number of abandoned transfers in this epoch that the caller already knows of.
func PinSince(epoch, resumed int32) Pin { return Pin(resumed+1)<<32 | PinTo(epoch) }

func (p Pin) allows(epoch, resumed int32) bool {
	resumeLimit := int32(p >> 32)
	return p == 0 || int32(p) == epoch+1 && (resumeLimit == 0 || resumeLimit > resumed)
}

// Appended is the result of a successful append.
type Appended struct {
	Offset      int64 // offset of the first record
	LastOffset  int64
	Timestamp   int64 // of the last record, in Unix milliseconds; -1 if the client's timestamp is kept
	Duplicate   bool  // the append is a retry, and Offset is that of the original
	LeaderEpoch int32
	LogStart    int64
	// Lines holds per-record results for a batch of a bulk upload in which some records were stored before. If
	// it is set, Offset, LastOffset and Duplicate must be ignored.
	Lines *LineResults
}

// Isolation is the isolation level of a read, which determines the offset where the read stops.
type Isolation int8

const (
	// ReadUncommitted reads up to the high watermark.
	ReadUncommitted Isolation = 0
	// ReadCommitted reads up to the last stable offset.
	ReadCommitted Isolation = 1
)

// Offsets describes a partition's log at one moment.
type Offsets struct {
	LogStart      int64
	HighWatermark int64
	LastStable    int64
	LogEnd        int64 // includes the leader's staged records; never shown to consumers
	LeaderEpoch   int32
}

// Cycle describes the commit cycle (the store's group commit) that made an append durable. It is used for tracing.
type Cycle struct {
	ID        uint64
	Start     time.Time // when the cycle collected the staged appends
	SyncStart time.Time
	End       time.Time // when the sync returned
	Bytes     int64
	Batches   int
	Journal   bool // written through the journal rather than directly to segments
}

// TraceContext is the trace context of an append, encoded by the protocol adapter. This package
// only passes it to followers, so that their work appears in the trace. It is never persisted.
type TraceContext [25]byte

// Traced is an append that is part of a sampled trace.
type Traced struct {
	Offset  int64 // offset of the append's first record
	Context TraceContext
}

// MaxTraced is the maximum number of traced appends in one fetch response.
const MaxTraced = 64
