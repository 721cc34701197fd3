package problem

import (
	"net/http"
	"time"
)

// The codes of problems. Each is a row of Table and a value of
// ErrorCode in openapi.yaml; a test compares the three.
const (
	CodeBadRequest           = "bad_request"
	CodeInvalidJSON          = "invalid_json"
	CodeUnknownField         = "unknown_field"
	CodeInvalidField         = "invalid_field"
	CodeUnknownParameter     = "unknown_parameter"
	CodeInvalidParameter     = "invalid_parameter"
	CodeInvalidEncoding      = "invalid_encoding"
	CodeInvalidTopic         = "invalid_topic"
	CodeInvalidConfig        = "invalid_config"
	CodeInvalidPartitions    = "invalid_partitions"
	CodeInvalidReplication   = "invalid_replication_factor"
	CodeInvalidPageToken     = "invalid_page_token"
	CodeInvalidCursor        = "invalid_cursor"
	CodeInvalidProducer      = "invalid_producer"
	CodeInvalidGroup         = "invalid_group"
	CodeInvalidAck           = "invalid_ack"
	CodeCorruptBatch         = "corrupt_batch"
	CodeInvalidBatch         = "invalid_batch"
	CodeInvalidCompression   = "invalid_compression"
	CodeTruncatedBody        = "truncated_body"
	CodePartitionRequired    = "partition_required"
	CodeTransactional        = "transactional_batch"
	CodeCrossOrigin          = "cross_origin"
	CodeHostNotAllowed       = "host_not_allowed"
	CodeReservedTopic        = "reserved_topic"
	CodeStaleProducerEpoch   = "stale_producer_epoch"
	CodeUnauthenticated      = "unauthenticated"
	CodeInvalidCredentials   = "invalid_credentials"
	CodeInvalidSignature     = "invalid_signature"
	CodeCredentialsExpired   = "credentials_expired"
	CodeForbidden            = "forbidden"
	CodeTLSRequired          = "tls_required"
	CodeTooManyLogins        = "too_many_logins"
	CodeIdentityProvider     = "identity_provider_unavailable"
	CodeWeakPassword         = "weak_password"
	CodeUnknownUser          = "unknown_user"
	CodeUserExists           = "user_exists"
	CodeSecurityNotReady     = "security_not_ready"
	CodeNotFound             = "not_found"
	CodeUnknownTopic         = "unknown_topic"
	CodeUnknownPartition     = "unknown_partition"
	CodeUnknownKey           = "unknown_key"
	CodeUnknownRecord        = "unknown_record"
	CodeRecordAborted        = "record_aborted"
	CodeUnknownNode          = "unknown_node"
	CodeUnknownGroup         = "unknown_group"
	CodeUnknownMember        = "unknown_member"
	CodeUnknownQueue         = "unknown_queue"
	CodeSchemaNotFound       = "schema_not_found"
	CodeInvalidSchema        = "invalid_schema"
	CodeInvalidQueue         = "invalid_queue"
	CodeInvalidReceipt       = "invalid_receipt"
	CodeQueueExists          = "queue_exists"
	CodeNameInUse            = "name_in_use"
	CodeTooManyQueues        = "too_many_queues"
	CodeJobState             = "job_state"
	CodePushNotConfigured    = "push_not_configured"
	CodeUnknownSchedule      = "unknown_schedule"
	CodeScheduleExists       = "schedule_exists"
	CodeTooManySchedules     = "too_many_schedules"
	CodeAlreadyApplied       = "already_applied"
	CodeOutcomeLost          = "outcome_lost"
	CodeNotUpgraded          = "not_upgraded"
	CodeLockExpired          = "lock_expired"
	CodeNodeState            = "node_state"
	CodeClusterNotEmpty      = "cluster_not_empty"
	CodeNotRestoring         = "not_restoring"
	CodeMethodNotAllowed     = "method_not_allowed"
	CodeNotAcceptable        = "not_acceptable"
	CodeRequestTimeout       = "request_timeout"
	CodeTopicExists          = "topic_exists"
	CodeNotCompacted         = "not_compacted"
	CodeSequenceGap          = "sequence_gap"
	CodeDuplicateSequence    = "duplicate_sequence"
	CodeConflict             = "conflict"
	CodeFencedGeneration     = "fenced_generation"
	CodeFencedInstance       = "fenced_instance"
	CodeGroupNotEmpty        = "group_not_empty"
	CodeInconsistentProtocol = "inconsistent_protocol"
	CodeGroupFull            = "group_full"
	CodeAcknowledged         = "acknowledged"
	CodeInProgress           = "in_progress"
	CodeInTransaction        = "in_transaction"
	CodeUnknownTransaction   = "unknown_transaction"
	CodeOffsetTrimmed        = "offset_trimmed"
	CodeStreamClosed         = "stream_closed"
	CodeRecordLost           = "record_lost"
	CodeOffsetConflict       = "offset_conflict"
	CodeFenced               = "fenced"
	CodeKeyPrecondition      = "key_precondition"
	CodeTopicIDMismatch      = "topic_id_mismatch"
	CodeBodyTooLarge         = "body_too_large"
	CodeRecordTooLarge       = "record_too_large"
	CodeDecompressedTooLarge = "decompressed_too_large"
	CodeUnsupportedMediaType = "unsupported_media_type"
	CodeUnsupportedEncoding  = "unsupported_content_encoding"
	CodeOffsetBeyondEnd      = "offset_beyond_end"
	CodeIdempotencyMismatch  = "idempotency_mismatch"
	CodeThrottled            = "throttled"
	CodeQuotaExceeded        = "quota_exceeded"
	CodeTooManyBytes         = "too_many_bytes_in_flight"
	CodeInternal             = "internal"
	CodeCorruptLog           = "corrupt_log"
	CodeNotLeader            = "not_leader"
	CodeNoLeader             = "no_leader"
	CodeNoController         = "no_controller"
	CodeNotEnoughBrokers     = "not_enough_brokers"
	CodeNotEnoughReplicas    = "not_enough_replicas"
	CodeOffsetNotAvailable   = "offset_not_available"
	CodeNoCoordinator        = "coordinator_unavailable"
	CodeCoordinatorLoading   = "coordinator_loading"
	CodeGroupRebalancing     = "group_rebalancing"
	CodeShuttingDown         = "shutting_down"
	CodeNotReady             = "not_ready"
	CodeCanceled             = "canceled"
	CodeOutcomeUnknown       = "outcome_unknown"
	CodeStoreFailed          = "store_failed"
	CodeDiskFull             = "disk_full"

	CodeUnknownStream  = "unknown_stream"
	CodeStreamMismatch = "stream_mismatch"
	CodeStreamReplaced = "stream_replaced"
	CodeNotImplemented = "not_implemented"

	CodeObjectStoreNotConfigured = "object_store_not_configured"
	CodeObjectStoreTaken         = "object_store_taken"
	CodeObjectStoreUnavailable   = "object_store_unavailable"
	CodeUnknownRestorePoint      = "unknown_restore_point"
	CodeUnusableRestorePoint     = "unusable_restore_point"

	CodeInvalidMirror     = "invalid_mirror"
	CodeUnknownMirror     = "unknown_mirror"
	CodeMirroredTopic     = "mirrored_topic"
	CodeReadOnly          = "read_only"
	CodeMirrorActive      = "mirror_active"
	CodePromotionBlocked  = "promotion_blocked"
	CodeMirrorExists      = "mirror_exists"
	CodeSourceUnavailable = "source_unavailable"
)

// InternalDetail replaces the text of an internal error, which is not shown to clients.
const InternalDetail = "Internal error. Search the node's log for this trace_id to find the cause."

// Row describes a code. RetryAfter is the default for errors that have no better estimate; every 429 and 503 has
// one.
type Row struct {
	Code       string
	Status     int
	Title      string
	Retryable  bool
	Outcome    Outcome
	RetryAfter time.Duration
}

func lookup(code string) (Row, bool) {
	for i := range Table { // about a hundred rows, on the error path only
		if Table[i].Code == code {
			return Table[i], true
		}
	}
	return Row{}, false
}

func permanent(status int, code, title string) Row {
	return Row{Code: code, Status: status, Title: title, Outcome: NotApplied}
}

func temporary(status int, code, title string, after time.Duration) Row {
	return Row{Code: code, Status: status, Title: title, Retryable: true, Outcome: NotApplied, RetryAfter: after}
}

// Table has a row for each code. It must not be modified.
var Table = [...]Row{
	permanent(400, CodeBadRequest, "The request is malformed"),
	permanent(400, CodeInvalidJSON, "The body is not valid JSON"),
	permanent(400, CodeUnknownField, "The body has an unknown field"),
	permanent(400, CodeInvalidField, "A field has an invalid type or value"),
	permanent(400, CodeUnknownParameter, "The query has an unknown parameter"),
	permanent(400, CodeInvalidParameter, "A parameter has an invalid value"),
	permanent(400, CodeInvalidEncoding, "A value does not match its declared encoding"),
	permanent(400, CodeInvalidTopic, "The topic name is not valid"),
	permanent(400, CodeInvalidConfig, "The topic config is not valid"),
	permanent(400, CodeInvalidPartitions, "The partition count is not valid"),
	permanent(400, CodeInvalidReplication, "The replication factor is not valid"),
	permanent(400, CodeInvalidPageToken, "The page_token is not valid"),
	permanent(400, CodeInvalidCursor, "The cursor is not valid for this read"),
	permanent(400, CodeInvalidProducer, "The producer headers are not valid"),
	permanent(400, CodeInvalidGroup, "The group id is not valid"),
	permanent(400, CodeInvalidAck, "The ack is not valid for this member"),
	permanent(400, CodeInvalidQueue, "The queue's name or settings are not valid"),
	permanent(400, CodeInvalidReceipt, "The receipt is not valid for this queue"),
	permanent(400, CodeInvalidMirror, "The mirror's name or settings are not valid"),
	permanent(400, CodeCorruptBatch, "The record batch is corrupt"),
	permanent(400, CodeInvalidBatch, "The record batch is not valid"),
	permanent(400, CodeInvalidCompression, "The body cannot be decompressed"),
	permanent(400, CodeTruncatedBody, "The body is truncated"),
	permanent(400, CodePartitionRequired, "The condition requires an explicit partition"),
	permanent(400, CodeTransactional, "Transactional and control batches are not accepted here"),
	permanent(401, CodeUnauthenticated, "Authentication is required"),
	permanent(401, CodeInvalidCredentials, "The user name, password or token is wrong"),
	permanent(401, CodeInvalidSignature, "The signature of the URL is invalid"),
	permanent(401, CodeCredentialsExpired, "The token, session or signed URL has expired"),
	permanent(403, CodeForbidden, "Permission is denied"),
	permanent(403, CodeTLSRequired, "TLS is required"),
	permanent(403, CodeCrossOrigin, "The cross-origin request is not allowed"),
	permanent(403, CodeHostNotAllowed, "The Host header is not allowed"),
	permanent(403, CodeReservedTopic, "The topic name is reserved"),
	permanent(403, CodeStaleProducerEpoch, "The producer was fenced by a newer instance"),
	permanent(404, CodeNotFound, "The path was not found"),
	permanent(400, CodeWeakPassword, "The password is too weak"),
	permanent(404, CodeUnknownUser, "The user, token or ACL does not exist"),
	permanent(409, CodeUserExists, "The user already exists"),
	permanent(409, CodeSecurityNotReady, "Not all nodes are ready for this security change"),
	permanent(404, CodeUnknownTopic, "The topic does not exist"),
	permanent(404, CodeUnknownPartition, "The partition does not exist"),
	permanent(404, CodeUnknownStream, "The stream does not exist"),
	permanent(404, CodeUnknownKey, "The key does not exist"),
	permanent(404, CodeUnknownRecord, "There is no record at the offset"),
	permanent(404, CodeRecordAborted, "The record's transaction was aborted"),
	permanent(404, CodeUnknownQueue, "The queue does not exist"),
	permanent(404, CodeUnknownSchedule, "The schedule does not exist"),
	permanent(404, CodeUnknownMirror, "The mirror does not exist"),
	permanent(404, CodeSchemaNotFound, "The subject or version does not exist"),
	permanent(404, CodeUnknownNode, "The node does not exist"),
	permanent(404, CodeUnknownGroup, "The group does not exist"),
	permanent(404, CodeUnknownMember, "The group member does not exist"),
	permanent(404, CodeUnknownRestorePoint, "No restore point matches"),
	permanent(404, CodeUnknownTransaction, "The transaction does not exist"),
	permanent(405, CodeMethodNotAllowed, "The method is not allowed for this path"),
	permanent(406, CodeNotAcceptable, "None of the accepted media types is available"),
	temporary(408, CodeRequestTimeout, "Reading the request body timed out", 0),
	permanent(409, CodeTopicExists, "The topic already exists"),
	permanent(409, CodeNotCompacted, "The topic is not compacted"),
	permanent(409, CodeSequenceGap, "The sequence number is out of order"),
	permanent(409, CodeDuplicateSequence, "The sequence number is a duplicate whose offset is no longer known"),
	permanent(409, CodeNodeState, "The node's state does not allow this operation"),
	permanent(409, CodeClusterNotEmpty, "The cluster is not empty"),
	permanent(409, CodeNotRestoring, "No restore is in progress"),
	permanent(409, CodeUnusableRestorePoint, "The restore point is damaged or stale"),
	permanent(409, CodeObjectStoreNotConfigured, "No object store is configured"),
	permanent(409, CodeObjectStoreTaken, "Another cluster has taken over the backup"),
	temporary(409, CodeConflict, "The request conflicts with a concurrent change", 0),
	permanent(409, CodeFencedGeneration, "The group has rebalanced"),
	permanent(409, CodeFencedInstance, "The member was fenced by another process with the same instance id"),
	permanent(409, CodeGroupNotEmpty, "The group has active members"),
	permanent(409, CodeInconsistentProtocol, "The group's members use incompatible protocols"),
	permanent(409, CodeGroupFull, "The group has reached its member limit"),
	permanent(409, CodeNameInUse, "A queue and a consumer group cannot have the same name"),
	permanent(409, CodeTooManyQueues, "The cluster has reached its limit of queues"),
	permanent(409, CodeJobState, "The job's state does not allow this"),
	permanent(409, CodePushNotConfigured, "The queue has no push endpoint"),
	permanent(409, CodeTooManySchedules, "The cluster has reached its limit of schedules"),
	permanent(409, CodeMirroredTopic, "The topic is a read-only mirror"),
	permanent(409, CodeMirrorActive, "The mirror has topics that are not promoted"),
	permanent(409, CodePromotionBlocked, "The promotion is blocked"),
	permanent(409, CodeAlreadyApplied, "An earlier request with this Idempotency-Key was applied"),
	permanent(409, CodeNotUpgraded, "Not all nodes support this feature yet"),
	permanent(409, CodeLockExpired, "The lock has expired"),
	permanent(409, CodeAcknowledged, "The records are already acknowledged"),
	temporary(409, CodeInProgress, "The same request is already in progress", time.Second),
	temporary(409, CodeInTransaction, "An open transaction blocks the request", time.Second),
	permanent(409, CodeStreamMismatch, "The request does not match the stream"),
	permanent(409, CodeStreamClosed, "The key's stream is closed"),
	permanent(409, CodeRecordLost, "The key's newest record was lost"),
	permanent(410, CodeStreamReplaced, "The offset does not belong to this stream"),
	permanent(410, CodeOffsetTrimmed, "The offset was trimmed"),
	permanent(412, CodeOffsetConflict, "The partition's next offset does not match the expected offset"),
	permanent(412, CodeFenced, "The fence token does not match"),
	permanent(412, CodeKeyPrecondition, "The precondition on the key failed"),
	permanent(412, CodeQueueExists, "The queue already exists"),
	permanent(412, CodeScheduleExists, "The schedule already exists"),
	permanent(412, CodeMirrorExists, "The mirror already exists"),
	permanent(412, CodeTopicIDMismatch, "The topic was deleted and re-created"),
	permanent(413, CodeBodyTooLarge, "The body is too large"),
	permanent(413, CodeRecordTooLarge, "The record or batch is too large"),
	permanent(413, CodeDecompressedTooLarge, "The decompressed body is too large"),
	permanent(415, CodeUnsupportedMediaType, "The Content-Type is not supported"),
	permanent(415, CodeUnsupportedEncoding, "The Content-Encoding is not supported"),
	permanent(416, CodeOffsetBeyondEnd, "The offset is beyond the end of the log"),
	permanent(422, CodeIdempotencyMismatch, "The Idempotency-Key was already used with a different body"),
	permanent(422, CodeInvalidSchema, "A record does not match its schema"),
	temporary(429, CodeTooManyLogins, "Too many logins are in progress", time.Second),
	temporary(429, CodeQuotaExceeded, "The quota is exceeded", time.Second),
	temporary(429, CodeThrottled, "Too many requests are in flight", time.Second),
	temporary(429, CodeTooManyBytes, "Too many bytes are in flight on this node", time.Second),
	{CodeInternal, 500, "An internal error occurred", false, Unknown, 0},
	{CodeOutcomeLost, 500, "An earlier request with this Idempotency-Key may have been applied", false, Unknown, 0},
	permanent(500, CodeCorruptLog, "The stored log is corrupt at this offset"),
	temporary(503, CodeIdentityProvider, "The identity provider is unreachable", 5*time.Second),
	permanent(501, CodeNotImplemented, "This part of the protocol is not supported"),
	temporary(503, CodeNotLeader, "This node is not the partition's leader", time.Second),
	temporary(503, CodeNoLeader, "The partition has no leader", time.Second),
	temporary(503, CodeNoController, "The controller is unreachable", time.Second),
	temporary(503, CodeNotEnoughBrokers, "Too few nodes are registered", time.Second),
	temporary(503, CodeNotEnoughReplicas, "Too few replicas are in sync", time.Second),
	temporary(503, CodeOffsetNotAvailable, "The new leader's high watermark is not available yet", time.Second),
	temporary(503, CodeNoCoordinator, "The group has no coordinator", time.Second),
	temporary(503, CodeCoordinatorLoading, "The coordinator is loading its state", time.Second),
	temporary(503, CodeGroupRebalancing, "The group is rebalancing", time.Second),
	temporary(503, CodeObjectStoreUnavailable, "The object store is unavailable", 5*time.Second),
	temporary(503, CodeReadOnly, "The cluster is a standby, or its standby has taken over", time.Second),
	temporary(503, CodeSourceUnavailable, "The mirror's source is unavailable", 5*time.Second),
	temporary(503, CodeShuttingDown, "The node is shutting down", time.Second),
	temporary(503, CodeNotReady, "The node is not ready", time.Second),
	{CodeCanceled, 503, "The request was canceled", true, Unknown, time.Second},
	{CodeStoreFailed, 503, "The node's disk failed and the node is stopping", true, Unknown, time.Second},
	{CodeOutcomeUnknown, http.StatusGatewayTimeout, "The request timed out and its outcome is unknown", true, Unknown, 0},
	temporary(507, CodeDiskFull, "The disk is full", 0),
}
