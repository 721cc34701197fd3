# Alerting rules for Chronik. Each alert has a runbook in docs/OPERATIONS.md. runbook_url opens it in the
# published manual. The URL of any node, followed by "/" and runbook, opens it in that node's manual.
#
#   critical: clients are affected, or data is at risk.
#   warning:  redundancy is reduced, or the problem will become critical.
groups:
  - name: chronik
    rules:
      - alert: ChronikOfflinePartitions
        expr: >-
          max by (job) (chronik_offline_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partition(s) are offline: they have no leader, so reads and writes fail.'
          runbook: 'docs/OPERATIONS.md#chronikofflinepartitions'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikofflinepartitions'
      - alert: ChronikUnderMinISR
        expr: >-
          sum by (job) (chronik_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partition(s) have too few in-sync replicas: writes with acks=all are rejected.'
          runbook: 'docs/OPERATIONS.md#chronikunderminisr'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderminisr'
      - alert: ChronikNoController
        expr: >-
          max by (job) (chronik_raft_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The cluster has no controller: failover and metadata changes are not possible.'
          runbook: 'docs/OPERATIONS.md#chroniknocontroller'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknocontroller'
      - alert: ChronikMetadataStalled
        expr: >-
          chronik_raft_stalled_seconds >= 20 and chronik_raft_has_leader == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The metadata log makes no progress on {{ $labels.instance }}.'
          runbook: 'docs/OPERATIONS.md#chronikmetadatastalled'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmetadatastalled'
      - alert: ChronikCorruption
        expr: >-
          increase(chronik_store_corrupt_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} found a corrupt replica on its disk.'
          runbook: 'docs/OPERATIONS.md#chronikcorruption'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcorruption'
      - alert: ChronikDamagedRecords
        expr: >-
          chronik_damaged_offsets > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot read or repair offsets {{ $labels.offsets }} of {{ $labels.topic }}/{{ $labels.partition }}.'
          runbook: 'docs/OPERATIONS.md#chronikdamagedrecords'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdamagedrecords'
      - alert: ChronikScrubOverdue
        expr: >-
          chronik_store_scrub_age_seconds > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not verified all of its data for three days.'
          runbook: 'docs/OPERATIONS.md#chronikscruboverdue'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikscruboverdue'
      - alert: ChronikDiskFull
        expr: >-
          chronik_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} rejects writes because its disk is full.'
          runbook: 'docs/OPERATIONS.md#chronikdiskfull'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdiskfull'
      - alert: ChronikNodeDown
        expr: >-
          up{job="chronik"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is down or unreachable.'
          runbook: 'docs/OPERATIONS.md#chroniknodedown'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodedown'
      - alert: ChronikNotScraped
        expr: >-
          absent(up{job="chronik"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus has no target in the job chronik, so no other alert can fire.'
          runbook: 'docs/OPERATIONS.md#chroniknotscraped'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknotscraped'
      - alert: ChronikBrokerFenced
        expr: >-
          max by (job) (chronik_brokers_fenced) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} node(s) are fenced: the controller considers them dead.'
          runbook: 'docs/OPERATIONS.md#chronikbrokerfenced'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbrokerfenced'
      - alert: ChronikNodeUnhealthy
        expr: >-
          max by (job, node_id) (chronik_node_health{state!="healthy"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.node_id }} is slow or on probation, so other nodes do its work.'
          runbook: 'docs/OPERATIONS.md#chroniknodeunhealthy'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodeunhealthy'
      - alert: ChronikUnderReplicated
        expr: >-
          max by (job) (chronik_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partition(s) are under-replicated.'
          runbook: 'docs/OPERATIONS.md#chronikunderreplicated'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderreplicated'
      - alert: ChronikNodeNotReady
        expr: >-
          chronik_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is running but not ready.'
          runbook: 'docs/OPERATIONS.md#chroniknodenotready'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodenotready'
      - alert: ChronikNodeIsolated
        expr: >-
          chronik_raft_has_leader == 0 and on (job) max by (job) (chronik_raft_has_leader) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no contact with the controller, but other nodes do.'
          runbook: 'docs/OPERATIONS.md#chroniknodeisolated'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodeisolated'
      - alert: ChronikControllerFlapping
        expr: >-
          sum by (job) (increase(chronik_controller_terms_total[30m])) >= 4
        labels: {severity: warning}
        annotations:
          summary: 'The controller changed {{ $value | printf "%.0f" }} times in 30 minutes.'
          runbook: 'docs/OPERATIONS.md#chronikcontrollerflapping'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcontrollerflapping'
      - alert: ChronikRestarts
        expr: >-
          resets(chronik_uptime_seconds{job="chronik"}[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} restarted {{ $value }} times in 30 minutes.'
          runbook: 'docs/OPERATIONS.md#chronikrestarts'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikrestarts'
      - alert: ChronikTooFewVoters
        expr: >-
          max by (job) (chronik_raft_voters) < 3 and max by (job) (chronik_brokers) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The metadata quorum has only {{ $value }} voter(s) and cannot tolerate the loss of one.'
          runbook: 'docs/OPERATIONS.md#chroniktoofewvoters'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktoofewvoters'
      - alert: ChronikOneRackPartitions
        expr: >-
          max by (job) (chronik_one_rack_partitions) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partition(s) have all replicas in one rack, and go offline if it is lost.'
          runbook: 'docs/OPERATIONS.md#chronikonerackpartitions'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikonerackpartitions'
      - alert: ChronikUnderSpreadPartitions
        expr: >-
          max by (job) (chronik_under_spread_partitions - chronik_one_rack_partitions) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partition(s) are in several racks, but fewer than possible: losing a rack may block their writes.'
          runbook: 'docs/OPERATIONS.md#chronikunderspreadpartitions'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderspreadpartitions'
      - alert: ChronikQuorumNeedsOneRack
        expr: >-
          max by (job) (chronik_raft_quorum_needs_one_rack) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'One rack has half of the metadata voters or more: losing it stops failover.'
          runbook: 'docs/OPERATIONS.md#chronikquorumneedsonerack'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikquorumneedsonerack'
      - alert: ChronikMetadataFailures
        expr: >-
          rate(chronik_raft_propose_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Metadata changes keep failing on {{ $labels.instance }}.'
          runbook: 'docs/OPERATIONS.md#chronikmetadatafailures'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmetadatafailures'
      - alert: ChronikMemoryHigh
        expr: >-
          process_resident_memory_bytes{job="chronik"} / go_gc_gomemlimit_bytes{job="chronik"} > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit.'
          runbook: 'docs/OPERATIONS.md#chronikmemoryhigh'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmemoryhigh'
      - alert: ChronikClientStateHigh
        expr: >-
          chronik_client_state_ratio > 0.6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The table {{ $labels.table }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full.'
          runbook: 'docs/OPERATIONS.md#chronikclientstatehigh'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikclientstatehigh'
      - alert: ChronikMetadataLag
        expr: >-
          max by (job) (chronik_raft_commit_index) - on (job) group_right () chronik_raft_applied_index > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is {{ $value | humanize }} metadata entries behind.'
          runbook: 'docs/OPERATIONS.md#chronikmetadatalag'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmetadatalag'
      - alert: ChronikMetadataSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(chronik_raft_round_seconds_bucket[5m]))) >
          0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A round of the metadata log takes {{ $value | humanizeDuration }} on {{ $labels.instance }} (p99).'
          runbook: 'docs/OPERATIONS.md#chronikmetadataslow'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmetadataslow'
      - alert: ChronikReplicationLag
        expr: >-
          max by (job, follower) (chronik_replication_lag_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.follower }} lags behind its leaders by {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikreplicationlag'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikreplicationlag'
      - alert: ChronikISRFlapping
        expr: >-
          sum by (job) (increase(chronik_isr_changes_total{change="shrink"}[15m])) > 20 unless on (job)
          increase(chronik_brokers_fenced_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'The ISR shrank {{ $value | humanize }} times in 15 minutes although no node failed.'
          runbook: 'docs/OPERATIONS.md#chronikisrflapping'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikisrflapping'
      - alert: ChronikSlowSync
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(chronik_commit_sync_seconds_bucket[5m])))
          > 0.1 or histogram_quantile(0.99, sum by (job, instance, le)
          (rate(chronik_disk_probe_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'An fsync takes {{ $value | humanizeDuration }} on {{ $labels.instance }} (p99), which delays every write.'
          runbook: 'docs/OPERATIONS.md#chronikslowsync'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikslowsync'
      - alert: ChronikDiskFillsSoon
        expr: >-
          predict_linear(chronik_disk_free_bytes[6h], 86400) < chronik_disk_reserve_bytes and
          chronik_disk_free_bytes > chronik_disk_reserve_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within a day at the current rate.'
          runbook: 'docs/OPERATIONS.md#chronikdiskfillssoon'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdiskfillssoon'
      - alert: ChronikServerErrors
        expr: >-
          sum by (job, instance) (rate(chronik_http_requests_total{status=~"5.."}[5m])) / sum by (job,
          instance) (rate(chronik_http_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the HTTP requests to {{ $labels.instance }} fail.'
          runbook: 'docs/OPERATIONS.md#chronikservererrors'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikservererrors'
      - alert: ChronikProduceSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le)
          (rate(chronik_http_request_seconds_bucket{method="POST",route=~"/v1/topics/.*(records|batches)"}[5m])
          or rate(chronik_kafka_request_seconds_bucket{api="Produce"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Produce requests take {{ $value | humanizeDuration }} (p99).'
          runbook: 'docs/OPERATIONS.md#chronikproduceslow'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikproduceslow'
      - alert: ChronikGroupFallsBehind
        expr: >-
          sum by (job, group) (deriv(chronik_group_lag[15m])) > 0.01 and sum by (job, group)
          (chronik_group_lag) > 1000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The lag of group {{ $labels.group }} has been growing for 30 minutes, by {{ $value | humanize }} records per second.'
          runbook: 'docs/OPERATIONS.md#chronikgroupfallsbehind'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgroupfallsbehind'
      # This rule and the next ignore the throwaway groups of Kafka's command-line tools.
      - alert: ChronikGroupRecordsExpired
        expr: >-
          max by (job, group) (max_over_time(chronik_group_missed_offsets{group!~"(console|perf)-consumer-[0-9]+"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Records were deleted before group {{ $labels.group }} had committed them.'
          runbook: 'docs/OPERATIONS.md#chronikgrouprecordsexpired'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgrouprecordsexpired'
      - alert: ChronikGroupOffsetsExpireSoon
        expr: >-
          min by (job, group) (chronik_group_offsets_expiry_seconds{group!~"(console|perf)-consumer-[0-9]+"}) < 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has no members, and loses committed offsets in {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikgroupoffsetsexpiresoon'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgroupoffsetsexpiresoon'
      - alert: ChronikClockSkew
        expr: >-
          abs(chronik_clock_offset_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from those of the other nodes by {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikclockskew'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikclockskew'
      - alert: ChronikKeyIndexBehind
        expr: >-
          chronik_key_index_backlog_records > 1e6
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has records that are missing from its key indexes, so requests by key are slow.'
          runbook: 'docs/OPERATIONS.md#chronikkeyindexbehind'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikkeyindexbehind'
      - alert: ChronikGroupLagUnknown
        expr: >-
          sum by (job, instance) (chronik_group_lag_unknown_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot measure the lag of its consumer groups in some partitions.'
          runbook: 'docs/OPERATIONS.md#chronikgrouplagunknown'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgrouplagunknown'
      - alert: ChronikQueueFallsBehind
        expr: >-
          max by (job, queue) (chronik_queue_oldest_record_age_seconds) > 1800
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The oldest record of queue {{ $labels.queue }} has been due for {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikqueuefallsbehind'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuefallsbehind'
      - alert: ChronikQueueDeadLetters
        expr: >-
          sum by (job, queue) (increase(chronik_queue_events_total{event="dead_lettered"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Records of queue {{ $labels.queue }} have failed permanently in the last 15 minutes.'
          runbook: 'docs/OPERATIONS.md#chronikqueuedeadletters'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuedeadletters'
      - alert: ChronikQueueRecordsExpired
        expr: >-
          sum by (job, queue) (increase(chronik_queue_events_total{event="expired"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Records of queue {{ $labels.queue }} were deleted before they were processed.'
          runbook: 'docs/OPERATIONS.md#chronikqueuerecordsexpired'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuerecordsexpired'
      # increase() misses what a counter has counted before its first scrape. The other terms cover a node that has just
      # started, and a queue that is new on a node that Prometheus was already scraping.
      - alert: ChronikQueueSkipsJobs
        expr: >-
          sum by (job, queue, event) (
          increase(chronik_queue_events_total{event=~"too_old|filter_failed"}[15m]) > 0
          or (chronik_queue_events_total{event=~"too_old|filter_failed"} > 0 and on (job, instance) chronik_uptime_seconds < 900)
          or ((chronik_queue_events_total{event=~"too_old|filter_failed"} > 0 unless chronik_queue_events_total offset 15m)
          and on (job, instance) up offset 15m == 1))
        labels: {severity: warning}
        annotations:
          summary: 'Queue {{ $labels.queue }} has skipped jobs in the last 15 minutes: {{ $labels.event }}.'
          runbook: 'docs/OPERATIONS.md#chronikqueueskipsjobs'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueskipsjobs'
      - alert: ChronikQueueBlocked
        expr: >-
          sum by (job, queue, reason) (chronik_queue_blocked_partitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Queue {{ $labels.queue }} is blocked in {{ $value }} partition(s): {{ $labels.reason }}.'
          runbook: 'docs/OPERATIONS.md#chronikqueueblocked'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueblocked'
      - alert: ChronikQueueUnavailable
        expr: >-
          sum by (job, queue) (chronik_queue_unavailable_partitions) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Queue {{ $labels.queue }} cannot load the delivery state of {{ $value }} partition(s).'
          runbook: 'docs/OPERATIONS.md#chronikqueueunavailable'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueunavailable'
      - alert: ChronikQueuePushFailing
        expr: >-
          max by (job, queue) (chronik_queue_push_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Queue {{ $labels.queue }} has not been able to push its records for 10 minutes.'
          runbook: 'docs/OPERATIONS.md#chronikqueuepushfailing'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuepushfailing'
      - alert: ChronikScheduleFailing
        expr: >-
          max by (job) (chronik_schedules_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} schedule(s) cannot write their due records.'
          runbook: 'docs/OPERATIONS.md#chronikschedulefailing'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikschedulefailing'
      # After downtime, a node counts the missed times before its first scrape, which increase() cannot see.
      - alert: ChronikScheduleMissed
        expr: >-
          sum by (job) (increase(chronik_schedule_missed_total[15m]) > 0
          or (chronik_schedule_missed_total > 0 and on (job, instance) chronik_uptime_seconds < 900))
        labels: {severity: warning}
        annotations:
          summary: 'Schedules have missed due times in the last 15 minutes.'
          runbook: 'docs/OPERATIONS.md#chronikschedulemissed'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikschedulemissed'
      # The threshold is twice the time for which the clients retry by default.
      - alert: ChronikDeduplicationWindowShort
        expr: >-
          chronik_idempotency_window_seconds < 120 or chronik_transaction_id_window_seconds < 120
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} detects retries for only {{ $value | humanizeDuration }}, so a later one can be stored twice.'
          runbook: 'docs/OPERATIONS.md#chronikdeduplicationwindowshort'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdeduplicationwindowshort'
      - alert: ChronikTransactionHangs
        expr: >-
          chronik_transaction_oldest_seconds > 960
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'read_committed consumers are blocked by a transaction that has been open for {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionhangs'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionhangs'
      - alert: ChronikTransactionMarkersLate
        expr: >-
          chronik_transaction_marker_oldest_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction was committed or aborted {{ $value | humanizeDuration }} ago, but a partition still lacks its marker.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionmarkerslate'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionmarkerslate'
      - alert: ChronikTransactionOrphaned
        expr: >-
          increase(chronik_transactions_aborted_total{reason="orphan"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} aborted an orphaned transaction that no coordinator knew.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionorphaned'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionorphaned'
      - alert: ChronikTransactionsTimeOut
        expr: >-
          sum by (job) (rate(chronik_transactions_aborted_total{reason="timeout"}[10m])) / sum by (job) (rate(chronik_transaction_end_seconds_count[10m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of transactions are aborted because they time out.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionstimeout'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionstimeout'
      - alert: ChronikOverloaded
        expr: >-
          rate(chronik_http_admission_refusals_total[5m]) > 0 or
          rate(chronik_append_rejections_total{reason="throttled"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is overloaded and rejects requests.'
          runbook: 'docs/OPERATIONS.md#chronikoverloaded'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikoverloaded'
      - alert: ChronikConnectionsExhausted
        expr: >-
          increase(chronik_connections_limited_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has reached --max-connections, so new connections must wait.'
          runbook: 'docs/OPERATIONS.md#chronikconnectionsexhausted'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikconnectionsexhausted'
      - alert: ChronikErrorsLogged
        expr: >-
          increase(chronik_log_lines_total{level="error"}[10m]) > 0 or
          increase(chronik_http_panics_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} logged an error.'
          runbook: 'docs/OPERATIONS.md#chronikerrorslogged'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikerrorslogged'
      - alert: ChronikSeriesOmitted
        expr: >-
          max by (job, of) (chronik_group_series_left_out) > 0 or max by (job) (chronik_queue_series_left_out) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The metrics omit {{ $value }} {{ or $labels.of "queues" }}, for which no other alert can fire.'
          runbook: 'docs/OPERATIONS.md#chronikseriesomitted'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikseriesomitted'
      - alert: ChronikAuditEventsDropped
        expr: >-
          increase(chronik_audit_dropped_total[15m]) > 0
          or (chronik_audit_dropped_total > 0 and on (job, instance) chronik_uptime_seconds < 900)
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} could not write some events to the audit topic.'
          runbook: 'docs/OPERATIONS.md#chronikauditeventsdropped'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikauditeventsdropped'
      - alert: ChronikTLSFileRejected
        expr: >-
          chronik_tls_rejected_files > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot load a changed TLS file, so its certificates and revocations are not in effect.'
          runbook: 'docs/OPERATIONS.md#chroniktlsfilerejected'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktlsfilerejected'
      - alert: ChronikCertificateEnds
        expr: >-
          min by (job, certificate) (chronik_tls_expiry_seconds) < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate ({{ $labels.certificate }}) expires in {{ $value | humanizeDuration }} and has not been renewed.'
          runbook: 'docs/OPERATIONS.md#chronikcertificateends'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcertificateends'
      - alert: ChronikBackupOverdue
        expr: >-
          min by (job) (chronik_object_store_restore_point_overdue_seconds) > 3600
        labels: {severity: critical}
        annotations:
          summary: 'A restore point has been overdue for an hour, so recent changes are not backed up.'
          runbook: 'docs/OPERATIONS.md#chronikbackupoverdue'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupoverdue'
      - alert: ChronikBackupDamaged
        expr: >-
          max by (job) (chronik_object_store_damaged) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Parts of the backup cannot be read, and could not be repaired.'
          runbook: 'docs/OPERATIONS.md#chronikbackupdamaged'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupdamaged'
      - alert: ChronikBackupRepaired
        expr: >-
          max by (job) (increase(chronik_object_store_repairs_total[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Objects of the backup were damaged, archived or missing, and were uploaded again.'
          runbook: 'docs/OPERATIONS.md#chronikbackuprepaired'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackuprepaired'
      - alert: ChronikBackupUnverified
        expr: >-
          min by (job) (chronik_object_store_verification_overdue_seconds) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The backup has not been read back for two verification intervals.'
          runbook: 'docs/OPERATIONS.md#chronikbackupunverified'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupunverified'
      - alert: ChronikBackupProblem
        expr: >-
          chronik_object_store_problem > 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has a problem with the backup: {{ $labels.cause }}.'
          runbook: 'docs/OPERATIONS.md#chronikbackupproblem'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupproblem'
      - alert: ChronikBackupStalePartitions
        expr: >-
          max by (job) (chronik_object_store_stale_partitions) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Restore points lack the latest records of {{ $value }} partition(s).'
          runbook: 'docs/OPERATIONS.md#chronikbackupstalepartitions'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupstalepartitions'
      - alert: ChronikBackupUploadLag
        expr: >-
          chronik_object_store_upload_lag_seconds > 3 * chronik_object_store_upload_interval_seconds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is behind with its uploads to the object store.'
          runbook: 'docs/OPERATIONS.md#chronikbackupuploadlag'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupuploadlag'
      - alert: ChronikBackupCleanupFailed
        expr: >-
          max by (job) (chronik_object_store_cleanup_failed) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Objects of the backup are missing, or expired ones cannot be deleted.'
          runbook: 'docs/OPERATIONS.md#chronikbackupcleanupfailed'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupcleanupfailed'
      - alert: ChronikTopicRestoreStalled
        expr: >-
          max by (job) (chronik_object_store_topic_restores_stalled) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} topic restore(s) cannot advance.'
          runbook: 'docs/OPERATIONS.md#chroniktopicrestorestalled'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktopicrestorestalled'
      - alert: ChronikBackupTakenOver
        expr: >-
          max by (job) (chronik_object_store_taken) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Another cluster has taken over the backup, so this one uploads nothing.'
          runbook: 'docs/OPERATIONS.md#chronikbackuptakenover'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackuptakenover'
      - alert: ChronikTieredReadsFailing
        expr: >-
          rate(chronik_object_store_read_failures_total{cause="unavailable"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot download records of tiered topics.'
          runbook: 'docs/OPERATIONS.md#chroniktieredreadsfailing'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktieredreadsfailing'
      - alert: ChronikTieredObjectDamaged
        expr: >-
          increase(chronik_object_store_read_failures_total{cause="damaged"}[30m]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has found an object of a tiered topic missing or damaged.'
          runbook: 'docs/OPERATIONS.md#chroniktieredobjectdamaged'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktieredobjectdamaged'
      - alert: ChronikMirrorStopped
        expr: >-
          max by (job, mirror, reason) (chronik_mirror_stopped_partitions) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} has stopped copying {{ $value }} partition(s): {{ $labels.reason }}.'
          runbook: 'docs/OPERATIONS.md#chronikmirrorstopped'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorstopped'
      - alert: ChronikMirrorLag
        expr: >-
          max by (job, mirror) (chronik_mirror_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source.'
          runbook: 'docs/OPERATIONS.md#chronikmirrorlag'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorlag'
      - alert: ChronikMirrorSyncStale
        expr: >-
          max by (job, mirror, kind) (chronik_mirror_sync_age_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} has not synchronized {{ $labels.kind }} for {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikmirrorsyncstale'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorsyncstale'
      - alert: ChronikMirrorSourceWritten
        expr: >-
          max by (job, mirror) (chronik_mirror_source_written_topics) > 0
        labels: {severity: critical}
        annotations:
          summary: 'The source of mirror {{ $labels.mirror }} has records in {{ $value }} promoted topic(s) that were not copied.'
          runbook: 'docs/OPERATIONS.md#chronikmirrorsourcewritten'
          runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorsourcewritten'
