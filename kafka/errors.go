package kafka

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// mapping pairs a sentinel error with its Kafka error code.
type mapping struct {
	sentinel error
	code     int16
}

// sentinels maps errors to Kafka error codes. It must list every exported Err variable of the packages that the
// listener uses, and a test checks that. The first match wins. An error that wraps another, as ErrOutcomeUnknown wraps
// its cause, must therefore come before the wrapped one.
//
// An error without a Kafka equivalent gets a code that makes clients react correctly. A
// temporary condition gets a retriable code: NOT_LEADER_OR_FOLLOWER if the client must refresh
// its metadata, and otherwise REQUEST_TIMED_OUT.
var sentinels = [...]mapping{
	{shard.ErrNotCoordinator, codeNotCoordinator},
	{shard.ErrLoading, codeCoordinatorLoading},
	{shard.ErrUnavailable, codeCoordinatorNotAvailable},
	{group.ErrUnknownMember, codeUnknownMember},
	{group.ErrIllegalGeneration, codeIllegalGeneration},
	{group.ErrMemberIDRequired, codeMemberIDRequired},
	{group.ErrRebalance, codeRebalance},
	{group.ErrInconsistentProtocol, codeInconsistentProtocol},
	{group.ErrFencedInstance, codeFencedInstance},
	{group.ErrInvalidSession, codeInvalidSession},
	{group.ErrFull, codeGroupFull},
	{group.ErrNotEmpty, codeNonEmptyGroup},
	{group.ErrSubscribed, codeGroupSubscribed},
	{group.ErrUnknownGroup, codeUnknownGroup},
	{group.ErrInvalidGroup, codeInvalidGroup},
	{group.ErrFencedEpoch, codeFencedMemberEpoch},
	{group.ErrStaleEpoch, codeStaleMemberEpoch},
	{group.ErrUnreleasedInstance, codeUnreleasedInstance},
	{group.ErrUnsupportedAssignor, codeUnsupportedAssignor},
	{group.ErrOldRequest, codeUnsupportedVersion},
	{group.ErrInvalidRegex, codeInvalidRegex},
	{group.ErrMetadataTooLarge, codeMetadataTooLarge},
	{group.ErrCorrupt, codeCoordinatorNotAvailable},
	{group.ErrInvalidAck, codeInvalidRequest}, // occurs only in the HTTP API
	{group.ErrForeignAck, codeInvalidRequest},

	{coordinator.ErrQueueName, codeUnknownGroup},
	{coordinator.ErrAcknowledged, codeInvalidRequest}, // occurs only in the HTTP API

	{queue.ErrUnknownQueue, codeUnknownGroup},
	{queue.ErrInvalidSettings, codeInvalidRequest},
	{queue.ErrNameInUse, codeUnknownGroup}, // the same code as for any group of the wrong type
	{queue.ErrTooManyQueues, codeGroupFull},
	{queue.ErrNotUpgraded, codeUnsupportedVersion},
	{server.ErrKeysNotUpgraded, codeUnsupportedVersion},
	{queue.ErrNotSubscribed, codeUnknownTopic},
	{queue.ErrInvalidReceipt, codeInvalidRequest},  // occurs only in the HTTP API
	{queue.ErrBeyondRetention, codeInvalidRequest}, // occurs only in the HTTP API
	{queue.ErrUnknownJob, codeInvalidRequest},      // occurs only in the HTTP API
	{queue.ErrJobState, codeInvalidRequest},        // occurs only in the HTTP API
	{queue.ErrLockExpired, codeInvalidRecordState},

	{transactions.ErrUnsupported, codeInvalidRequest},
	{transactions.ErrOtherRequest, codeInvalidRequest}, // occurs only in the HTTP API
	{transactions.ErrInProgress, codeConcurrentTransactions},
	{txn.ErrFenced, codeProducerFenced},
	{txn.ErrInvalidEpoch, codeInvalidProducerEpoch},
	{txn.ErrUnknownProducer, codeInvalidProducerMapping},
	{txn.ErrConcurrent, codeConcurrentTransactions},
	{txn.ErrInvalidState, codeInvalidTxnState},
	{txn.ErrAbortable, codeTransactionAbortable},
	{txn.ErrInvalidTimeout, codeInvalidTxnTimeout},
	{txn.ErrUnknownID, codeUnknownTransactionalID},
	{txn.ErrInvalidID, codeInvalidRequest},
	{txn.ErrOldConnection, codeRequestTimedOut}, // not sent: the connection is closed instead
	{txn.ErrCorrupt, codeCoordinatorNotAvailable},

	{partition.ErrOutcomeUnknown, codeRequestTimedOut},
	{raft.ErrOutcomeUnknown, codeRequestTimedOut},
	{plog.ErrFailed, codeStorageError},
	{plog.ErrCorrupt, codeStorageError},
	{server.ErrObjectDamaged, codeStorageError},
	{server.ErrObjectStoreUnavailable, codeStorageError},

	{server.ErrUnknownTopic, codeUnknownTopic},
	{server.ErrUnknownPartition, codeUnknownTopic},
	{server.ErrTopicExists, codeTopicExists},
	{server.ErrInvalidTopic, codeInvalidTopic},
	{server.ErrReservedTopic, codeInvalidTopic},
	{server.ErrInvalidConfig, codeInvalidConfig},
	{server.ErrInvalidPartitions, codeInvalidPartitions},
	{server.ErrInvalidReplication, codeInvalidReplication},
	{server.ErrNotEnoughBrokers, codeInvalidReplication},
	{server.ErrNoLeader, codeNotLeader},
	{server.ErrUnknownKey, codeInvalidRequest},
	{server.ErrShuttingDown, codeNotLeader},
	{server.ErrUnavailable, codeRequestTimedOut},
	{server.ErrTooLarge, codeMessageTooLarge},
	{server.ErrInvalidProducer, codeInvalidRequest},
	{server.ErrNeedsValidation, codeInvalidRecord},
	{schema.ErrInvalidRecord, codeInvalidRecord},
	{schema.ErrNoEncoder, codeInvalidRecord},
	{server.ErrUnknownNode, codeBrokerNotAvailable},
	{server.ErrNodeState, codeInvalidRequest},
	{server.ErrNotEmpty, codeInvalidRequest},
	{server.ErrNotRestoring, codeInvalidRequest},
	{server.ErrNotAdmitted, codeNotEnoughReplicas},

	{partition.ErrNotLeader, codeNotLeader},
	{partition.ErrNotEnoughReplicas, codeNotEnoughReplicas},
	{partition.ErrOffsetNotAvailable, codeOffsetNotAvailable},
	{partition.ErrOffsetTrimmed, codeOffsetOutOfRange},
	{partition.ErrOffsetBeyondEnd, codeOffsetOutOfRange},
	{partition.ErrThrottled, codeRequestTimedOut},
	{partition.ErrDiskFull, codeStorageError},
	{partition.ErrReadOnly, codeNotEnoughReplicas}, // producers must retry, because a fence can end
	{partition.ErrMirrored, codePolicyViolation},
	{partition.ErrClosed, codeNotLeader},
	{partition.ErrTransactional, codeInvalidRecord},
	{partition.ErrUnconfirmed, codeNotEnoughReplicas},
	{partition.ErrInTransaction, codeInvalidTxnState},
	{partition.ErrKeyInTransaction, codeConcurrentTransactions},
	{partition.ErrLayoutChanged, codeConcurrentTransactions},
	{partition.ErrInvalidAppend, codeInvalidRecord},
	{partition.ErrNotCompacted, codeInvalidRequest},
	{partition.ErrOffsetConflict, codeInvalidRequest},
	{partition.ErrFenced, codeInvalidRequest},
	{partition.ErrKeyPrecondition, codeInvalidRequest},
	{partition.ErrStreamClosed, codeInvalidRequest},
	{partition.ErrSequenceGap, codeOutOfOrderSequence},
	{partition.ErrDuplicateSequence, codeDuplicateSequence},
	{partition.ErrStaleEpoch, codeInvalidProducerEpoch},
	{partition.ErrIdempotencyMismatch, codeInvalidRequest},
	{partition.ErrStaleLeaderEpoch, codeFencedLeaderEpoch},
	{partition.ErrUnknownLeaderEpoch, codeUnknownLeaderEpoch},
	{partition.ErrStaleBrokerEpoch, codeStaleBrokerEpoch},
	{partition.ErrOldLife, codeNotLeader},
	{partition.ErrNotReplica, codeNotLeader},
	{partition.ErrSnapshot, codeUnknown},
	{replica.ErrGap, codeUnknown},

	{record.ErrTooLarge, codeMessageTooLarge},
	{record.ErrCodec, codeUnsupportedCompression},
	// The next two errors mean that the producer built a bad batch, as its checksum is valid. A retry cannot help.
	{record.ErrDecompress, codeInvalidRecord},
	{record.ErrRecord, codeInvalidRecord},
	{record.ErrShort, codeCorruptMessage},
	{record.ErrLength, codeCorruptMessage},
	{record.ErrCRC, codeCorruptMessage},
	{record.ErrCorrupt, codeCorruptMessage},
	{record.ErrMagic, codeInvalidRecord},
	{record.ErrCount, codeInvalidRecord},
	{record.ErrOffsets, codeInvalidRecord},
	{record.ErrSequence, codeInvalidRecord},
	{record.ErrAttributes, codeInvalidRecord},
	{record.ErrTooMany, codeInvalidRecord},
	{record.ErrNullKey, codeInvalidRecord},
	{record.ErrInvalid, codeInvalidRecord},

	{meta.ErrTopicExists, codeTopicExists},
	{meta.ErrUnknownTopic, codeUnknownTopic},
	{meta.ErrUnknownPartition, codeUnknownTopic},
	{meta.ErrUnknownBroker, codeBrokerNotAvailable},
	{meta.ErrStaleBrokerEpoch, codeStaleBrokerEpoch},
	{meta.ErrStaleLeaderEpoch, codeNotLeader},
	{meta.ErrStalePartitionEpoch, codeRequestTimedOut},
	{meta.ErrIneligibleReplica, codeInvalidAssignment},
	{meta.ErrNotEnoughBrokers, codeInvalidReplication},
	{meta.ErrInvalidCommand, codeInvalidRequest},
	{meta.ErrConflict, codeRequestTimedOut},
	{meta.ErrNoElection, codeLeaderNotAvailable},
	{meta.ErrRequestExpired, codeRequestTimedOut},
	{meta.ErrOvertaken, codeRequestTimedOut},
	{meta.ErrNotAgreed, codeInvalidRequest},
	{meta.ErrCorrupt, codeUnknown},
	{meta.ErrVersion, codeUnknown},

	{plog.ErrTrimmed, codeOffsetOutOfRange},
	{plog.ErrBeyondEnd, codeOffsetOutOfRange},
	{plog.ErrUnknownLog, codeNotLeader},
	{plog.ErrStaleIncarnation, codeNotLeader},
	{plog.ErrDeleted, codeUnknownTopic},
	{plog.ErrDiskFull, codeStorageError},
	{plog.ErrUnstable, codeRequestTimedOut},
	{plog.ErrBacklog, codeRequestTimedOut},
	{plog.ErrClosed, codeNotLeader},
	{plog.ErrFormat, codeStorageError},

	{raft.ErrNotController, codeRequestTimedOut},
	{raft.ErrNoController, codeRequestTimedOut},
	{raft.ErrStranded, codeRequestTimedOut},
	{raft.ErrBusy, codeRequestTimedOut},
	{raft.ErrClosed, codeRequestTimedOut},
	{raft.ErrUnknownNode, codeBrokerNotAvailable},
	{raft.ErrLastVoter, codeInvalidRequest},
	{raft.ErrDiskFull, codeStorageError},
	{raft.ErrCorrupt, codeUnknown},
	{raft.ErrForeign, codeUnknown},
	{raft.ErrNodeIDTaken, codeUnknown},

	{ErrForbidden, codeClusterForbidden},
	{ErrUnknownUser, codeUnknownResource},
	{ErrUnacceptable, codeUnacceptableCredential},
	{ErrUnknownToken, codeUnknownToken},
	{ErrTokenOwner, codeTokenOwner},
	{ErrTokenRequest, codeTokenRequest},
	{ErrTokenForbidden, codeTokenForbidden},
	{ErrTokenExpired, codeTokenExpired},
	{auth.ErrInvalid, codeInvalidRequest},

	{context.DeadlineExceeded, codeRequestTimedOut},
	{context.Canceled, codeRequestTimedOut},
}

// codeOf returns the Kafka error code for err: NONE for nil, and UNKNOWN_SERVER_ERROR if it is not mapped.
func codeOf(err error) int16 {
	if err == nil {
		return codeNone
	}
	if _, ok := errors.AsType[*server.TimestampError](err); ok {
		return codeInvalidTimestamp
	}
	// If the producer's retry will close a sequence gap, return a retriable code. OUT_OF_ORDER_SEQUENCE_NUMBER could
	// make librdkafka start a new producer epoch and resend batches that are already stored.
	if gap, ok := errors.AsType[*partition.SequenceGapError](err); ok && gap.Retriable {
		return codeNotEnoughReplicas
	}
	// Clients would retry a retriable code for days without telling the application.
	if clientStateFull(err) {
		return codePolicyViolation
	}
	if denied, ok := errors.AsType[*permissionError](err); ok {
		return denied.code()
	}
	for i := range sentinels {
		if errors.Is(err, sentinels[i].sentinel) {
			return sentinels[i].code
		}
	}
	return codeUnknown
}

// clientStateFull reports whether err is a rejection because of --client-state-bytes.
func clientStateFull(err error) bool {
	_, names := errors.AsType[*server.ClientStateError](err)
	_, producers := errors.AsType[*replica.ProducerLimitError](err)
	return names || producers
}

// message returns the error message for a response. The text of an unmapped error is not sent to clients.
func message(err error) *string {
	if err == nil {
		return nil
	}
	text := err.Error()
	if codeOf(err) == codeUnknown {
		text = "unexpected error; see the node's log"
	}
	return &text
}
