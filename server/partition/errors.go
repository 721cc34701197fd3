package partition

import (
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wireerr"
)

// Errors that a partition returns. Match them with errors.Is; the typed errors below carry the
// details. Unless its comment says otherwise, an error means that the request had no effect.
var (
	// ErrNotLeader: this node does not lead the partition; see NotLeaderError.
	ErrNotLeader = errors.New("not the leader of the partition")
	// ErrNotEnoughReplicas: acks=all was requested, but the ISR is smaller than min.insync.replicas. Retryable.
	ErrNotEnoughReplicas = errors.New("not enough in-sync replicas")
	// ErrOutcomeUnknown: the wait ended before the result was known. The append may have been
	// applied, or may still be. Retry with an idempotency key or a producer sequence.
	ErrOutcomeUnknown = wireerr.ErrOutcomeUnknown
	// ErrOffsetNotAvailable: a new leader does not yet know where the committed log ends, because
	// its high watermark has not reached the start of its epoch (KIP-207). Retryable.
	ErrOffsetNotAvailable = errors.New("offset is not available yet")
	// ErrOffsetTrimmed: the offset is below the log start offset; see OffsetTrimmedError.
	ErrOffsetTrimmed = errors.New("offset was trimmed")
	// ErrOffsetBeyondEnd: the offset is above the log end offset; see OffsetBeyondEndError.
	ErrOffsetBeyondEnd = errors.New("offset is beyond the end of the log")
	// ErrThrottled: too many writes are waiting to be committed; see ThrottledError. Retryable.
	ErrThrottled = errors.New("the partition has too many pending writes")
	// ErrDiskFull: the disk is nearly full. Appends are rejected before space actually runs out.
	ErrDiskFull = errors.New("disk is full")
	// ErrReadOnly: the cluster is a standby, or its standby takes over.
	ErrReadOnly = errors.New("the cluster is read-only")
	// ErrMirrored: only the topic's mirror may change it.
	ErrMirrored = errors.New("the topic is a read-only mirror")
	// ErrClosed: this replica is closed. The request can be retried on another node.
	ErrClosed = errors.New("replica is closed")
	// ErrTransactional: only the broker may write control batches, and only a producer with a
	// transactional id may write transactional batches.
	ErrTransactional = errors.New("transactional and control batches are not accepted here")
	// ErrUnconfirmed: the transaction coordinator must first confirm that the batch's transaction
	// is open. The broker handles this error and never returns it to a client.
	ErrUnconfirmed = errors.New("transaction is not confirmed")
	// ErrInTransaction: the append is not transactional, but its producer has an open transaction
	// on this partition (INVALID_TXN_STATE).
	ErrInTransaction = errors.New("the producer has an open transaction on this partition")
	// ErrKeyInTransaction: the append has a condition on a key that an open transaction has written. Retryable.
	ErrKeyInTransaction = errors.New("an open transaction has written the key")
	// ErrLayoutChanged: the sender of a KeyCondition and the leader map keys to different partitions. Retryable.
	ErrLayoutChanged = errors.New("the topic's partitions are being changed")
	// ErrInvalidAppend: an argument is invalid or out of range; the error text names it.
	ErrInvalidAppend = errors.New("invalid append")
	// ErrNotCompacted: a key condition or key lookup was used on a topic that is not compacted.
	ErrNotCompacted = errors.New("topic is not compacted")

	// ErrOffsetConflict: the offset that the append expects (expect_offset) is not the partition's next
	// offset; see OffsetConflictError.
	ErrOffsetConflict = errors.New("offset conflict")
	// ErrFenced: the request's fence token differs from the partition's.
	ErrFenced = errors.New("fenced")
	// ErrStreamClosed means that a key's last record has closed its stream; see StreamClosedError.
	ErrStreamClosed = errors.New("the key's stream is closed")
	// ErrKeyPrecondition: the key's last offset is not the expected one; see KeyPreconditionError.
	ErrKeyPrecondition = errors.New("key precondition failed")
	// ErrSequenceGap: the producer's sequence is not the next one (OUT_OF_ORDER_SEQUENCE_NUMBER); see SequenceGapError.
	ErrSequenceGap = errors.New("sequence gap")
	// ErrDuplicateSequence: the sequence was already appended, but its offset is unknown, because
	// it is older than the producer's last 5 batches or was sent with different batch boundaries.
	ErrDuplicateSequence = errors.New("sequence was appended before")
	// ErrStaleEpoch: the producer has already appended with a newer epoch (INVALID_PRODUCER_EPOCH).
	ErrStaleEpoch = errors.New("stale producer epoch")
	// ErrIdempotencyMismatch: the Idempotency-Key was already used with a different body.
	ErrIdempotencyMismatch = errors.New("idempotency key was used with another body")

	// ErrStaleLeaderEpoch: a replica's request has an older leader epoch than the partition's (FENCED_LEADER_EPOCH).
	ErrStaleLeaderEpoch = errors.New("stale leader epoch")
	// ErrUnknownLeaderEpoch: the request carries a newer leader epoch; this node has not caught up with the
	// metadata (UNKNOWN_LEADER_EPOCH). Retryable.
	ErrUnknownLeaderEpoch = errors.New("unknown leader epoch")
	// ErrStaleBrokerEpoch: the request comes from an older incarnation of the broker (KIP-903).
	ErrStaleBrokerEpoch = errors.New("stale broker epoch")
	// ErrOldLife: the follower may have discarded its log since it sent this fetch; see Fetch.Life.
	ErrOldLife = errors.New("fetch from before the follower left")
	// ErrNotReplica: the broker is not among the partition's replicas.
	ErrNotReplica = errors.New("broker is not a replica of the partition")

	// ErrSnapshot: a state snapshot cannot be decoded. Rebuild the state by replaying the log.
	ErrSnapshot = errors.New("corrupt partition state snapshot")
)

// NotLeaderError is ErrNotLeader with the current leader, as far as this node knows it.
type NotLeaderError struct {
	Leader int32 // node id, or 0 if unknown
	Epoch  int32 // leader epoch
	// Resumed counts the leadership transfers that the leader began and then abandoned in this epoch (see Resume).
	// The node that sent the append must pass this count to PinSince, or its next appends are rejected too.
	Resumed int32
}

func (e *NotLeaderError) Error() string {
	if e.Leader == 0 {
		return fmt.Sprintf("no leader is known for the partition (epoch %d)", e.Epoch)
	}
	return fmt.Sprintf("node %d leads the partition (epoch %d)", e.Leader, e.Epoch)
}

// Is matches ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// OffsetTrimmedError is ErrOffsetTrimmed with the log start offset.
type OffsetTrimmedError struct {
	Offset, LogStart int64
}

func (e *OffsetTrimmedError) Error() string {
	return fmt.Sprintf("offset %d was trimmed: the log starts at %d", e.Offset, e.LogStart)
}

// Is matches ErrOffsetTrimmed.
func (e *OffsetTrimmedError) Is(target error) bool { return target == ErrOffsetTrimmed }

// OffsetBeyondEndError is ErrOffsetBeyondEnd with the high watermark, which is the highest offset
// that a reader should request.
type OffsetBeyondEndError struct {
	Offset, HighWatermark int64
}

func (e *OffsetBeyondEndError) Error() string {
	return fmt.Sprintf("offset %d is beyond the end: the high watermark is %d", e.Offset, e.HighWatermark)
}

// Is matches ErrOffsetBeyondEnd.
func (e *OffsetBeyondEndError) Is(target error) bool { return target == ErrOffsetBeyondEnd }

// ThrottledError is ErrThrottled with a retry delay. If the disk is the bottleneck, the delay estimates how
// long it takes to sync half of the pending data.
type ThrottledError struct {
	RetryAfter time.Duration
}

func (e *ThrottledError) Error() string {
	return fmt.Sprintf("the partition has too many pending writes: retry after %s", e.RetryAfter)
}

// Is matches ErrThrottled.
func (e *ThrottledError) Is(target error) bool { return target == ErrThrottled }

// OffsetConflictError is ErrOffsetConflict with the offset that the record would have received.
type OffsetConflictError struct {
	Expected, Current int64
}

func (e *OffsetConflictError) Error() string {
	return fmt.Sprintf("offset conflict: the next offset is %d, not %d", e.Current, e.Expected)
}

// Is matches ErrOffsetConflict.
func (e *OffsetConflictError) Is(target error) bool { return target == ErrOffsetConflict }

// KeyPreconditionError is ErrKeyPrecondition with the key's last offset.
type KeyPreconditionError struct {
	Current int64 // offset of the key's live value, or NoOffset if it has none
}

func (e *KeyPreconditionError) Error() string {
	if e.Current == NoOffset {
		return "key precondition failed: the key has no value"
	}
	return fmt.Sprintf("key precondition failed: the key was last written at offset %d", e.Current)
}

// Is matches ErrKeyPrecondition.
func (e *KeyPreconditionError) Is(target error) bool { return target == ErrKeyPrecondition }

// StreamClosedError is ErrStreamClosed with the offset of the record that has closed the stream.
type StreamClosedError struct{ Offset int64 }

func (e *StreamClosedError) Error() string {
	return fmt.Sprintf("the record at offset %d has closed the key's stream; write to another key, or erase this key first", e.Offset)
}

// Is matches ErrStreamClosed.
func (e *StreamClosedError) Is(target error) bool { return target == ErrStreamClosed }

// SequenceGapError is ErrSequenceGap with the expected and the received sequence number.
type SequenceGapError struct {
	Expected, Got int32
	// Retriable is set if the gap exists because this node rejected an earlier append. Retrying that append closes it.
	Retriable bool
}

func (e *SequenceGapError) Error() string {
	return fmt.Sprintf("sequence gap: got %d, expected %d", e.Got, e.Expected)
}

// Is matches ErrSequenceGap.
func (e *SequenceGapError) Is(target error) bool { return target == ErrSequenceGap }
