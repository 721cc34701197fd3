// The fields of the API's requests and responses (see openapi.yaml) that the type-checked scripts use.
declare namespace API {
  interface Problem {
    status?: number; code?: string; title?: string; detail: string; parameter?: string; retryable?: boolean;
    outcome?: 'not_applied' | 'unknown'; doc_url?: string; trace_id?: string;
  }

  interface Node { id: number; alive: boolean; http?: string; kafka?: string; rack?: string; down_since?: string }
  interface Rack { name: string; nodes: number[]; voters: number[]; holds_quorum: boolean }
  interface Cluster {
    node_id: number; nodes: Node[]; trace_url?: string; racks?: Rack[]; under_spread_partitions?: number;
    one_rack_partitions?: number;
    quorum_needs_one_rack?: boolean;
    damaged_ranges?: number;
    damage?: {node: number; topic: string; partition: number; first_offset: number; last_offset: number}[];
  }
  interface NumberRange {
    first: number;
    last: number;
  }

  interface StorageDamage {
    records?: {topic: string; partition: number; offsets: NumberRange};
    points?: NumberRange;
    tiered?: boolean;
    reason: string;
  }

  interface StorageStatus {
    verification?: {point_age_ms?: number; damaged: number; damage?: StorageDamage[]};
    configured: boolean; ok: boolean; error?: string; newest_point?: { stale_partitions: number };
    newest_point_age_ms?: number; stored_bytes?: number; nodes: { pending_bytes: number }[];
    topic_restores?: TopicRestore[];
  }
  interface TopicRestore { topic: string; state: string; copied_offsets: number; total_offsets: number; error?: string }
  interface Counters { appended_records: number; appended_bytes: number; read_bytes: number; commit_cycles: number[] }
  interface Disk { disk_full?: boolean; disk_free_bytes?: number; disk_total_bytes?: number; log_bytes?: number }
  type NodeLoad = { id: number } & Disk & ({ answered: false } | { answered: true } & Counters);

  interface Topic {
    id: string; name: string; partitions: number; internal: boolean; configs: { [name: string]: string };
    write_rules?: { validated?: boolean }; effective_configs?: { name: string; value: string }[];
  }
  interface TopicStats {
    records: number; bytes: number; remote_bytes?: number; high_watermark_sum?: number; unavailable_partitions: number;
  }
  interface TopicSpec { name: string; partitions?: number; replication_factor?: number; configs?: object }
  interface TopicPartition { topic: string; partition: number }
  interface Partition {
    partition: number; leader?: number; log_start_offset: number; last_stable_offset: number; high_watermark: number;
    replicas: number[]; under_spread?: boolean;
  }

  interface Header { name: string; value: string | null; encoding?: string }
  interface Record {
    partition: number; offset: number; timestamp: number; key: string | null; key_encoding?: string;
    value?: string | null; encoding?: string; headers: Header[];
    // json replaces value. It and key_json are JSON text here: see api/decoded.js.
    json?: string; schema_id?: number; schema_error?: string;
    key_json?: string; key_schema_id?: number; key_schema_error?: string;
  }
  interface NewRecord { partition?: number; key?: string; value: string | null; headers?: Header[] }
  interface RecordPage { records: Record[]; next_offset: number; high_watermark: number; log_start_offset: number }
  interface TopicPage { records: Record[]; cursor: string; more?: boolean }
  // Where a read resumes: at a cursor for all partitions, or at an offset for one.
  interface Rewind { partition: number; offset: number; rewound_from: number }
  interface Position { cursor?: string; next_offset?: number; closed?: boolean; may_be_truncated?: boolean }
  interface Erasure {
    id: string; state: string; requested_at: string; due_at: string;
    remaining: { kind: string; partition?: number; node?: number; name?: string; until?: string; detail: string }[];
  }
  interface Search {
    scanned_records: number; left_records: number; failed: number; first_failure?: string; type_mismatch?: string;
  }

  interface GroupSummary {
    group: string; lag: number; members?: number; topics: string[]; committed?: number; error?: string;
    partitions?: PartitionProgress[]; // added by the console
  }
  interface LagSample { age_seconds: number; lag: number; incomplete?: boolean }
  interface PartitionProgress { id: string; member?: string; committed: number; lag: number }
  interface GroupMember { topics: string[]; assignment: TopicPartition[] }
  interface GroupPartition extends TopicPartition {
    lag: number; member?: string; committed?: number; log_start_offset?: number; error?: string;
  }
  interface Group { group: string; lag: number; members: GroupMember[]; partitions: GroupPartition[] }
  interface Transaction {
    id: string; state: string; producer_id: number; timeout_ms: number; started: number; changed: number;
  }

  interface QueueCounts {
    waiting: number; locked: number; delayed: number; dead: number; expired: number; oldest_ms: number;
    blocked?: string;
  }
  interface QueuePartition extends TopicPartition, Partial<QueueCounts> {
    unavailable?: boolean; last_failure?: string; last_failure_at?: string;
  }
  interface QueuePush {
    url: string; concurrency: number; timeout_ms: number; has_authorization: boolean; owner?: string; error?: string;
    error_since?: string; probing?: boolean; value?: string; header_names?: string[]; secret?: string;
    content_type?: string;
  }
  interface QueueRateLimit { deliveries: number; period_ms?: number }
  interface Queue extends QueueCounts {
    name: string; topics: string[]; from: string; lock_ms: number; max_deliveries: number; max_locked: number;
    timeout_ms?: number; max_age_ms?: number; priority?: string; latest_per_key?: boolean; result_ttl_ms?: number;
    backoff_ms: number[]; dead_letter_topic?: string | null; dead_letter_owner?: string;
    ordering: string; paused: boolean; push?: QueuePush | null; where?: string; rate_limit?: QueueRateLimit | null;
    filter_error?: string; incomplete?: boolean; partitions?: QueuePartition[];
  }
  // A job's numbers are text if they come from the page's URL.
  interface JobID { topic: string; partition: number | string; offset: number | string }
  interface Job extends TopicPartition {
    offset: number; state: string; detail?: string; deliveries?: number; redrives?: number; due_at?: string;
    locked_until?: string; last_error?: string; last_error_at?: string; last_traceback?: string; record?: Record;
    worker?: string; started_at?: string; result_error?: string;
    progress?: string; result?: string; // JSON text: see api/decoded.js
  }
  interface QueueActivity {
    workers: {name: string; locked: number}[]; history: {time: string; completed: number; failed: number}[];
    incomplete?: boolean;
  }
  interface JobList { jobs: Job[]; failed?: number; first_failure?: string; next_page_token?: string }
  interface Attempt extends Partial<JobID> {
    time: string; duration_ms: number; result: string; url: string; node: number; webhook_id: string;
    delivery?: number; status?: number; error?: string; response?: string; response_truncated?: boolean;
  }
  interface Attempts { attempts: Attempt[]; next_page_token?: string }

  type ScheduleRecord = Partial<Pick<Record, 'key' | 'key_encoding' | 'value' | 'encoding' | 'headers' | 'partition'>>;
  interface ScheduleRun extends TopicPartition {
    offset: number; due_at: string; written_at: string; manual?: boolean; skipped?: number;
  }
  interface Schedule {
    name: string; cron: string; timezone: string; topic: string; record?: ScheduleRecord; missed: string;
    paused: boolean; owner?: string; next_runs: string[]; last_runs: ScheduleRun[]; error?: string;
    error_since?: string;
  }

  interface MirrorLag { state: string; lag_records: number; lag_seconds: number }
  interface MirrorPosition { partition: number; local_end: number; source_end: number; source_seen_at?: string }
  interface OffsetRange { from: number; to: number }
  interface MirrorPartition extends MirrorLag, MirrorPosition {
    reason?: string; detail?: string; lost?: OffsetRange[]; needs_verify?: boolean;
  }
  interface MirrorTopic extends MirrorLag {
    name: string; reason?: string; detail?: string; skipped_configs?: string[]; partitions: MirrorPartition[];
  }
  interface MirrorSync { kind: string; count: number; synced_at?: string; error?: string; skipped?: string[] }
  interface PromotedPartition extends MirrorPosition { topic: string; missing: number }
  interface MirrorPromotion {
    state: string; force: boolean; topics: string[]; started_at: string; ended_at?: string; blockers?: string[];
    warnings?: string[]; clamped_groups?: string[]; schemas_synced_at?: string; partitions?: PromotedPartition[];
  }
  interface MirrorSettings {
    source: string[]; topics: string[]; exclude_topics?: string[]; groups?: string[]; schemas?: string; acls?: boolean;
    replication_factor?: number; configs?: { [name: string]: string }; throttle?: number; adopt?: boolean;
    source_tls?: boolean; source_user?: string; standby?: boolean;
  }
  interface Mirror extends MirrorLag {
    name: string; settings: MirrorSettings; created_at: string; source_cluster_id?: string; error?: string;
    topic_count: number; stopped_partitions: number; sync: MirrorSync[]; promotion?: MirrorPromotion;
    topics?: MirrorTopic[]; warnings?: string[]; set_aside?: string[];
  }

  // The schema registry, in Confluent's format.
  interface SubjectVersion { subject: string; version: number }
  interface SchemaReference extends SubjectVersion { name: string }
  interface Schema {
    schema: string; schemaType?: 'AVRO' | 'PROTOBUF' | 'JSON'; references?: SchemaReference[]; metadata?: object;
    ruleSet?: object;
  }
  interface SchemaVersion extends Schema, SubjectVersion { id: number }

  interface Login { principal: string; roles: string[]; token?: string; expires_at?: string; enforced: boolean }
  interface User { name: string; roles: string[]; password: 'made' | 'chosen' | 'none'; password_changed_at?: string }
  interface UserSpec { roles?: string[]; password?: string; no_password?: boolean }
  interface Resource { type: string; name: string; pattern?: string }
  interface ACL extends Resource { principal: string; operation: string; host?: string; deny?: boolean }
  interface Grant extends Resource { operations: string[] }
  interface Token { id: string; owner: string; note?: string; scope?: Grant[]; expires_at?: string }
  interface TokenSpec { owner: string; note?: string; scope?: Grant[]; expires_in_seconds: number }
  // In a change, a null limit is removed.
  interface Quota { user?: string; client_id?: string; limits: { [name: string]: number | null } }
}
