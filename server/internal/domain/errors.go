package domain

import (
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// The reasons why the broker rejects or fails a request. An adapter maps each one to its protocol with errors.Is.
// The typed errors below match their sentinel and add details. A condition that package partition also has uses that
// package's sentinel. Other errors of the partition, the log, the record codec and the metadata log are wrapped, so
// their own sentinels match too.
//
// The request was not applied, unless the error's comment says otherwise.
var (
	// ErrUnknownTopic: no topic has that name (or id).
	ErrUnknownTopic = errors.New("unknown topic")
	// ErrUnknownPartition: the topic has no partition of that number.
	ErrUnknownPartition = errors.New("unknown partition")
	// ErrTopicExists: the name is taken.
	ErrTopicExists = errors.New("topic already exists")
	// ErrInvalidTopic: the name breaks Kafka's rule.
	ErrInvalidTopic = errors.New("invalid topic name")
	// ErrReservedTopic: the topic or its name is reserved for the broker.
	ErrReservedTopic = errors.New("topic name is reserved")
	// ErrInvalidConfig: an unknown topic config or a value out of its range.
	ErrInvalidConfig = topicconfig.ErrInvalid
	// ErrInvalidPartitions: a partition count that is out of range, lower
	// than the topic's, or would move the keys of a compacted topic.
	ErrInvalidPartitions = errors.New("invalid partition count")
	// ErrInvalidReplication: a replication factor that is out of range, or an inconsistent assignment.
	ErrInvalidReplication = errors.New("invalid replication factor")
	// ErrNotEnoughBrokers: fewer nodes are registered than the replication factor. Retryable, as more may join.
	ErrNotEnoughBrokers = errors.New("not enough nodes for all replicas")
	// ErrOffsetTrimmed: the offset is below the log's start; see OffsetTrimmedError.
	ErrOffsetTrimmed = partition.ErrOffsetTrimmed
	// ErrOffsetBeyondEnd: the offset is above the log's end; see OffsetBeyondEndError.
	ErrOffsetBeyondEnd = partition.ErrOffsetBeyondEnd
	// ErrNotLeader: another node leads the partition; see NotLeaderError. Retryable on that node.
	ErrNotLeader = partition.ErrNotLeader
	// ErrNoLeader: the partition has no leader now. Retryable.
	ErrNoLeader = errors.New("partition has no leader")
	// ErrNotCompacted: the operation needs a topic with cleanup.policy=compact.
	ErrNotCompacted = partition.ErrNotCompacted
	// ErrUnknownKey: the compacted topic holds no live value for the key.
	ErrUnknownKey = errors.New("unknown key")
	// ErrShuttingDown: the node is shutting down. Retryable on another node.
	ErrShuttingDown = errors.New("the node is shutting down")
	// ErrDiskFull: the disk is almost full, so appends are rejected. Reads work. Retryable once space is freed.
	ErrDiskFull = partition.ErrDiskFull
	// ErrThrottled: too much is in flight; see ThrottledError. Retryable.
	ErrThrottled = partition.ErrThrottled
	// ErrOutcomeUnknown: the wait ended before the response arrived, so the request may have been applied or may still
	// be. Retryable if the request is idempotent.
	ErrOutcomeUnknown = partition.ErrOutcomeUnknown
	// ErrTransactional: only the coordinator may write transactional and control batches.
	ErrTransactional = partition.ErrTransactional
	// ErrUnavailable: the metadata log has no controller, or has not caught up. Retryable.
	ErrUnavailable = errors.New("metadata is unavailable")
	// ErrTooLarge: the record or batch is above the topic's max.message.bytes.
	ErrTooLarge = errors.New("record is larger than max.message.bytes")
	// ErrUnknownNode: no member of the cluster has that id.
	ErrUnknownNode = errors.New("unknown node")
	// ErrNodeState: the node's state does not allow the operation, such as its removal. The text says what to do.
	ErrNodeState = errors.New("the node's state does not allow this operation")
	// ErrNotEmpty: a restore needs a cluster without topics, or an interrupted restore of the same backup.
	ErrNotEmpty = errors.New("the cluster is not empty")
	// ErrNotRestoring: the partition, or the cluster, is not being restored.
	ErrNotRestoring = errors.New("no restore is in progress")
	// ErrNotAdmitted: the coordinator did not confirm that the transaction is open. Its error is wrapped too.
	ErrNotAdmitted = errors.New("the batch's transaction is not known to be open")
	// ErrInvalidProducer: a producer name that is empty or too long.
	ErrInvalidProducer = errors.New("invalid producer name")
)

// Errors that the partition raises and the broker passes on.
type (
	// OffsetTrimmedError is ErrOffsetTrimmed with the log's start.
	OffsetTrimmedError = partition.OffsetTrimmedError
	// OffsetBeyondEndError is ErrOffsetBeyondEnd with the high watermark.
	OffsetBeyondEndError = partition.OffsetBeyondEndError
	// ThrottledError is ErrThrottled with the time to wait before a retry.
	ThrottledError = partition.ThrottledError
)

// NotLeaderError is ErrNotLeader with the last known leader and its advertised HTTP address.
type NotLeaderError struct {
	Leader NodeID
	Addr   string
}

func (e *NotLeaderError) Error() string {
	return fmt.Sprintf("node %d (%s) leads the partition", e.Leader, e.Addr)
}

// Is matches ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// TimestampError is partition.ErrInvalidAppend for a timestamp too far from the broker's clock (KIP-937).
type TimestampError struct{ reason string }

func (e *TimestampError) Error() string { return "invalid append: " + e.reason }

// Is matches partition.ErrInvalidAppend.
func (e *TimestampError) Is(target error) bool { return target == partition.ErrInvalidAppend }

// NewTimestampError returns a TimestampError with a formatted reason.
func NewTimestampError(format string, args ...any) error {
	return &TimestampError{reason: fmt.Sprintf(format, args...)}
}

// FailoverTime is how long a request waits for a partition's next leader. It covers the
// detection of the failure and the election, with a margin.
const FailoverTime = 5 * time.Second

// LeaderMoved reports whether an error was caused by a change of leader. Nothing was applied
// then, and a retry may succeed.
func LeaderMoved(err error) bool {
	if err == nil || errors.Is(err, ErrOutcomeUnknown) {
		return false
	}
	return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotLeader) ||
		errors.Is(err, partition.ErrOffsetNotAvailable) ||
		errors.Is(err, partition.ErrStaleLeaderEpoch) || errors.Is(err, partition.ErrUnknownLeaderEpoch)
}
