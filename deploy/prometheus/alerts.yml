# What a person should be told of. Each alert has a section in docs/OPERATIONS.md
# that says what it means and what to do. Critical: clients notice, or data is at
# risk. Warning: it will be, or redundancy is.
groups:
  - name: chronik
    rules:
      - alert: ChronikOfflinePartitions
        expr: >-
          max by (job) (chronik_offline_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partition(s) have no leader: nothing can be written to or read from them.'
          runbook: 'docs/OPERATIONS.md#chronikofflinepartitions'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikofflinepartitions'
      - alert: ChronikUnderMinISR
        expr: >-
          sum by (job) (chronik_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partition(s) have too few in-sync replicas: writes with acks=all are refused.'
          runbook: 'docs/OPERATIONS.md#chronikunderminisr'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikunderminisr'
      - alert: ChronikNoController
        expr: >-
          max by (job) (chronik_raft_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'No node knows a controller: topics, leaders and members can''t change.'
          runbook: 'docs/OPERATIONS.md#chroniknocontroller'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniknocontroller'
      - alert: ChronikCorruption
        expr: >-
          increase(chronik_store_corrupt_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} found a damaged copy on its disk.'
          runbook: 'docs/OPERATIONS.md#chronikcorruption'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikcorruption'
      - alert: ChronikDiskFull
        expr: >-
          chronik_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses appends: its disk is full.'
          runbook: 'docs/OPERATIONS.md#chronikdiskfull'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikdiskfull'
      - alert: ChronikNodeDown
        expr: >-
          up{job="chronik"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} does not answer.'
          runbook: 'docs/OPERATIONS.md#chroniknodedown'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniknodedown'
      - alert: ChronikNotScraped
        expr: >-
          absent(up{job="chronik"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus has no node to ask: no other alert can come.'
          runbook: 'docs/OPERATIONS.md#chroniknotscraped'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniknotscraped'
      - alert: ChronikBrokerFenced
        expr: >-
          max by (job) (chronik_brokers_fenced) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} registered node(s) are taken for dead.'
          runbook: 'docs/OPERATIONS.md#chronikbrokerfenced'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikbrokerfenced'
      - alert: ChronikUnderReplicated
        expr: >-
          max by (job) (chronik_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partition(s) lack a synced copy.'
          runbook: 'docs/OPERATIONS.md#chronikunderreplicated'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikunderreplicated'
      - alert: ChronikNodeNotReady
        expr: >-
          chronik_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} runs but is not ready.'
          runbook: 'docs/OPERATIONS.md#chroniknodenotready'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniknodenotready'
      - alert: ChronikNodeIsolated
        expr: >-
          chronik_raft_has_leader == 0 and on (job) max by (job) (chronik_raft_has_leader) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} knows no controller while others do.'
          runbook: 'docs/OPERATIONS.md#chroniknodeisolated'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniknodeisolated'
      - alert: ChronikControllerFlapping
        expr: >-
          sum by (job) (increase(chronik_controller_terms_total[30m])) >= 4
        labels: {severity: warning}
        annotations:
          summary: 'The controller changed {{ $value | printf "%.0f" }} times in half an hour.'
          runbook: 'docs/OPERATIONS.md#chronikcontrollerflapping'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikcontrollerflapping'
      - alert: ChronikRestarts
        expr: >-
          resets(chronik_uptime_seconds{job="chronik"}[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} was started {{ $value }} times in half an hour.'
          runbook: 'docs/OPERATIONS.md#chronikrestarts'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikrestarts'
      - alert: ChronikTooFewVoters
        expr: >-
          max by (job) (chronik_raft_voters) < 3 and max by (job) (chronik_brokers) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The metadata is kept by {{ $value }} node(s): no loss of one of them is survived.'
          runbook: 'docs/OPERATIONS.md#chroniktoofewvoters'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktoofewvoters'
      - alert: ChronikMetadataFailures
        expr: >-
          rate(chronik_raft_propose_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Changes of the metadata keep failing on {{ $labels.instance }}.'
          runbook: 'docs/OPERATIONS.md#chronikmetadatafailures'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikmetadatafailures'
      - alert: ChronikMemoryHigh
        expr: >-
          process_resident_memory_bytes{job="chronik"} / go_gc_gomemlimit_bytes{job="chronik"} > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory it may.'
          runbook: 'docs/OPERATIONS.md#chronikmemoryhigh'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikmemoryhigh'
      - alert: ChronikMetadataLag
        expr: >-
          max by (job) (chronik_raft_commit_index) - on (job) group_right () chronik_raft_applied_index > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is {{ $value | humanize }} metadata entries behind.'
          runbook: 'docs/OPERATIONS.md#chronikmetadatalag'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikmetadatalag'
      - alert: ChronikMetadataSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(chronik_raft_round_seconds_bucket[5m]))) >
          0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A round of the metadata log takes {{ $value | humanizeDuration }} on {{ $labels.instance }} (p99).'
          runbook: 'docs/OPERATIONS.md#chronikmetadataslow'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikmetadataslow'
      - alert: ChronikReplicationLag
        expr: >-
          max by (job, follower) (chronik_replication_lag_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.follower }} has been behind its leaders for {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chronikreplicationlag'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikreplicationlag'
      - alert: ChronikISRFlapping
        expr: >-
          sum by (job) (increase(chronik_isr_changes_total{change="shrink"}[15m])) > 20 unless on (job)
          increase(chronik_brokers_fenced_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'In-sync replicas shrank {{ $value | humanize }} times in a quarter of an hour, and no node died.'
          runbook: 'docs/OPERATIONS.md#chronikisrflapping'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikisrflapping'
      - alert: ChronikSlowSync
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(chronik_commit_sync_seconds_bucket[5m])))
          > 0.1 or histogram_quantile(0.99, sum by (job, instance, le)
          (rate(chronik_disk_probe_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A sync takes {{ $value | humanizeDuration }} on {{ $labels.instance }} (p99): every write waits for it.'
          runbook: 'docs/OPERATIONS.md#chronikslowsync'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikslowsync'
      - alert: ChronikDiskFillsSoon
        expr: >-
          predict_linear(chronik_disk_free_bytes[6h], 86400) < chronik_disk_reserve_bytes and
          chronik_disk_free_bytes > chronik_disk_reserve_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full within a day at this rate.'
          runbook: 'docs/OPERATIONS.md#chronikdiskfillssoon'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikdiskfillssoon'
      - alert: ChronikServerErrors
        expr: >-
          sum by (job, instance) (rate(chronik_http_requests_total{status=~"5.."}[5m])) / sum by (job,
          instance) (rate(chronik_http_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the HTTP requests to {{ $labels.instance }} fail.'
          runbook: 'docs/OPERATIONS.md#chronikservererrors'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikservererrors'
      - alert: ChronikProduceSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le)
          (rate(chronik_http_request_seconds_bucket{method="POST",route=~"/v1/topics/.*(records|batches)"}[5m])
          or rate(chronik_kafka_request_seconds_bucket{api="Produce"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Produce takes {{ $value | humanizeDuration }} (p99).'
          runbook: 'docs/OPERATIONS.md#chronikproduceslow'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikproduceslow'
      - alert: ChronikGroupFallsBehind
        expr: >-
          sum by (job, group) (deriv(chronik_group_lag[15m])) > 0.01 and sum by (job, group)
          (chronik_group_lag) > 1000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has fallen behind for half an hour, by {{ $value | humanize }} records a second.'
          runbook: 'docs/OPERATIONS.md#chronikgroupfallsbehind'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikgroupfallsbehind'
      - alert: ChronikTransactionHangs
        expr: >-
          chronik_transaction_oldest_seconds > 960
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Readers of committed records wait for a transaction that has been open for {{ $value | humanizeDuration }}.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionhangs'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktransactionhangs'
      - alert: ChronikTransactionMarkersLate
        expr: >-
          chronik_transaction_marker_oldest_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction was decided {{ $value | humanizeDuration }} ago, and a partition does not know yet.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionmarkerslate'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktransactionmarkerslate'
      - alert: ChronikTransactionOrphaned
        expr: >-
          increase(chronik_transactions_aborted_total{reason="orphan"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} aborted a transaction that no coordinator knew.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionorphaned'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktransactionorphaned'
      - alert: ChronikTransactionsTimeOut
        expr: >-
          sum by (job) (rate(chronik_transactions_aborted_total{reason="timeout"}[10m])) / sum by (job) (rate(chronik_transaction_end_seconds_count[10m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the transactions are aborted because they take too long.'
          runbook: 'docs/OPERATIONS.md#chroniktransactionstimeout'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktransactionstimeout'
      - alert: ChronikOverloaded
        expr: >-
          rate(chronik_http_admission_refusals_total[5m]) > 0 or
          rate(chronik_append_rejections_total{reason="throttled"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} turns requests away: it holds as much as it may.'
          runbook: 'docs/OPERATIONS.md#chronikoverloaded'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikoverloaded'
      - alert: ChronikConnectionsExhausted
        expr: >-
          increase(chronik_connections_limited_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has --max-connections open: new ones wait.'
          runbook: 'docs/OPERATIONS.md#chronikconnectionsexhausted'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikconnectionsexhausted'
      - alert: ChronikErrorsLogged
        expr: >-
          increase(chronik_log_lines_total{level="error"}[10m]) > 0 or
          increase(chronik_http_panics_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} logged an error.'
          runbook: 'docs/OPERATIONS.md#chronikerrorslogged'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikerrorslogged'
      - alert: ChronikTLSFileRejected
        expr: >-
          chronik_tls_rejected_files > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot use a changed TLS file: its revocations and certificates are not in force.'
          runbook: 'docs/OPERATIONS.md#chroniktlsfilerejected'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chroniktlsfilerejected'
      - alert: ChronikCertificateEnds
        expr: >-
          min by (job, certificate) (chronik_tls_expiry_seconds) < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate ({{ $labels.certificate }}) ends in {{ $value | humanizeDuration }}: nobody renews it.'
          runbook: 'docs/OPERATIONS.md#chronikcertificateends'
          runbook_url: 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md#chronikcertificateends'
