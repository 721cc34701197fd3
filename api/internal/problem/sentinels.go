package problem

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// mapping assigns a problem code to a sentinel error.
type mapping struct {
	sentinel error
	code     string
}

// sentinels covers every exported Err… of the packages that the API calls; a test parses their sources and fails
// if one is missing. The first match wins, so a specific sentinel comes before the one that it wraps, and an
// unknown outcome before its cause.
var sentinels = [...]mapping{
	{partition.ErrOutcomeUnknown, CodeOutcomeUnknown},
	{raft.ErrOutcomeUnknown, CodeOutcomeUnknown},
	{plog.ErrFailed, CodeStoreFailed},
	{plog.ErrCorrupt, CodeCorruptLog},
	{server.ErrObjectDamaged, CodeCorruptLog},

	{middleware.ErrHostNotAllowed, CodeHostNotAllowed},
	{middleware.ErrCrossOrigin, CodeCrossOrigin},
	{middleware.ErrBodyTooLarge, CodeBodyTooLarge},
	{middleware.ErrDecompressedTooLarge, CodeDecompressedTooLarge},
	{middleware.ErrTooManyBytes, CodeTooManyBytes},
	{budget.ErrFull, CodeTooManyBytes},
	{budget.ErrAborted, CodeTooManyBytes},
	{middleware.ErrUnsupportedEncoding, CodeUnsupportedEncoding},
	{middleware.ErrInvalidCompression, CodeInvalidCompression},
	{middleware.ErrPanic, CodeInternal},

	{auth.ErrCredentials, CodeInvalidCredentials},
	{auth.ErrInvalid, CodeBadRequest},
	{auth.ErrWeakPassword, CodeWeakPassword},
	{auth.ErrSASL, CodeInvalidCredentials},
	{security.ErrUnauthenticated, CodeUnauthenticated},
	{security.ErrExpired, CodeCredentialsExpired},
	{security.ErrForbidden, CodeForbidden},
	{security.ErrTooManyLogins, CodeTooManyLogins},
	{security.ErrProvider, CodeIdentityProvider},
	{auth.ErrRetryLogin, CodeTooManyLogins}, // after the two errors that wrap it
	{security.ErrNoProvider, CodeNotFound},
	{security.ErrUnknownUser, CodeUnknownUser},
	{security.ErrExists, CodeUserExists},
	{security.ErrNotReady, CodeSecurityNotReady},

	{server.ErrUnknownTopic, CodeUnknownTopic},
	{server.ErrUnknownPartition, CodeUnknownPartition},
	{server.ErrTopicExists, CodeTopicExists},
	{server.ErrInvalidTopic, CodeInvalidTopic},
	{server.ErrReservedTopic, CodeReservedTopic},
	{server.ErrInvalidConfig, CodeInvalidConfig},
	{server.ErrInvalidPartitions, CodeInvalidPartitions},
	{server.ErrInvalidReplication, CodeInvalidReplication},
	{server.ErrNotEnoughBrokers, CodeNotEnoughBrokers},
	{server.ErrNoLeader, CodeNoLeader},
	{server.ErrUnknownKey, CodeUnknownKey},
	{server.ErrShuttingDown, CodeShuttingDown},
	{server.ErrUnavailable, CodeNoController},
	{server.ErrTooLarge, CodeRecordTooLarge},
	{server.ErrUnknownNode, CodeUnknownNode},
	{server.ErrNodeState, CodeNodeState},
	{server.ErrNotEmpty, CodeClusterNotEmpty},
	{server.ErrNoObjectStore, CodeObjectStoreNotConfigured},
	{server.ErrObjectStoreTaken, CodeObjectStoreTaken},
	{server.ErrObjectStoreUnavailable, CodeObjectStoreUnavailable},
	{server.ErrUnknownRestorePoint, CodeUnknownRestorePoint},
	{server.ErrUnusableRestorePoint, CodeUnusableRestorePoint},
	{server.ErrNotRestoring, CodeNotRestoring},
	{server.ErrInvalidProducer, CodeInvalidProducer},
	{server.ErrNeedsValidation, CodeInternal},

	{server.ErrInvalidMirror, CodeInvalidMirror},
	{server.ErrUnknownMirror, CodeUnknownMirror},
	{partition.ErrReadOnly, CodeReadOnly},
	{partition.ErrMirrored, CodeMirroredTopic},
	{server.ErrMirrorActive, CodeMirrorActive},
	{server.ErrPromotionBlocked, CodePromotionBlocked},
	{server.ErrMirrorExists, CodeMirrorExists},
	{server.ErrSourceUnavailable, CodeSourceUnavailable},

	{schema.ErrInvalidRecord, CodeInvalidSchema},
	{schema.ErrNoEncoder, CodeSchemaNotFound},

	{shard.ErrLoading, CodeCoordinatorLoading},
	{shard.ErrNotCoordinator, CodeNoCoordinator},
	{shard.ErrUnavailable, CodeNoCoordinator},
	{group.ErrNotEmpty, CodeGroupNotEmpty},
	{group.ErrSubscribed, CodeGroupNotEmpty},
	{group.ErrIllegalGeneration, CodeFencedGeneration},
	{group.ErrUnknownMember, CodeUnknownMember},
	{group.ErrUnknownGroup, CodeUnknownGroup},
	{group.ErrInvalidGroup, CodeInvalidGroup},
	{group.ErrFencedInstance, CodeFencedInstance},
	{group.ErrInconsistentProtocol, CodeInconsistentProtocol},
	{group.ErrFull, CodeGroupFull},
	{group.ErrFencedEpoch, CodeFencedGeneration},
	{group.ErrStaleEpoch, CodeFencedGeneration},
	{group.ErrUnreleasedInstance, CodeFencedInstance},
	{group.ErrUnsupportedAssignor, CodeBadRequest},
	{group.ErrOldRequest, CodeBadRequest},
	{group.ErrInvalidRegex, CodeBadRequest},
	{group.ErrRebalance, CodeGroupRebalancing},
	{group.ErrInvalidAck, CodeInvalidAck},
	{group.ErrForeignAck, CodeInvalidAck},
	{group.ErrInvalidSession, CodeBadRequest},
	{group.ErrMemberIDRequired, CodeBadRequest},
	{group.ErrMetadataTooLarge, CodeBadRequest},
	{group.ErrCorrupt, CodeInternal},

	{coordinator.ErrQueueName, CodeNameInUse},
	{coordinator.ErrAcknowledged, CodeAcknowledged},
	{push.ErrDestination, CodeInvalidField},

	{queue.ErrUnknownQueue, CodeUnknownQueue},
	{queue.ErrInvalidSettings, CodeInvalidQueue},
	{queue.ErrNameInUse, CodeNameInUse},
	{queue.ErrTooManyQueues, CodeTooManyQueues},
	{queue.ErrNotUpgraded, CodeNotUpgraded},
	{queue.ErrNotSubscribed, CodeInvalidQueue},
	{queue.ErrInvalidReceipt, CodeInvalidReceipt},
	{queue.ErrJobState, CodeJobState},
	{queue.ErrUnknownJob, CodeUnknownRecord},
	{queue.ErrLockExpired, CodeLockExpired},
	{queue.ErrBeyondRetention, CodeInvalidField},

	{server.ErrUnknownSchedule, CodeUnknownSchedule},
	{server.ErrTooManySchedules, CodeTooManySchedules},
	{server.ErrKeysNotUpgraded, CodeNotUpgraded},
	{server.ErrSchedulesNotUpgraded, CodeNotUpgraded},
	{server.ErrScheduleOwnerDenied, CodeForbidden},

	{transactions.ErrUnsupported, CodeNoCoordinator},
	{transactions.ErrOtherRequest, CodeIdempotencyMismatch},
	{transactions.ErrInProgress, CodeInProgress},
	{txn.ErrFenced, CodeStaleProducerEpoch},
	{txn.ErrInvalidEpoch, CodeStaleProducerEpoch},
	{txn.ErrUnknownProducer, CodeStaleProducerEpoch},
	{txn.ErrConcurrent, CodeInTransaction},
	{txn.ErrInvalidState, CodeConflict},
	{txn.ErrAbortable, CodeConflict},
	{txn.ErrInvalidTimeout, CodeBadRequest},
	{txn.ErrUnknownID, CodeUnknownTransaction},
	{txn.ErrInvalidID, CodeBadRequest},
	{txn.ErrOldConnection, CodeConflict},
	{txn.ErrCorrupt, CodeInternal},
	{server.ErrNotAdmitted, CodeConflict},
	{partition.ErrUnconfirmed, CodeInternal},
	{partition.ErrInTransaction, CodeInTransaction},
	{partition.ErrKeyInTransaction, CodeInTransaction},

	{partition.ErrNotLeader, CodeNotLeader},
	{partition.ErrNotEnoughReplicas, CodeNotEnoughReplicas},
	{partition.ErrOffsetNotAvailable, CodeOffsetNotAvailable},
	{partition.ErrOffsetTrimmed, CodeOffsetTrimmed},
	{partition.ErrOffsetBeyondEnd, CodeOffsetBeyondEnd},
	{partition.ErrThrottled, CodeThrottled},
	{partition.ErrDiskFull, CodeDiskFull},
	{partition.ErrClosed, CodeShuttingDown},
	{partition.ErrTransactional, CodeTransactional},
	{partition.ErrInvalidAppend, CodeBadRequest},
	{partition.ErrLayoutChanged, CodeConflict},
	{partition.ErrNotCompacted, CodeNotCompacted},
	{partition.ErrOffsetConflict, CodeOffsetConflict},
	{partition.ErrFenced, CodeFenced},
	{partition.ErrKeyPrecondition, CodeKeyPrecondition},
	{partition.ErrStreamClosed, CodeStreamClosed},
	{partition.ErrSequenceGap, CodeSequenceGap},
	{partition.ErrDuplicateSequence, CodeDuplicateSequence},
	{partition.ErrStaleEpoch, CodeStaleProducerEpoch},
	{partition.ErrIdempotencyMismatch, CodeIdempotencyMismatch},
	{partition.ErrStaleLeaderEpoch, CodeNotLeader},
	{partition.ErrUnknownLeaderEpoch, CodeNotLeader},
	{partition.ErrStaleBrokerEpoch, CodeNotLeader},
	{partition.ErrOldLife, CodeNotLeader},
	{partition.ErrNotReplica, CodeNotLeader},
	{partition.ErrSnapshot, CodeInternal},

	{record.ErrTooLarge, CodeRecordTooLarge},
	{record.ErrShort, CodeCorruptBatch},
	{record.ErrLength, CodeCorruptBatch},
	{record.ErrCRC, CodeCorruptBatch},
	{record.ErrDecompress, CodeCorruptBatch},
	{record.ErrRecord, CodeCorruptBatch},
	{record.ErrCorrupt, CodeCorruptBatch},
	{record.ErrMagic, CodeInvalidBatch},
	{record.ErrCodec, CodeInvalidBatch},
	{record.ErrCount, CodeInvalidBatch},
	{record.ErrOffsets, CodeInvalidBatch},
	{record.ErrSequence, CodeInvalidBatch},
	{record.ErrAttributes, CodeInvalidBatch},
	{record.ErrTooMany, CodeInvalidBatch},
	{record.ErrNullKey, CodeInvalidBatch},
	{record.ErrInvalid, CodeInvalidBatch},

	{meta.ErrTopicExists, CodeTopicExists},
	{meta.ErrUnknownTopic, CodeUnknownTopic},
	{meta.ErrUnknownPartition, CodeUnknownPartition},
	{meta.ErrUnknownBroker, CodeUnknownNode},
	{meta.ErrStaleBrokerEpoch, CodeNotLeader},
	{meta.ErrStaleLeaderEpoch, CodeConflict},
	{meta.ErrStalePartitionEpoch, CodeConflict},
	{meta.ErrIneligibleReplica, CodeConflict},
	{meta.ErrNotEnoughBrokers, CodeNotEnoughBrokers},
	{meta.ErrInvalidCommand, CodeBadRequest},
	{meta.ErrConflict, CodeConflict},
	{meta.ErrNoElection, CodeConflict},
	{meta.ErrRequestExpired, CodeOutcomeUnknown},
	{meta.ErrOvertaken, CodeConflict},
	{meta.ErrNotAgreed, CodeSecurityNotReady},
	{meta.ErrCorrupt, CodeInternal},
	{meta.ErrVersion, CodeInternal},

	{plog.ErrTrimmed, CodeOffsetTrimmed},
	{plog.ErrBeyondEnd, CodeOffsetBeyondEnd},
	{plog.ErrUnknownLog, CodeNotLeader},
	{plog.ErrStaleIncarnation, CodeNotLeader},
	{plog.ErrDeleted, CodeUnknownTopic},
	{plog.ErrDiskFull, CodeDiskFull},
	{plog.ErrUnstable, CodeThrottled},
	{plog.ErrBacklog, CodeThrottled},
	{plog.ErrClosed, CodeShuttingDown},
	{plog.ErrFormat, CodeInternal},
	{replica.ErrGap, CodeInternal},

	{raft.ErrNotController, CodeNoController},
	{raft.ErrNoController, CodeNoController},
	{raft.ErrBusy, CodeThrottled},
	{raft.ErrClosed, CodeShuttingDown},
	{raft.ErrUnknownNode, CodeUnknownNode},
	{raft.ErrLastVoter, CodeNodeState},
	{raft.ErrDiskFull, CodeDiskFull},
	{raft.ErrCorrupt, CodeInternal},
	{raft.ErrForeign, CodeInternal},
	{raft.ErrNodeIDTaken, CodeInternal},
	{raft.ErrStranded, CodeNoController},

	{context.DeadlineExceeded, CodeOutcomeUnknown},
	{context.Canceled, CodeCanceled},
}

// Translate turns an error of the layers below into an Error.
func Translate(err error) *Error {
	for i := range sentinels {
		if !errors.Is(err, sentinels[i].sentinel) {
			continue
		}
		e := &Error{Code: sentinels[i].code, Detail: err.Error(), Cause: err}
		fillMembers(e, err)
		if e.Code == CodeInternal {
			e.Detail = InternalDetail
		}
		return e
	}
	return &Error{Code: CodeInternal, Detail: InternalDetail, Cause: err}
}

// fillMembers copies the fields of typed errors into e.
func fillMembers(e *Error, err error) {
	var (
		trimmed   *server.OffsetTrimmedError
		beyond    *server.OffsetBeyondEndError
		notLeader *server.NotLeaderError
		tooBig    *middleware.BodyTooLargeError
		inflated  *middleware.DecompressedTooLargeError
		bytes     *middleware.TooManyBytesError
		throttled *server.ThrottledError
		conflict  *partition.OffsetConflictError
		key       *partition.KeyPreconditionError
		closed    *partition.StreamClosedError
		gap       *partition.SequenceGapError
		follower  *partition.NotLeaderError
	)
	switch {
	case errors.As(err, &trimmed):
		e.Members.LogStartOffset = &trimmed.LogStart
	case errors.As(err, &beyond):
		e.Members.HighWatermark = &beyond.HighWatermark
	case errors.As(err, &notLeader):
		e.Members.Leader, e.Members.LeaderURL = &notLeader.Leader, notLeader.Addr
	case errors.As(err, &throttled):
		e.RetryAfter = throttled.RetryAfter
	case errors.As(err, &tooBig):
		e.Members.Limit = &tooBig.Limit
	case errors.As(err, &inflated) && inflated.Limit > 0:
		e.Members.Limit = &inflated.Limit
	case errors.As(err, &bytes):
		e.Members.Limit, e.RetryAfter = &bytes.Limit, bytes.RetryAfter
	case errors.As(err, &conflict):
		e.Members.CurrentOffset = &conflict.Current
	case errors.As(err, &key) && key.Current != partition.NoOffset:
		e.Members.CurrentOffset = &key.Current
	case errors.As(err, &closed):
		e.Members.CurrentOffset = &closed.Offset
	case errors.As(err, &gap):
		e.Members.ExpectedSeq = new(int64(gap.Expected))
	case errors.As(err, &follower) && follower.Leader == 0:
		e.Code = CodeNoLeader
	case errors.As(err, &follower):
		e.Members.Leader = &follower.Leader
	}
}
