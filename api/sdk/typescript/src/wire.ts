// Code generated from openapi.yaml by `api/sdk/typescript/run generate`. DO NOT EDIT.

import type { Int64 } from "./json.js";

export interface components {
    schemas: {
        Assigned: {
            topic: string;
            /** Format: int32 */
            partition: number;
            /**
             * Format: int64
             * @description The committed offset. Absent if there is none.
             */
            offset?: number;
        };
        BatchResult: {
            results: components["schemas"]["BatchResultItem"][];
            /**
             * Format: int32
             * @description The number of records that failed.
             */
            failed: number;
            /**
             * Format: int64
             * @description The number of records written. Present only in a summary response (`return=minimal`).
             */
            written?: number;
            /**
             * Format: int64
             * @description The number of records written without a key because they lack the `key_field`. Absent if it is 0.
             */
            missing_keys?: number;
            /** @description Present if the body had no record, or was written as one record but looks like a file name or a file without its line breaks. Also present if a conditional append begins a history that retention or compaction will cut. */
            warnings?: string[];
        };
        /** @description The position of a stored record or record batch, or the error that it failed with. */
        BatchResultItem: {
            /** Format: int32 */
            partition?: number;
            offset?: components["schemas"]["Offset"];
            /**
             * Format: int64
             * @description The last offset of a Kafka record batch.
             */
            last_offset?: number;
            /** Format: int64 */
            timestamp?: Int64;
            duplicate?: boolean;
            error?: components["schemas"]["Problem"];
            /**
             * Format: int64
             * @description The line number in a line-based body, starting at 1. Present only with `error`.
             */
            line?: number;
            /**
             * Format: int32
             * @description The index in `records` or in an array of events, starting at 0. Present only with `error`, in a summary or for an event.
             */
            index?: number;
        };
        /** @description Present in a read by key that has reached the end of a closed stream. */
        Closed: boolean;
        ConfigEntry: {
            name: string;
            value: string;
            default: string;
            is_default: boolean;
            /** @description What the config does. */
            description?: string;
        };
        /** @enum {string} */
        Encoding: "utf8" | "base64";
        Erasure: {
            id: string;
            /** @description The path of the progress. */
            url: string;
            topic: string;
            /**
             * @description The state is `done` once `remaining` is empty.
             * @enum {string}
             */
            state: "pending" | "done";
            /** Format: date-time */
            requested_at: string;
            /**
             * Format: date-time
             * @description When the records leave all running replicas and standbys, and tiered storage, at the latest.
             */
            due_at: string;
            remaining: components["schemas"]["ErasureHolder"][];
            warnings?: string[];
        };
        /** @description A place that may still have the erased records. */
        ErasureHolder: {
            /** @description `replica`, `tiered_storage`, `backup`, `restore_points`, `standby` or `queue`. */
            kind: string;
            /** Format: int32 */
            partition?: number;
            /** Format: int32 */
            node?: number;
            /** @description The name of a standby or a queue. */
            name?: string;
            /**
             * Format: date-time
             * @description When the records leave it, if that is known.
             */
            until?: string;
            detail: string;
        };
        /**
         * @description A stable, machine-readable error code. `components.x-problems` lists the status, retryability, outcome and remedy of each code.
         * @enum {string}
         */
        ErrorCode: "bad_request" | "invalid_json" | "unknown_field" | "invalid_field" | "unknown_parameter" | "invalid_parameter" | "invalid_encoding" | "invalid_topic" | "invalid_config" | "invalid_partitions" | "invalid_replication_factor" | "invalid_page_token" | "invalid_cursor" | "invalid_producer" | "invalid_group" | "invalid_ack" | "unknown_queue" | "invalid_queue" | "invalid_receipt" | "name_in_use" | "too_many_queues" | "job_state" | "push_not_configured" | "unknown_schedule" | "schedule_exists" | "too_many_schedules" | "already_applied" | "outcome_lost" | "not_upgraded" | "lock_expired" | "queue_exists" | "invalid_mirror" | "unknown_mirror" | "mirrored_topic" | "mirror_active" | "promotion_blocked" | "mirror_exists" | "source_unavailable" | "read_only" | "invalid_schema" | "schema_not_found" | "corrupt_batch" | "invalid_batch" | "invalid_compression" | "truncated_body" | "partition_required" | "transactional_batch" | "unauthenticated" | "invalid_credentials" | "invalid_signature" | "credentials_expired" | "forbidden" | "weak_password" | "unknown_user" | "user_exists" | "tls_required" | "quota_exceeded" | "security_not_ready" | "too_many_logins" | "identity_provider_unavailable" | "cross_origin" | "host_not_allowed" | "reserved_topic" | "stale_producer_epoch" | "not_found" | "unknown_topic" | "unknown_partition" | "unknown_stream" | "unknown_key" | "unknown_record" | "record_aborted" | "unknown_group" | "unknown_member" | "unknown_node" | "method_not_allowed" | "not_acceptable" | "request_timeout" | "topic_exists" | "not_compacted" | "sequence_gap" | "duplicate_sequence" | "conflict" | "fenced_generation" | "fenced_instance" | "group_not_empty" | "inconsistent_protocol" | "group_full" | "acknowledged" | "in_progress" | "in_transaction" | "unknown_restore_point" | "unknown_transaction" | "node_state" | "cluster_not_empty" | "not_restoring" | "unusable_restore_point" | "object_store_not_configured" | "object_store_taken" | "stream_mismatch" | "stream_closed" | "record_lost" | "stream_replaced" | "offset_trimmed" | "offset_conflict" | "fenced" | "key_precondition" | "topic_id_mismatch" | "body_too_large" | "record_too_large" | "decompressed_too_large" | "unsupported_media_type" | "unsupported_content_encoding" | "offset_beyond_end" | "idempotency_mismatch" | "throttled" | "too_many_bytes_in_flight" | "internal" | "corrupt_log" | "not_implemented" | "not_leader" | "no_leader" | "no_controller" | "not_enough_brokers" | "not_enough_replicas" | "offset_not_available" | "coordinator_unavailable" | "coordinator_loading" | "group_rebalancing" | "object_store_unavailable" | "shutting_down" | "not_ready" | "canceled" | "store_failed" | "outcome_unknown" | "disk_full";
        Group: {
            group: string;
            type: components["schemas"]["GroupType"];
            state: components["schemas"]["GroupState"];
            /**
             * Format: int32
             * @description Increases with each rebalance. With the `consumer` protocol, this is the group epoch.
             */
            generation: number;
            protocol_type: string;
            /** @description The partition assignment strategy. */
            protocol: string;
            /**
             * Format: int32
             * @description The node ID of the group coordinator.
             */
            coordinator: number;
            members: components["schemas"]["GroupMember"][];
            partitions: components["schemas"]["GroupPartition"][];
            /**
             * Format: int64
             * @description The total lag across all partitions, in offsets.
             */
            lag: number;
        };
        GroupLag: {
            group: string;
            /** Format: int64 */
            lag: number;
            partitions: components["schemas"]["GroupPartition"][];
        };
        GroupMember: {
            member: string;
            /** @enum {string} */
            protocol: "http" | "kafka";
            /** @description The instance ID of a static member. */
            instance?: string;
            /** @description The client ID that the member reported. */
            client_id: string;
            host: string;
            leader: boolean;
            /** Format: int64 */
            session_ms: number;
            /** @description The topics that the member subscribes to. */
            topics: string[];
            assignment: components["schemas"]["TopicPartition"][];
        };
        GroupOffset: {
            topic: string;
            /** Format: int32 */
            partition: number;
            /** Format: int64 */
            offset: number;
            /** @description Client-defined metadata stored with the offset. */
            metadata: string;
            /** Format: date-time */
            committed_at: string;
        };
        GroupOffsets: {
            group: string;
            offsets: components["schemas"]["GroupOffset"][];
        };
        GroupPage: {
            /** @description The member ID. Send it with the next poll. */
            member: string;
            /**
             * Format: int32
             * @description The group's generation. Absent while the member has no partitions.
             */
            generation?: number;
            /** @description The partitions assigned to the member. */
            assignment: components["schemas"]["Assigned"][];
            records: components["schemas"]["GroupRecord"][];
            /** @description Send with the next poll after you have processed the records. Absent if there are no records. */
            ack?: string;
            missed?: components["schemas"]["Missed"];
            /** @description Present instead of `ack` if there is `missed` but no record. Send it as the `ack` of the next poll. Otherwise the following polls report the same ranges. */
            missed_ack?: string;
            /**
             * Format: int64
             * @description Present if no records were returned because the `consumer_byte_rate` quota is exceeded, even though records may be available. The value is the remaining throttle time, in milliseconds. You can poll again immediately, and that poll waits for the quota.
             */
            retry_after_ms?: number;
        };
        GroupPartition: {
            topic: string;
            /** Format: int32 */
            partition: number;
            /**
             * Format: int64
             * @description The committed offset, which is the next offset to read. Absent if there is none.
             */
            committed?: number;
            /** Format: int64 */
            log_start_offset?: number;
            /**
             * Format: int64
             * @description The offset after the partition's last committed record.
             */
            end?: number;
            /**
             * Format: int64
             * @description The number of offsets between `committed` and `end`, including those without a record. Counted from the log start if there is no committed offset, or if that offset was deleted.
             */
            lag?: number;
            /** @description The member that the partition is assigned to. */
            member?: string;
            /** @description An error code that explains why the partition's offsets are unknown. */
            error?: string;
        };
        GroupPoll: {
            /** @description The topics to read. As with a write, a missing topic is created if automatic creation is allowed. */
            topics: string[];
            /** @description The member ID from the first poll's response. To make the first poll safe to retry, generate an ID in the same format yourself. If omitted, the poll joins as a new member. */
            member?: string;
            /** @description An instance ID for static membership. A new process that polls with the same `instance` and no `member` replaces the member and takes over its partitions without a rebalance. */
            instance?: string;
            /** @description The `ack` from the previous response. Send it after you have processed the records. */
            ack?: string;
            /**
             * Format: int64
             * @description Acknowledge only this many records from the start of the response that `ack` came from. The rest are redelivered before any new records. Defaults to all.
             */
            ack_records?: number;
            /**
             * @description Where to start in partitions that have no committed offset: `earliest`, `latest`, or a time in the format of a read's `from` parameter. The first poll that is assigned a partition determines its start. A partition that is added after the group has started in its topic is read from its beginning.
             * @default earliest
             */
            from?: string;
            /**
             * Format: int32
             * @description Maximum number of records to return.
             * @default 1000
             */
            limit?: number;
            /**
             * Format: int64
             * @description Approximate maximum size of the records, in bytes. At least one record is returned if any is available.
             * @default 1048576
             */
            max_bytes?: number;
            /**
             * Format: int64
             * @description Wait until about this many bytes are available or `wait_ms` elapses.
             */
            min_bytes?: number;
            /**
             * @description Set to `json` to embed values that are valid JSON in a `json` field, or to `decoded` to also convert Avro, Protobuf and JSON Schema records to JSON.
             * @enum {string}
             */
            value?: "json" | "decoded";
            /**
             * Format: int64
             * @description How long to wait for records or a rebalance, in milliseconds.
             * @default 5000
             */
            wait_ms?: number;
            /**
             * Format: int64
             * @description The session timeout: the maximum time between a poll's response and the next poll, in milliseconds.
             * @default 30000
             */
            session_ms?: number;
        };
        GroupRecord: {
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /**
             * Format: int64
             * @description The record's timestamp, in Unix milliseconds.
             */
            timestamp: Int64;
            key: string | null;
            key_encoding?: components["schemas"]["Encoding"];
            /** @description The record's value, or null for a tombstone. */
            value?: string | null;
            encoding?: components["schemas"]["Encoding"];
            /** @description The value as a JSON document. Present if the poll has `"value":"json"` and the value is valid JSON, or `"value":"decoded"` and the value is valid JSON or was decoded. */
            json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `json` was decoded with.
             */
            schema_id?: number;
            /** @description Why the value could not be decoded. It is in `value` as stored. */
            schema_error?: string;
            /** @description The decoded key, if it has a schema ID. `key` has the key as stored. */
            key_json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `key_json` was decoded with.
             */
            key_schema_id?: number;
            /** @description Why a key with a schema ID could not be decoded. */
            key_schema_error?: string;
            headers: components["schemas"]["Header"][];
        };
        /**
         * @description The group's state, as in Kafka:
         *
         *     - `Empty`: the group has no members.
         *     - `PreparingRebalance`: the group is waiting for members to join.
         *     - `CompletingRebalance`: partitions are being assigned.
         *     - `Stable`: the members are consuming.
         *     - `Assigning` (`consumer` protocol): a new assignment is pending.
         *     - `Reconciling` (`consumer` protocol): some members have not yet taken over their assigned partitions.
         * @enum {string}
         */
        GroupState: "Empty" | "PreparingRebalance" | "CompletingRebalance" | "Stable" | "Assigning" | "Reconciling";
        GroupSummary: {
            group: string;
            type: components["schemas"]["GroupType"];
            state: components["schemas"]["GroupState"];
            /** @description `consumer` for a group that reads topics. Empty until the first member joins. */
            protocol_type: string;
            /**
             * Format: int32
             * @description The number of members. This and the following fields require `lag=true`.
             */
            members?: number;
            /** @description The topics that the group's members read or that it has committed offsets for. */
            topics?: string[];
            /**
             * Format: int64
             * @description The number of unread offsets across all partitions.
             */
            lag?: number;
            /**
             * Format: int64
             * @description The sum of the group's committed offsets. Its rate of change is the consumption rate. Absent if there are none.
             */
            committed?: number;
            /** @description An error code that explains why `lag` omits partitions whose end offset is unknown. */
            error?: string;
        };
        /**
         * @description The group's rebalance protocol. With `classic`, one member assigns the partitions. With `consumer` (KIP-848), the coordinator does. A group is `consumer` while any member uses that protocol. HTTP members can be in both.
         * @enum {string}
         */
        GroupType: "classic" | "consumer";
        Header: {
            name: string;
            value: string | null;
            encoding?: components["schemas"]["Encoding"];
        };
        /** @description Present in a read of a key's history from its beginning, if retention, a trim, compaction or expiry may have removed a part of it. A later page has it if the key was erased since the previous page. */
        MayBeTruncated: boolean;
        /** @description Ranges of offsets that were deleted before this read or group reached them. Reading continues after each range. A range counts offsets, not records: it may have held only aborted records or transaction markers. An element with `rewound_from` reports a rewind instead, and its range is empty. */
        Missed: {
            /** @description The topic name. Present in polls and in reads of several topics. */
            topic?: string;
            /** Format: int32 */
            partition: number;
            /** @description Present if the records were lost to damage. Earlier records may still exist. */
            damaged?: boolean;
            /**
             * Format: int64
             * @description The first missing offset.
             */
            offset: number;
            /**
             * Format: int64
             * @description The offset at which the read continued.
             */
            log_start_offset: number;
            /**
             * Format: int64
             * @description The reader's former position. A recovery, a restore or a forced promotion has lost the records from `offset` up to it, and new records get their offsets. The read continued at the first of them.
             */
            rewound_from?: number;
        }[];
        /** Format: int64 */
        Offset: number;
        OffsetMove: {
            topic: string;
            /** Format: int32 */
            partition: number;
            /**
             * Format: int64
             * @description The previous committed offset. Absent if there was none.
             */
            from?: number;
            /**
             * Format: int64
             * @description The new committed offset.
             */
            to: number;
        };
        OffsetsReset: {
            group: string;
            dry_run: boolean;
            offsets: components["schemas"]["OffsetMove"][];
        };
        Partition: {
            /** Format: int32 */
            partition: number;
            /**
             * Format: int32
             * @description The leader's node ID, or 0 if there is no leader.
             */
            leader: number;
            /** Format: int32 */
            leader_epoch: number;
            /** Format: int32 */
            partition_epoch?: number;
            /** @description The IDs of the nodes that hold a replica. The first is the preferred leader. */
            replicas: number[];
            /** @description The in-sync replicas (ISR). */
            isr: number[];
            /** @description Replicas that are not in sync but have all acknowledged records and can be elected leader. Absent if there are none. */
            eligible?: number[];
            /** @description Present while the partition is offline because a restarted replica must compare its log with those on these nodes before it leads. Start them, or run an unclean election. */
            waiting_for?: number[];
            /** @description The replicas after the current reassignment completes. Absent if none is in progress. */
            target?: number[];
            /** @description Whether the replicas are in fewer racks than they could be. Present only in the list of a topic's partitions, and absent during a reassignment or if no node has a rack. */
            under_spread?: boolean;
            log_start_offset?: components["schemas"]["Offset"];
            high_watermark?: components["schemas"]["Offset"];
            last_stable_offset?: components["schemas"]["Offset"];
            /**
             * Format: int64
             * @description The partition's size on this node's disk, in bytes.
             */
            bytes?: number;
            /**
             * Format: int64
             * @description The first offset on the leader's disk. Earlier records are read from the object store. This field and the next two are present only for a tiered topic.
             */
            local_start_offset?: number;
            /**
             * Format: int64
             * @description The first offset that is not in tiered storage yet.
             */
            remote_end_offset?: number;
            /**
             * Format: int64
             * @description The size of the records in tiered storage, including those that are also on the disks.
             */
            remote_bytes?: number;
            /** @description Present in the response to a reassignment that leaves fewer replicas. */
            warnings?: string[];
        };
        PartitionList: {
            partitions: components["schemas"]["Partition"][];
        };
        PartitionPosition: {
            /** @description The topic name. Present in reads of several topics. */
            topic?: string;
            /** Format: int32 */
            partition: number;
            next_offset: components["schemas"]["Offset"];
            high_watermark: components["schemas"]["Offset"];
            log_start_offset: components["schemas"]["Offset"];
            last_stable_offset?: components["schemas"]["Offset"];
        };
        /** @description An error, in the problem details format of RFC 9457. */
        Problem: {
            /**
             * Format: uri-reference
             * @description A link to the error code's entry in this document.
             */
            type: string;
            /** @description A short summary. It is the same for every error with this code. */
            title: string;
            /**
             * Format: int32
             * @description The HTTP status code.
             */
            status: number;
            /** @description What is wrong with this request and how to fix it. */
            detail: string;
            code: components["schemas"]["ErrorCode"];
            /** @description Whether the same request can succeed later. */
            retryable: boolean;
            /**
             * @description `not_applied` means that the request changed nothing. `unknown` means that it may have been applied or may still be, so retry only if the request is idempotent. Once a request has started a write that is not known to have been rejected, its outcome is `unknown` regardless of the error code.
             * @enum {string}
             */
            outcome: "not_applied" | "unknown";
            /**
             * Format: uri-reference
             * @description The path at which every node serves the manual's entry for the error code. Releases before 0.6.0 omit it.
             */
            doc_url?: string;
            /** @description Identifies the request in the node's log and in traces. */
            trace_id: string;
            /** @description The invalid field of the request body. */
            field?: string;
            /**
             * Format: int64
             * @description The invalid line of the request body, starting at 1.
             */
            line?: number;
            /**
             * Format: int64
             * @description The index of the invalid record in a transaction, a batch or an array of events, starting at 0.
             */
            index?: number;
            /**
             * Format: int64
             * @description The number of records that a failed upload has stored. If it is not 0, `outcome` is `unknown`.
             */
            written?: number;
            /**
             * Format: int64
             * @description The number of errors in a failed upload. Records after an error that stopped it are not counted.
             */
            failed?: number;
            /** @description The name of the invalid parameter. */
            parameter?: string;
            /**
             * Format: int64
             * @description The actual offset that the precondition was compared with.
             */
            current_offset?: number;
            /**
             * Format: int64
             * @description The first offset that can still be read.
             */
            log_start_offset?: number;
            /**
             * Format: int64
             * @description The offset after the last committed record.
             */
            high_watermark?: number;
            /**
             * Format: int64
             * @description The sequence number that the partition expects next.
             */
            expected_seq?: number;
            /**
             * Format: int32
             * @description The node ID of the partition's leader.
             */
            leader?: number;
            /** @description The leader's address, as `https://host:port`, or `host:port` without TLS. */
            leader_url?: string;
            /**
             * Format: int64
             * @description The limit that was exceeded.
             */
            limit?: number;
            /**
             * Format: int64
             * @description How long to wait before retrying, in milliseconds.
             */
            retry_after_ms?: number;
        };
        Produced: {
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /**
             * Format: int64
             * @description The record's timestamp, in Unix milliseconds.
             */
            timestamp: Int64;
            /** @description Whether an earlier request already wrote this record. */
            duplicate: boolean;
            /** @description Present if a conditional append begins a history that retention or compaction will cut. */
            warnings?: string[];
        };
        /** @description A queue's settings, which `QueueSettings` describes, and its counts. Topics that the user may not describe are omitted, also from the counts. With `strict=true`, the request fails instead. */
        Queue: {
            name: string;
            topics: string[];
            from: string;
            /** Format: int64 */
            lock_ms: number;
            /**
             * Format: int64
             * @description Absent if there is no limit.
             */
            timeout_ms?: number;
            /**
             * Format: int64
             * @description Absent if there is no limit.
             */
            max_age_ms?: number;
            /** Format: int32 */
            max_deliveries: number;
            /** Format: int32 */
            max_locked: number;
            backoff_ms: number[];
            /** @description Null if there is none. Absent if the user may not describe it. */
            dead_letter_topic?: string | null;
            /** @description The user whose permission and quota apply to dead letters. Absent if none is known, or with the topic. */
            dead_letter_owner?: string;
            ordering: string;
            /** @description `topics`, which are then in the order of their priority. Absent if there is no priority. */
            priority?: string;
            /** @description Absent if false. */
            latest_per_key?: boolean;
            /**
             * Format: int64
             * @description Absent if the queue keeps no results.
             */
            result_ttl_ms?: number;
            paused: boolean;
            /** @description Absent if the queue delivers all records. */
            where?: string;
            rate_limit?: components["schemas"]["QueueRateLimit"];
            push?: components["schemas"]["QueuePush"];
            /** @description True if the owner of the webhook, the dead letters or the filter can no longer log in, as after its API token has ended. To take over, send those settings again. */
            needs_owner?: boolean;
            /** @description True if the queue has settings that only Kafka clients can see and change. */
            has_kafka_configs?: boolean;
            /** @description Only with `validate_only`: the fields of the request, such as `push.secret` or `push.headers.X-Key`, that differ from the stored ones. The audit log records each such response. */
            changed_secrets?: string[];
            /** @description Present in the response to a change that delivers existing records, that skips or reorders jobs, that has no effect on the topics that the queue already reads, or that discards the webhook or one of its headers without naming it. Also returned with `validate_only`. */
            warnings?: string[];
            /** Format: date-time */
            created_at: string;
            /**
             * Format: int64
             * @description Records that wait for a worker. For the part of the log that the queue has not examined yet, this counts offsets, which can include delayed records and transaction markers.
             */
            waiting: number;
            /**
             * Format: int64
             * @description Records that a worker holds.
             */
            locked: number;
            /**
             * Format: int64
             * @description Records that wait for their delivery time or a retry.
             */
            delayed: number;
            /**
             * Format: int64
             * @description Dead records that have not been redriven.
             */
            dead: number;
            /**
             * Format: int64
             * @description Records that retention or a trim deleted before they were done.
             */
            expired: number;
            /**
             * Format: int64
             * @description How long the oldest unfinished record has been due, in milliseconds, or 0 if there is none.
             */
            oldest_ms: number;
            blocked?: components["schemas"]["QueueBlocked"];
            /** @description Present while `where` has failed on all recent records of a partition, or a partition waits because `where` cannot be applied, or after a mismatch of types until 100 more records have matched. It names the first such partition. The cause needs Read on the queue and on that topic. */
            filter_error?: string;
            /** @description True if some partitions are unavailable. The counts then cover only the others. */
            incomplete?: boolean;
            /** @description Present only when you get a single queue. */
            partitions?: components["schemas"]["QueuePartition"][];
        };
        QueueAckResult: {
            receipt: string;
            /** @description `ok`, `expired` if the worker no longer holds the record, `result_rejected` if the record is accepted without the result that was sent, or `error`. */
            status: string;
            error?: components["schemas"]["Problem"];
            /** @description Why the result was rejected. */
            result_error?: string;
        };
        QueueAckResults: {
            /** @description One result for each receipt, in the order `accept`, `release`, `reject`, `renew`, `postpone`. */
            results: components["schemas"]["QueueAckResult"][];
            /**
             * Format: int32
             * @description The number of results that are not `ok`.
             */
            failed: number;
        };
        QueueActivity: {
            /** @description Up to 1,000 workers that hold jobs, wait for a job, or have asked for one in the last 30 seconds, sorted by name. */
            workers: components["schemas"]["QueueWorker"][];
            /** @description The last 60 minutes, oldest first. The last element is the current minute. */
            history: components["schemas"]["QueueMinute"][];
            /** @description True if a node did not respond, so that its workers and counts are missing. */
            incomplete?: boolean;
        };
        /** @description `max_locked`, `max_delayed`, `filter_waiting` or `result_failed` if a partition delivers no new records, or `dead_letter_failed` if it holds records whose dead letters cannot be written. Absent if nothing is blocked. */
        QueueBlocked: string;
        QueueDeadLetters: {
            jobs: components["schemas"]["QueueJob"][];
            /**
             * Format: int64
             * @description The number of records that this request skipped because `where` could not be evaluated.
             */
            failed?: number;
            /** @description The first skipped record and the reason. */
            first_failure?: string;
            /** @description Pass as `page_token` to get the next page. Absent on the last page. */
            next_page_token?: string;
        };
        /** @description The state of one record in a queue. */
        QueueJob: {
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /** @description `waiting`, `delayed`, `locked`, `accepted`, `dead`, `canceled` (also by a purge), `skipped` (it precedes the queue's start, does not match `where`, exceeded `max_age_ms`, or has a later job with `latest_per_key`), or `done` if it has ended and the queue no longer knows how. */
            state: string;
            /** @description Why the job is skipped, or what else it waits for, such as its key. */
            detail?: string;
            /**
             * Format: int32
             * @description Deliveries that counted since the last redrive or resend, including a current lock. Absent if unknown.
             */
            deliveries?: number;
            /**
             * Format: int32
             * @description How often the job was redriven or resent. Absent if never.
             */
            redrives?: number;
            /**
             * Format: date-time
             * @description When a delayed job becomes due.
             */
            due_at?: string;
            /**
             * Format: date-time
             * @description When the lock of a locked job expires.
             */
            locked_until?: string;
            /** @description The worker that holds a locked job. */
            worker?: string;
            /**
             * Format: date-time
             * @description When that worker received the job.
             */
            started_at?: string;
            /** @description What that worker has last reported with a renewal. */
            progress?: unknown;
            /** @description The result of an accepted job. Absent if the worker sent none, in lists, and with `result_error`. */
            result?: unknown;
            /** @description Why an accepted job has no result although the queue keeps results, for example because it was too large or has expired. */
            result_error?: string;
            /** @description The reason of the latest failed delivery, truncated to 256 bytes. */
            last_error?: string;
            /** Format: date-time */
            last_error_at?: string;
            /** @description The traceback of that failure, if the worker sent one and it is still kept. */
            last_traceback?: string;
            /** @description Present in a list of jobs, unless the record can no longer be read. */
            record?: components["schemas"]["Record"];
        };
        /** @description A record in one of the queue's topics. */
        QueueJobID: {
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
        };
        QueueJobList: {
            jobs: components["schemas"]["QueueJob"][];
            /**
             * Format: int64
             * @description The number of records that this request skipped because `where` could not be evaluated.
             */
            failed?: number;
            /** @description The first skipped record and the reason. */
            first_failure?: string;
            /** @description Pass as `page_token` to get the next page. Absent on the last page. */
            next_page_token?: string;
        };
        /** @description Selects jobs either with `jobs`, or with `state` and `where` as a list of jobs does. */
        QueueJobSelection: {
            /** @description If one of them does not exist, the request fails and changes nothing. Jobs that the change does not apply to stay as they are. */
            jobs?: components["schemas"]["QueueJobID"][];
            /** @description A state as in a list of jobs. */
            state?: string;
            /** @description An expression as in a list of jobs. */
            where?: string;
            /** @description Continues a request with the same `state` and `where`. */
            page_token?: string;
        };
        QueueJobsChanged: {
            /**
             * Format: int64
             * @description The number of jobs that this request has changed.
             */
            changed: number;
            /** @description Present if a search has not reached its end. Repeat the request with it as `page_token`. */
            next_page_token?: string;
            /**
             * Format: int64
             * @description The number of records that this request skipped because `where` could not be evaluated.
             */
            failed?: number;
            /** @description The first skipped record and the reason. */
            first_failure?: string;
        };
        QueueMinute: {
            /**
             * Format: date-time
             * @description The start of the minute.
             */
            time: string;
            /**
             * Format: int64
             * @description The jobs that were accepted.
             */
            completed: number;
            /**
             * Format: int64
             * @description The deliveries that failed, whether or not a retry followed.
             */
            failed: number;
        };
        /** @description `results` and `failed` are present if the request had acknowledgements. */
        QueuePage: {
            records: components["schemas"]["QueueRecord"][];
            /** @description One result for each receipt, in the order `accept`, `release`, `reject`, `renew`, `postpone`. */
            results?: components["schemas"]["QueueAckResult"][];
            /**
             * Format: int32
             * @description The number of results that are not `ok`.
             */
            failed?: number;
            /**
             * Format: int64
             * @description Present if no records were returned because the `consumer_byte_rate` quota is exceeded. The value is the remaining throttle time, in milliseconds.
             */
            retry_after_ms?: number;
            /** @description Present if the request has created the queue, and it will deliver records that another queue may have finished. */
            warnings?: string[];
        };
        /** @description The counts of one partition, as in `Queue`. They are absent if the partition is unavailable. */
        QueuePartition: {
            topic: string;
            /** Format: int32 */
            partition: number;
            /** Format: int64 */
            waiting?: number;
            /** Format: int64 */
            locked?: number;
            /** Format: int64 */
            delayed?: number;
            /** Format: int64 */
            dead?: number;
            /** Format: int64 */
            expired?: number;
            /** Format: int64 */
            oldest_ms?: number;
            blocked?: components["schemas"]["QueueBlocked"];
            /** @description True if the partition's leader did not report its state. */
            unavailable?: boolean;
            /** @description The latest reason for a release, a rejection or a failed dead letter since the leader last changed. Without Read on the queue and on the topic, it has only the kind of failure. */
            last_failure?: string;
            /** Format: date-time */
            last_failure_at?: string;
        };
        QueuePurged: {
            /**
             * Format: int64
             * @description The number of canceled jobs. In a long backlog, this counts offsets.
             */
            purged: number;
        };
        /** @description Push delivery, or null if it is off. */
        QueuePush: {
            url: string;
            /** Format: int32 */
            concurrency: number;
            /** Format: int64 */
            timeout_ms: number;
            has_authorization: boolean;
            /** @description The names of the custom headers. Absent if there are none. */
            header_names?: string[];
            /** @description `decoded` if records are sent as JSON. Otherwise absent. */
            value?: string;
            /** @description `auto`, `record` or a media type. If it is absent, the setting is `record`. */
            content_type?: string;
            /** @description The user who last changed the queue, and whose permissions and quota apply to push delivery. */
            owner?: string;
            /** @description The signing secret. Only the response that generated it has it. */
            secret?: string;
            /** @description The latest error. Absent unless the endpoint is failing. */
            error?: string;
            /**
             * Format: date-time
             * @description When the endpoint began to fail.
             */
            error_since?: string;
            /** @description True if delivery has stopped until a probe of the endpoint succeeds. */
            probing?: boolean;
        } | null;
        /** @description Sends each record to an HTTP endpoint as a signed webhook. The only other field that is accepted is `has_authorization`, as GET returns it. If it is true, a PUT without `authorization` keeps the stored one, unless it changes `url`. */
        QueuePushSettings: {
            /** @description The endpoint, which the node's `--push-allow` must permit. Required when push is turned on. Changing it discards the stored `authorization` and `headers`, which the response names in `warnings`. */
            url?: string;
            /**
             * Format: int32
             * @description Maximum number of requests in flight from each node. Defaults to 16.
             */
            concurrency?: number | null;
            /**
             * Format: int64
             * @description The timeout of each request, in milliseconds. Defaults to 15,000.
             */
            timeout_ms?: number | null;
            /** @description The value of each request's `Authorization` header. It is never returned. */
            authorization?: string | null;
            /** @description `raw` (default) sends each value as stored. `decoded` sends Avro, Protobuf and JSON Schema records as JSON. */
            value?: string | null;
            /** @description The `Content-Type` of requests, of up to 255 bytes. `auto`, the default when push is turned on, sends JSON objects and arrays as `application/json` unless the record has a more specific type. `record` sends the record's `content-type` header, or `application/octet-stream` without one. A media type such as `application/xml` applies to every value. A PUT without this field keeps the current setting. */
            content_type?: string | null;
            /** @description Up to 20 headers to add to each request, by name. Their values are never returned. PATCH changes only the headers that it names, and null removes one. */
            headers?: {
                [key: string]: string | null;
            } | null;
            /** @description As GET returns it. A PUT keeps the stored headers with these names. A request that changes `url` gets 400 unless `headers` has them again. */
            header_names?: string[];
            /** @description The signing secret to use instead of a generated one: `whsec_` and the base64 of 24 to 64 bytes. If it replaces another, requests are signed with both for 24 hours. It is never returned. */
            secret?: string | null;
            /** @description If true, generate a new signing secret. Requests are also signed with the previous one for 24 hours. */
            rotate_secret?: boolean | null;
            /** @description Ignored. */
            readonly owner?: string;
            /** @description Ignored. */
            readonly error?: string;
            /**
             * Format: date-time
             * @description Ignored.
             */
            readonly error_since?: string;
            /** @description Ignored. */
            readonly probing?: boolean;
        } | null;
        /** @description Limits the deliveries of the whole cluster to workers and to the endpoint, including retries. They are spread evenly over the period. Unused allowance accumulates up to a tenth of `deliveries`, or one. Null means no limit. */
        QueueRateLimit: {
            /**
             * Format: int32
             * @description Deliveries per period.
             */
            deliveries: number;
            /**
             * Format: int64
             * @description Defaults to 1,000.
             */
            period_ms?: number;
        } | null;
        /** @description A record, as in `GroupRecord`, with its delivery count and receipt. */
        QueueRecord: {
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /** Format: int64 */
            timestamp: Int64;
            key: string | null;
            key_encoding?: components["schemas"]["Encoding"];
            value?: string | null;
            encoding?: components["schemas"]["Encoding"];
            /** @description See `GroupRecord`. */
            json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `json` was decoded with.
             */
            schema_id?: number;
            /** @description Why the value could not be decoded. It is in `value` as stored. */
            schema_error?: string;
            /** @description The decoded key, if it has a schema ID. `key` has the key as stored. */
            key_json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `key_json` was decoded with.
             */
            key_schema_id?: number;
            /** @description Why a key with a schema ID could not be decoded. */
            key_schema_error?: string;
            headers: components["schemas"]["Header"][];
            /**
             * Format: int32
             * @description The number of deliveries, including this one.
             */
            delivery: number;
            /** @description Acknowledges this delivery on any node. */
            receipt: string;
            /**
             * Format: int64
             * @description The queue's time limit for this delivery, if it has one.
             */
            timeout_ms?: number;
            /**
             * Format: int32
             * @description The size limit of this job's result, as compact JSON. Absent if the queue keeps no results.
             */
            max_result_bytes?: number;
            /** @description Only with `isolate`: this can be the last delivery, and an earlier one may have crashed its worker. Finish your other jobs, renew this one with `start`, and start no other job until it has ended. Before that renewal, the time limit does not run, and an expired lock does not count as a delivery. */
            alone?: boolean;
        };
        /** @description Selects dead records with either `jobs` or `where`. With neither, all are selected. */
        QueueRedrive: {
            /** @description If one of them is not dead, and has not been redriven before, the request fails and changes nothing. */
            jobs?: components["schemas"]["QueueJobID"][];
            /** @description An expression as in a search of the queue's dead letters. */
            where?: string;
            /** @description Continues a request with the same `where`. */
            page_token?: string;
        };
        QueueRedriven: {
            /**
             * Format: int64
             * @description The number of records that are available again.
             */
            redriven: number;
            /** @description Present if a search has not reached its end. Repeat the request with it as `page_token`. */
            next_page_token?: string;
            /**
             * Format: int64
             * @description The number of records that this request skipped because `where` could not be evaluated.
             */
            failed?: number;
            /** @description The first skipped record and the reason. */
            first_failure?: string;
        };
        QueueSettings: {
            /** @description The topics to read: at least one, unless the queue exists and has none. As with a write, a missing topic is created if automatic creation is allowed. */
            topics?: string[];
            /** @description Where the queue starts in a topic when that topic is added: `earliest` (the default), `latest`, or a time in the format of a read's `from` parameter. A change does not move the queue in the topics that it already reads. */
            from?: string | null;
            /** @description The name of another queue, for a rename or for a topic that moves between queues. Each added topic that this other queue reads too starts with a copy of its state instead of at `from`, so finished, canceled and dead jobs are not repeated. It requires Read on that queue's group. The name is not stored, and has no effect if no topic is added. */
            state_from?: string | null;
            /**
             * Format: int64
             * @description How long a worker holds a record, in milliseconds. Defaults to 30,000.
             */
            lock_ms?: number | null;
            /**
             * Format: int64
             * @description The time limit of each delivery to a worker, in milliseconds. One second after it, the lock ends despite renewals, and the delivery has failed. Defaults to null, which is no limit.
             */
            timeout_ms?: number | null;
            /**
             * Format: int64
             * @description A job is not delivered later than this after it first became due, in milliseconds. It is skipped instead, or is dead if a delivery has failed. A skip raises the alert `ChronikQueueSkipsJobs`. Defaults to null, which is no limit.
             */
            max_age_ms?: number | null;
            /**
             * Format: int32
             * @description The number of failed deliveries after which a record is dead. Defaults to 5.
             */
            max_deliveries?: number | null;
            /**
             * Format: int32
             * @description Maximum number of locked records in each partition. Defaults to 2,000.
             */
            max_locked?: number | null;
            /** @description The delays after the first, second and later failures, in milliseconds, before jitter. The last one repeats, and an empty list means no delay. Defaults to `[1000, 10000, 60000, 600000]`. */
            backoff_ms?: number[] | null;
            /** @description The topic that dead records are copied to, or null for none. Defaults to the queue's name followed by `.dead`. */
            dead_letter_topic?: string | null;
            /** @description `none` (the default) or `key`. With `key`, a record is delivered only after all earlier records with its key in its partition are done or dead. */
            ordering?: string | null;
            /** @description `none` (the default) or `topics`. With `topics`, the jobs of a topic are delivered only while the topics before it in `topics` have no job to deliver. A request that turns this on for several topics must also have `topics`. */
            priority?: string | null;
            /** @description If true, a waiting or delayed job is skipped once its partition has a later job with its key. Defaults to false. */
            latest_per_key?: boolean | null;
            /**
             * Format: int64
             * @description How long the result of an accepted job is kept, in milliseconds. Results are stored in the topic that has the queue's name followed by `.results`. Defaults to null, which keeps no results.
             */
            result_ttl_ms?: number | null;
            /** @description A paused queue delivers and skips nothing, but still takes acknowledgements. PUT changes it only if it is true or false. */
            paused?: boolean | null;
            /** @description Deliver only the records that match this expression, in the language of a read's `where` parameter. The others are skipped, as are records for which it fails because of their content, such as a missing field. Such a failure raises the alert `ChronikQueueSkipsJobs`. A record that exceeds the expression's cost limit becomes dead. Defaults to null. */
            where?: string | null;
            rate_limit?: components["schemas"]["QueueRateLimit"];
            push?: components["schemas"]["QueuePushSettings"];
            /** @description If true, only check the request, and respond with 200 and the settings that the queue would have. Its topics need not exist yet. Secrets and headers for an existing webhook are compared, which requires DescribeConfigs on the group; see `changed_secrets`. */
            validate_only?: boolean;
            /** @description Ignored. */
            readonly name?: string;
            /** @description Ignored. */
            readonly needs_owner?: boolean;
            /** @description Ignored. */
            readonly has_kafka_configs?: boolean;
            /** @description Ignored. */
            readonly changed_secrets?: string[];
            /** @description Ignored. */
            readonly warnings?: string[];
            /** @description Ignored. */
            readonly dead_letter_owner?: string;
            /**
             * Format: date-time
             * @description Ignored.
             */
            readonly created_at?: string;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly waiting?: number;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly locked?: number;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly delayed?: number;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly dead?: number;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly expired?: number;
            /**
             * Format: int64
             * @description Ignored.
             */
            readonly oldest_ms?: number;
            /** @description Ignored. */
            readonly blocked?: string;
            /** @description Ignored. */
            readonly filter_error?: string;
            /** @description Ignored. */
            readonly incomplete?: boolean;
            /** @description Ignored. */
            readonly partitions?: components["schemas"]["QueuePartition"][];
        };
        QueueWorker: {
            /** @description The header `Log-Worker`, an IP address, the client ID of a Kafka consumer, or the node that sends a webhook. */
            name: string;
            /**
             * Format: int64
             * @description The number of jobs that it holds.
             */
            locked: number;
        };
        Record: {
            /** @description The topic name. Present in reads of several topics. */
            topic?: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /**
             * Format: int64
             * @description The record's timestamp, in Unix milliseconds.
             */
            timestamp: Int64;
            key: string | null;
            key_encoding?: components["schemas"]["Encoding"];
            /** @description The record's value, or null for a tombstone. */
            value?: string | null;
            encoding?: components["schemas"]["Encoding"];
            /** @description The value as a JSON document. Present if the request has `value=json` and the value is valid JSON, or `value=decoded` and the value is valid JSON or was decoded. */
            json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `json` was decoded with.
             */
            schema_id?: number;
            /** @description Why the value could not be decoded. It is in `value` as stored. */
            schema_error?: string;
            /** @description The decoded key, if it has a schema ID. `key` has the key as stored. */
            key_json?: unknown;
            /**
             * Format: int32
             * @description The ID of the schema that `key_json` was decoded with.
             */
            key_schema_id?: number;
            /** @description Why a key with a schema ID could not be decoded. */
            key_schema_error?: string;
            headers: components["schemas"]["Header"][];
        };
        RegistryCompatibility: {
            is_compatible: boolean;
            messages?: string[];
        };
        RegistryError: {
            /**
             * Format: int32
             * @description The HTTP status, usually followed by two digits that name the cause, such as 40401 for an unknown subject.
             */
            error_code: number;
            message: string;
            /** @description Of a server error, for searching the log. */
            trace_id?: string;
        };
        RegistryReference: {
            /** @description The Avro type name, Protobuf import path or JSON Schema URL that the schema uses. */
            name: string;
            subject: string;
            /** Format: int32 */
            version: number;
        };
        RegistryRegistered: {
            /** Format: int32 */
            id: number;
            /** Format: int32 */
            version: number;
            guid: string;
        };
        /** @description A schema. `subject` and `version` are absent if it was requested by id or GUID. */
        RegistrySchema: {
            subject?: string;
            /** Format: int32 */
            version?: number;
            /** Format: int32 */
            id: number;
            guid: string;
            /** @description `PROTOBUF` or `JSON`. Absent for Avro. */
            schemaType?: string;
            references?: components["schemas"]["RegistryReference"][];
            metadata?: {
                [key: string]: unknown;
            };
            ruleSet?: {
                [key: string]: unknown;
            };
            /** @description The text of the schema. */
            schema: string;
            /** @description The version is soft-deleted. */
            deleted?: boolean;
            /**
             * Format: int32
             * @description The highest id that the registry has assigned.
             */
            maxId?: number;
        };
        /** @description A schedule's settings, which `ScheduleSettings` describes, and its runs. */
        Schedule: {
            name: string;
            cron: string;
            timezone: string;
            topic: string;
            /** @description Absent in a list, and for a user who has not supplied it and may not read the topic. A scoped token also needs Read on the topic in its scope, unless its request has the record. */
            record?: components["schemas"]["ScheduleRecord"];
            missed: string;
            paused: boolean;
            /** @description The user who last changed the schedule, and whose current permissions and quota apply to its writes. */
            owner?: string;
            /** @description True if the owner can no longer log in, as after its API token has ended. */
            needs_owner?: boolean;
            /** Format: date-time */
            created_at: string;
            /** @description The next five due times, or one in a list, with the offset of `timezone`. Empty while paused. */
            next_runs: string[];
            /** @description The last five runs, or one in a list, newest first. */
            last_runs: components["schemas"]["ScheduleRun"][];
            /** @description Why a due record cannot be written. Absent unless the schedule is failing. */
            error?: string;
            /** Format: date-time */
            error_since?: string;
        };
        /** @description The record that each run writes, of up to 16 KiB, with fields as in `BatchRecord`. Set either `value` or `json`. A run adds the headers `chronik-schedule`, with the schedule's name, and `chronik-schedule-time`, with the due time in Unix milliseconds. A value that is given as JSON gets the header `content-type: application/json`, unless the record has a content type. In a response, the value is always the string `value`. */
        ScheduleRecord: {
            key?: string | null;
            key_encoding?: components["schemas"]["Encoding"];
            /** @description A string is stored as text, null as a tombstone, and any other JSON value as compact JSON text. */
            value?: unknown;
            /** @description The value as any JSON document. */
            json?: unknown;
            encoding?: components["schemas"]["Encoding"];
            headers?: components["schemas"]["Header"][];
            /** Format: int32 */
            partition?: number;
        };
        /** @description A record that a schedule has written. */
        ScheduleRun: {
            /** Format: date-time */
            due_at: string;
            /** Format: date-time */
            written_at: string;
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
            /** @description True if a user has started the run. */
            manual?: boolean;
            /**
             * Format: int64
             * @description The number of due times before this one that were missed and not written.
             */
            skipped?: number;
        };
        ScheduleSettings: {
            /** @description Five fields: minute, hour, day of the month, month and day of the week. `@hourly`, `@daily`, `@weekly`, `@monthly` and `@yearly` also work. */
            cron?: string;
            /** @description An IANA time zone such as `Europe/Berlin`. Defaults to `UTC`. */
            timezone?: string | null;
            /** @description As with a write, a missing topic is created if automatic creation is allowed. */
            topic?: string;
            record?: components["schemas"]["ScheduleRecord"];
            /** @description Which due times are written after downtime: the `latest` one (the default), `all` (the latest 1,000), or `none`. The others raise the alert `ChronikScheduleMissed`. */
            missed?: string | null;
            /** @description Due times during a pause are never written. PUT changes it only if it is true or false. */
            paused?: boolean | null;
            /** @description If true, only check the request, and respond with 200 and the schedule as it would be. */
            validate_only?: boolean;
            /** @description Ignored. */
            readonly name?: string;
            /** @description Ignored. */
            readonly needs_owner?: boolean;
            /** @description Ignored. */
            readonly owner?: string;
            /**
             * Format: date-time
             * @description Ignored.
             */
            readonly created_at?: string;
            /** @description Ignored. */
            readonly next_runs?: string[];
            /** @description Ignored. */
            readonly last_runs?: components["schemas"]["ScheduleRun"][];
            /** @description Ignored. */
            readonly error?: string;
            /**
             * Format: date-time
             * @description Ignored.
             */
            readonly error_since?: string;
        };
        /** @description The progress of a search since the start of this request. */
        Search: {
            /** Format: int64 */
            scanned_records: number;
            /**
             * Format: int64
             * @description The stored size of the scanned batches, in bytes.
             */
            scanned_bytes: number;
            /**
             * Format: int64
             * @description Approximate number of records left to scan.
             */
            left_records: number;
            /**
             * Format: int64
             * @description The number of records that were skipped because the expression could not be evaluated.
             */
            failed: number;
            /** @description The first skipped record and the reason. */
            first_failure?: string;
            /** @description The first record whose result would differ if a string equaled the number or boolean that it spells, as `"2"` and 2. A JSON page also has it in `warnings`. */
            type_mismatch?: string;
        };
        SignedURL: {
            /** @description The signed URL, with the scheme and `Host` of this request. */
            url: string;
            /** @description The path and query of the URL. They are valid at every node. */
            path: string;
            /**
             * Format: date-time
             * @description When the URL expires. This is earlier than requested if the caller's token or certificate expires first.
             */
            expires_at: string;
            /** @description Present if `key`, `where` or `partition` was null, and so does not restrict the URL, if `key` or `where` was not UTF-8, or if the URL expires earlier than `expires_in_seconds` asks. */
            warnings?: string[];
        };
        SignedURLSpec: {
            /** @description The topic. It need not exist yet, except for `get_job`. */
            topic: string;
            /**
             * @description `read` (the default) allows pages and streams of records. `follow` allows the same, and its URL has `format=messages` for `EventSource`. `get_key` allows reading the current value of `key` in a compacted topic. `write` allows writing single records. `get_job` allows waiting for the job at `partition` and `offset` in `queue`, and reading its state, progress, result and last error. `read_stream` allows reading and following the Durable Stream named `key`, and `write_stream` allows appending to it and closing it.
             * @enum {string}
             */
            operation?: "read" | "follow" | "get_key" | "write" | "get_job" | "read_stream" | "write_stream";
            /**
             * Format: int32
             * @description Allow only this partition.
             */
            partition?: number;
            /** @description Allow only the records with this key. A write gets this key. */
            key?: string;
            /** @description For `read` and `follow`, allow only the records for which this CEL expression is true. */
            where?: string;
            /** @description For `write`, encode the values with this version of the topic's schema, or `latest`. */
            schema?: string;
            /** @description For `write`, store these request headers in the record, with their names in lower case. */
            keep_headers?: string[];
            /** @description For `write`, use this request header as the `Idempotency-Key`, and store it like those of `keep_headers`. A request without it is rejected. */
            idempotency_header?: string;
            /**
             * Format: int32
             * @description For `write`, the status of every successful response, also for a duplicate: 200, 201, 202 or 204, which has no body. Use 200 for a sender that retries after any other status.
             */
            success_status?: number;
            /**
             * Format: int64
             * @description The URL's lifetime, in seconds. Defaults to an hour.
             */
            expires_in_seconds?: number;
            /** @description For `get_job`, the queue. */
            queue?: string;
            /**
             * Format: int64
             * @description For `get_job`, the offset of the job's record.
             */
            offset?: number;
        };
        Topic: {
            /**
             * Format: uuid
             * @description The topic's unique ID. It never changes.
             */
            id: string;
            name: string;
            /** Format: int32 */
            partitions: number;
            /**
             * Format: int32
             * @description The number of replicas of each partition. If reassignments have made them differ, the largest number.
             */
            replication_factor: number;
            /** @description True if nobody has chosen `replication_factor`, so that it grows with the cluster. Otherwise absent. */
            automatic_replication?: boolean;
            /** @description True if some partitions have fewer replicas than `replication_factor`. Otherwise absent. */
            uneven_replication?: boolean;
            /** @description The configs that were set explicitly. */
            configs: {
                [key: string]: string;
            };
            /** @description In a list, true if `configs` is empty because the caller lacks DescribeConfigs. Otherwise absent. */
            configs_hidden?: boolean;
            /** @description Whether this is an internal topic managed by Chronik. */
            internal: boolean;
            /** Format: date-time */
            created_at: string;
            /** @description Every config with its effective value. Present only when you get or update a topic. */
            effective_configs?: components["schemas"]["ConfigEntry"][];
            write_rules?: components["schemas"]["WriteRules"];
            stats?: components["schemas"]["TopicStats"];
            /** @description Present in the response to a change that deletes records, maps keys to other partitions or lowers durability. Also returned with `validate_only`. */
            warnings?: string[];
        };
        TopicPage: {
            records: components["schemas"]["Record"][];
            /** @description Pass as `cursor` to continue the read. */
            cursor: string;
            /** @description Whether more records were available when the page was created. */
            more?: boolean;
            search?: components["schemas"]["Search"];
            missed?: components["schemas"]["Missed"];
            closed?: components["schemas"]["Closed"];
            may_be_truncated?: components["schemas"]["MayBeTruncated"];
            /** @description Present if compaction can make the next page skip records, because the topic has too many partitions for a cursor to hold their offsets, or if the search has a `type_mismatch`. */
            warnings?: string[];
            partitions: components["schemas"]["PartitionPosition"][];
        };
        TopicPartition: {
            topic: string;
            /** Format: int32 */
            partition: number;
        };
        /** @description A topic's size, summed over its partitions. Present only in a topic list with `stats=true`. */
        TopicStats: {
            /**
             * Format: int64
             * @description The number of offsets from the log start offset to the high watermark. Includes transaction markers and records that compaction has removed.
             */
            records: number;
            /**
             * Format: int64
             * @description The size of the leaders' logs. Followers are not counted.
             */
            bytes: number;
            /**
             * Format: int64
             * @description The sum of the partitions' high watermarks. Deleting records does not lower it, so its growth is the write rate. Absent unless every partition reported its high watermark.
             */
            high_watermark_sum?: number;
            /**
             * Format: int64
             * @description The size of the records in tiered storage, including those that are also on the disks. Absent if there are none.
             */
            remote_bytes?: number;
            /**
             * Format: int32
             * @description The number of partitions that are missing from the sums because they have no leader, or the leader did not respond within one second or runs an older release.
             */
            unavailable_partitions: number;
        };
        Transaction: {
            id: string;
            /** @enum {string} */
            state: "Empty" | "Ongoing" | "PrepareCommit" | "PrepareAbort" | "CompleteCommit" | "CompleteAbort" | "Dead";
            /** Format: int64 */
            producer_id: Int64;
            /** Format: int32 */
            producer_epoch: number;
            /**
             * Format: int64
             * @description How long a transaction may stay open before it is aborted, in milliseconds.
             */
            timeout_ms: number;
            /**
             * Format: int64
             * @description When the open transaction started, in Unix milliseconds.
             */
            started?: number;
            /**
             * Format: int64
             * @description When the ID was last used, in Unix milliseconds.
             */
            changed: number;
            /**
             * Format: int32
             * @description The node ID of the transaction coordinator.
             */
            coordinator: number;
            /** @description The partitions in the open transaction. Not included in lists. */
            partitions?: {
                topic: string;
                /** Format: int32 */
                partition: number;
            }[];
            request?: components["schemas"]["TransactionStatus"];
        };
        /** @description The offsets to commit: either the `ack` from a poll, or explicit `offsets` for a `group` that has no members. */
        TransactionCommit: {
            ack?: string;
            /**
             * Format: int64
             * @description Acknowledge only this many records from the start of the response that `ack` came from.
             */
            ack_records?: number;
            group?: string;
            offsets?: {
                topic: string;
                /** Format: int32 */
                partition: number;
                offset: components["schemas"]["Offset"];
            }[];
        };
        TransactionPlace: {
            topic: string;
            /** Format: int32 */
            partition: number;
            offset: components["schemas"]["Offset"];
        };
        TransactionResult: {
            id: string;
            /** @description Whether an earlier request already committed this transaction. If so, `records` has the original positions. */
            duplicate: boolean;
            /** @description Whether every partition has received the commit. If false, the remaining partitions receive it as soon as they are reachable. Readers see the records once older transactions in the same partitions have also finished. */
            visible: boolean;
            /** @description The positions of the records, in request order. */
            records: components["schemas"]["TransactionPlace"][];
        };
        TransactionStatus: {
            /** @enum {string} */
            state: "in_progress" | "committed";
            /**
             * Format: int64
             * @description When the transaction started or was committed, in Unix milliseconds.
             */
            changed: number;
            /** @description The principal that sent the transaction. Absent if it was anonymous or started before all nodes stored owners. */
            owner?: string;
            /** @description The positions of the records, in request order. Present once the transaction is committed. */
            records?: components["schemas"]["TransactionPlace"][];
        };
        /** @description One request to a queue's endpoint. */
        WebhookAttempt: {
            /**
             * Format: date-time
             * @description When the request began.
             */
            time: string;
            /** Format: int64 */
            duration_ms: number;
            /** @description `succeeded` after a 2xx response, and otherwise `failed`. */
            result: string;
            /** @description The endpoint at that time. */
            url: string;
            /**
             * Format: int32
             * @description The node that sent the request.
             */
            node: number;
            webhook_id: string;
            /** @description True for a test request, which has no record. */
            test?: boolean;
            topic?: string;
            /** Format: int32 */
            partition?: number;
            offset?: components["schemas"]["Offset"];
            /**
             * Format: int32
             * @description The request's `Log-Delivery` header.
             */
            delivery?: number;
            /**
             * Format: int32
             * @description The response's status code. Absent if there was no response.
             */
            status?: number;
            /** @description Why the attempt failed. */
            error?: string;
            /** @description Up to 1,024 bytes of the response body, with invalid UTF-8 replaced and the queue's credentials removed. It is untrusted: escape it before you show it. */
            response?: string;
            /** @description True if the body was longer. */
            response_truncated?: boolean;
        };
        /** @description Returned instead of `effective_configs` if the caller has the Write permission on the topic but not DescribeConfigs. */
        WriteRules: {
            /** @description The value of `chronik.partitioner`. */
            partitioner: string;
            /**
             * Format: int64
             * @description Maximum size of a record batch, in bytes.
             */
            max_message_bytes: number;
            /** @description Whether the topic is compacted. If so, every record requires a key. */
            compacted: boolean;
            /** @description True if the topic validates records against schemas. Otherwise absent. */
            validated?: boolean;
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}

/** The bodies of requests and responses, by their names in the OpenAPI document. */
export type Wire = components["schemas"];
