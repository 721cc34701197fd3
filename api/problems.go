package api

import "github.com/chroniklog/chronik/api/internal/problem"

// The types of error responses (RFC 9457). Package internal/problem implements them.
type (
	// Problem is the body of an error response.
	Problem = problem.Problem
	// Members are the fields of a Problem that only some codes have.
	Members = problem.Members
	// Error is an error that the HTTP API itself detects, such as invalid input.
	Error = problem.Error
	// Outcome says whether a failed request changed anything.
	Outcome = problem.Outcome
)

// The values of Outcome.
const (
	NotApplied = problem.NotApplied
	Unknown    = problem.Unknown
)

// The problem codes that earlier releases exported. New codes are declared only in package internal/problem.
//
// Deprecated: The list is incomplete. Compare a problem's code with the strings in docs/reference/ERRORS.md.
const (
	CodeBadRequest           = problem.CodeBadRequest
	CodeInvalidJSON          = problem.CodeInvalidJSON
	CodeUnknownField         = problem.CodeUnknownField
	CodeInvalidField         = problem.CodeInvalidField
	CodeUnknownParameter     = problem.CodeUnknownParameter
	CodeInvalidParameter     = problem.CodeInvalidParameter
	CodeInvalidEncoding      = problem.CodeInvalidEncoding
	CodeInvalidTopic         = problem.CodeInvalidTopic
	CodeInvalidConfig        = problem.CodeInvalidConfig
	CodeInvalidPartitions    = problem.CodeInvalidPartitions
	CodeInvalidReplication   = problem.CodeInvalidReplication
	CodeInvalidPageToken     = problem.CodeInvalidPageToken
	CodeInvalidCursor        = problem.CodeInvalidCursor
	CodeInvalidProducer      = problem.CodeInvalidProducer
	CodeInvalidGroup         = problem.CodeInvalidGroup
	CodeInvalidAck           = problem.CodeInvalidAck
	CodeCorruptBatch         = problem.CodeCorruptBatch
	CodeInvalidBatch         = problem.CodeInvalidBatch
	CodeInvalidCompression   = problem.CodeInvalidCompression
	CodeTruncatedBody        = problem.CodeTruncatedBody
	CodePartitionRequired    = problem.CodePartitionRequired
	CodeTransactional        = problem.CodeTransactional
	CodeCrossOrigin          = problem.CodeCrossOrigin
	CodeHostNotAllowed       = problem.CodeHostNotAllowed
	CodeReservedTopic        = problem.CodeReservedTopic
	CodeStaleProducerEpoch   = problem.CodeStaleProducerEpoch
	CodeUnauthenticated      = problem.CodeUnauthenticated
	CodeInvalidCredentials   = problem.CodeInvalidCredentials
	CodeCredentialsExpired   = problem.CodeCredentialsExpired
	CodeForbidden            = problem.CodeForbidden
	CodeTLSRequired          = problem.CodeTLSRequired
	CodeTooManyLogins        = problem.CodeTooManyLogins
	CodeIdentityProvider     = problem.CodeIdentityProvider
	CodeWeakPassword         = problem.CodeWeakPassword
	CodeUnknownUser          = problem.CodeUnknownUser
	CodeUserExists           = problem.CodeUserExists
	CodeSecurityNotReady     = problem.CodeSecurityNotReady
	CodeNotFound             = problem.CodeNotFound
	CodeUnknownTopic         = problem.CodeUnknownTopic
	CodeUnknownPartition     = problem.CodeUnknownPartition
	CodeUnknownKey           = problem.CodeUnknownKey
	CodeUnknownRecord        = problem.CodeUnknownRecord
	CodeRecordAborted        = problem.CodeRecordAborted
	CodeUnknownNode          = problem.CodeUnknownNode
	CodeUnknownGroup         = problem.CodeUnknownGroup
	CodeUnknownMember        = problem.CodeUnknownMember
	CodeNodeState            = problem.CodeNodeState
	CodeClusterNotEmpty      = problem.CodeClusterNotEmpty
	CodeNotRestoring         = problem.CodeNotRestoring
	CodeMethodNotAllowed     = problem.CodeMethodNotAllowed
	CodeNotAcceptable        = problem.CodeNotAcceptable
	CodeRequestTimeout       = problem.CodeRequestTimeout
	CodeTopicExists          = problem.CodeTopicExists
	CodeNotCompacted         = problem.CodeNotCompacted
	CodeSequenceGap          = problem.CodeSequenceGap
	CodeDuplicateSequence    = problem.CodeDuplicateSequence
	CodeConflict             = problem.CodeConflict
	CodeFencedGeneration     = problem.CodeFencedGeneration
	CodeFencedInstance       = problem.CodeFencedInstance
	CodeGroupNotEmpty        = problem.CodeGroupNotEmpty
	CodeInconsistentProtocol = problem.CodeInconsistentProtocol
	CodeGroupFull            = problem.CodeGroupFull
	CodeAcknowledged         = problem.CodeAcknowledged
	CodeInProgress           = problem.CodeInProgress
	CodeInTransaction        = problem.CodeInTransaction
	CodeUnknownTransaction   = problem.CodeUnknownTransaction
	CodeOffsetTrimmed        = problem.CodeOffsetTrimmed
	CodeStreamClosed         = problem.CodeStreamClosed
	CodeRecordLost           = problem.CodeRecordLost
	CodeOffsetConflict       = problem.CodeOffsetConflict
	CodeFenced               = problem.CodeFenced
	CodeKeyPrecondition      = problem.CodeKeyPrecondition
	CodeTopicIDMismatch      = problem.CodeTopicIDMismatch
	CodeBodyTooLarge         = problem.CodeBodyTooLarge
	CodeRecordTooLarge       = problem.CodeRecordTooLarge
	CodeDecompressedTooLarge = problem.CodeDecompressedTooLarge
	CodeUnsupportedMediaType = problem.CodeUnsupportedMediaType
	CodeUnsupportedEncoding  = problem.CodeUnsupportedEncoding
	CodeOffsetBeyondEnd      = problem.CodeOffsetBeyondEnd
	CodeIdempotencyMismatch  = problem.CodeIdempotencyMismatch
	CodeThrottled            = problem.CodeThrottled
	CodeQuotaExceeded        = problem.CodeQuotaExceeded
	CodeTooManyBytes         = problem.CodeTooManyBytes
	CodeInternal             = problem.CodeInternal
	CodeCorruptLog           = problem.CodeCorruptLog
	CodeNotLeader            = problem.CodeNotLeader
	CodeNoLeader             = problem.CodeNoLeader
	CodeNoController         = problem.CodeNoController
	CodeNotEnoughBrokers     = problem.CodeNotEnoughBrokers
	CodeNotEnoughReplicas    = problem.CodeNotEnoughReplicas
	CodeOffsetNotAvailable   = problem.CodeOffsetNotAvailable
	CodeNoCoordinator        = problem.CodeNoCoordinator
	CodeCoordinatorLoading   = problem.CodeCoordinatorLoading
	CodeGroupRebalancing     = problem.CodeGroupRebalancing
	CodeShuttingDown         = problem.CodeShuttingDown
	CodeNotReady             = problem.CodeNotReady
	CodeCanceled             = problem.CodeCanceled
	CodeOutcomeUnknown       = problem.CodeOutcomeUnknown
	CodeStoreFailed          = problem.CodeStoreFailed
	CodeDiskFull             = problem.CodeDiskFull
)
