# promtool test rules alerts_test.yml ("make alerts")
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a healthy cluster is quiet
    interval: 15s
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x240'}
      - {series: 'chronik_offline_partitions{job="chronik",instance="a"}', values: '0x240'}
      - {series: 'chronik_raft_has_leader{job="chronik",instance="a"}', values: '1x240'}
      - {series: 'chronik_disk_full{job="chronik",instance="a"}', values: '0x240'}
      - {series: 'chronik_disk_free_bytes{job="chronik",instance="a"}', values: '5e11x240'}
      - {series: 'chronik_disk_reserve_bytes{job="chronik",instance="a"}', values: '1e9x240'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="a",status="200"}', values: '0+1000x240'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="a",status="503"}', values: '0+1x240'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 60m, exp_samples: []}

  - name: a partition without a leader, by the worst that any node knows
    interval: 15s
    input_series:
      - {series: 'chronik_offline_partitions{job="chronik",instance="a"}', values: '0x3 2x20'}
      - {series: 'chronik_offline_partitions{job="chronik",instance="b"}', values: '0x3 1x20'}
    alert_rule_test:
      - {alertname: ChronikOfflinePartitions, eval_time: 1m15s, exp_alerts: []}
      - alertname: ChronikOfflinePartitions
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: '2 partition(s) are offline: they have no leader, so reads and writes fail.'
              runbook: 'docs/OPERATIONS.md#chronikofflinepartitions'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikofflinepartitions'

  - name: one node without a controller is isolated, all without one have none
    interval: 15s
    input_series:
      - {series: 'chronik_raft_has_leader{job="chronik",instance="a"}', values: '0x40'}
      - {series: 'chronik_raft_has_leader{job="chronik",instance="b"}', values: '1x20 0x20'}
    alert_rule_test:
      - {alertname: ChronikNodeIsolated, eval_time: 45s, exp_alerts: []}
      - alertname: ChronikNodeIsolated
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a has no contact with the controller, but other nodes do.'
              runbook: 'docs/OPERATIONS.md#chroniknodeisolated'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodeisolated'
      - {alertname: ChronikNoController, eval_time: 5m30s, exp_alerts: []}
      - {alertname: ChronikNodeIsolated, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikNoController
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: "The cluster has no controller: failover and metadata changes are not possible."
              runbook: 'docs/OPERATIONS.md#chroniknocontroller'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknocontroller'

  - name: the p99 of a slow way to sync is found among fast ones
    interval: 15s
    input_series:
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="a",way="direct",le="0.1"}', values: '0+10x100'}
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="a",way="direct",le="0.2"}', values: '0+100x100'}
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="a",way="direct",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="b",way="journal",le="0.1"}', values: '0+99x100'}
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="b",way="journal",le="0.2"}', values: '0+99x100'}
      - {series: 'chronik_commit_sync_seconds_bucket{job="chronik",instance="b",way="journal",le="+Inf"}', values: '0+99x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="c",le="0.25"}', values: '0+10x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="c",le="0.5"}', values: '0+100x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="c",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="d",le="0.25"}', values: '0+100x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="d",le="0.5"}', values: '0+100x100'}
      - {series: 'chronik_disk_probe_seconds_bucket{job="chronik",instance="d",le="+Inf"}', values: '0+100x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikSlowSync",alertstate="firing"}', eval_time: 10m, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikSlowSync",alertstate="firing"}'
        eval_time: 10m30s
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikSlowSync",alertstate="firing",severity="warning",job="chronik",instance="a"}'
            value: 1
          - labels: 'ALERTS{alertname="ChronikSlowSync",alertstate="firing",severity="warning",job="chronik",instance="c"}'
            value: 1

  - name: a disk that fills within a day, and one that is full already
    interval: 5m
    input_series:
      - {series: 'chronik_disk_free_bytes{job="chronik",instance="a"}', values: '1e11-3e8x120'}
      - {series: 'chronik_disk_reserve_bytes{job="chronik",instance="a"}', values: '1e9x120'}
      - {series: 'chronik_disk_free_bytes{job="chronik",instance="b"}', values: '5e8x120'}
      - {series: 'chronik_disk_reserve_bytes{job="chronik",instance="b"}', values: '1e9x120'}
      - {series: 'chronik_disk_full{job="chronik",instance="b"}', values: '1x120'}
    promql_expr_test:
      - expr: 'count(ALERTS{alertname="ChronikDiskFillsSoon",alertstate="firing"})'
        eval_time: 4h40m
        exp_samples: [{labels: '{}', value: 1}]
    alert_rule_test:
      - {alertname: ChronikDiskFillsSoon, eval_time: 4h30m, exp_alerts: []}
      - alertname: ChronikDiskFillsSoon
        eval_time: 8h
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'The disk of a will be full within a day at the current rate.'
              runbook: 'docs/OPERATIONS.md#chronikdiskfillssoon'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdiskfillssoon'
      - alertname: ChronikDiskFull
        eval_time: 8h
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: b}
            exp_annotations:
              summary: 'b rejects writes because its disk is full.'
              runbook: 'docs/OPERATIONS.md#chronikdiskfull'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdiskfull'

  - name: replicas that fall out of sync count when no node died
    interval: 15s
    input_series:
      - {series: 'chronik_isr_changes_total{job="chronik",instance="a",change="shrink"}', values: '0x20 0+1x60'}
      - {series: 'chronik_isr_changes_total{job="dead",instance="a",change="shrink"}', values: '0x20 0+1x60'}
      - {series: 'chronik_brokers_fenced_total{job="chronik",instance="a",cause="silent"}', values: '0x80'}
      - {series: 'chronik_brokers_fenced_total{job="dead",instance="a",cause="silent"}', values: '0x30 1x50'}
      - {series: 'chronik_isr_changes_total{job="calm",instance="a",change="shrink"}', values: '0x20 0+1x10 10x50'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="ChronikISRFlapping"}'
        eval_time: 17m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikISRFlapping",alertstate="firing",severity="warning",job="chronik"}'
            value: 1

  - name: a node that is far behind in the metadata
    interval: 15s
    input_series:
      - {series: 'chronik_raft_commit_index{job="chronik",instance="a"}', values: '9000x40'}
      - {series: 'chronik_raft_applied_index{job="chronik",instance="a"}', values: '9000x40'}
      - {series: 'chronik_raft_commit_index{job="chronik",instance="b"}', values: '2000x40'}
      - {series: 'chronik_raft_applied_index{job="chronik",instance="b"}', values: '2000x40'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="ChronikMetadataLag",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikMetadataLag",alertstate="firing",severity="warning",job="chronik",instance="b"}'
            value: 1

  - name: a group that falls behind for long, not one that is slow for a while, keeps its lag, or has little
    interval: 1m
    input_series:
      - {series: 'chronik_group_lag{job="chronik",instance="a",group="late",topic="t",partition="0"}', values: '0+120x120'}
      - {series: 'chronik_group_lag{job="chronik",instance="a",group="late",topic="t",partition="1"}', values: '5x120'}
      - {series: 'chronik_group_lag{job="chronik",instance="b",group="burst",topic="t",partition="0"}', values: '0+500x20 10000-500x20 0x80'}
      - {series: 'chronik_group_lag{job="chronik",instance="b",group="steady",topic="t",partition="0"}', values: '90000x120'}
      - {series: 'chronik_group_lag{job="chronik",instance="b",group="small",topic="t",partition="0"}', values: '0+5x120'}
    alert_rule_test:
      - {alertname: ChronikGroupFallsBehind, eval_time: 30m, exp_alerts: []}
      - alertname: ChronikGroupFallsBehind
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: late}
            exp_annotations:
              summary: 'The lag of group late has been growing for 30 minutes, by 2 records per second.'
              runbook: 'docs/OPERATIONS.md#chronikgroupfallsbehind'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgroupfallsbehind'

  - name: transactions that hold readers up, time out, or are lost
    interval: 1m
    input_series:
      - {series: 'chronik_transaction_oldest_seconds{job="chronik",instance="a"}', values: '0+60x30'}
      - {series: 'chronik_transaction_marker_oldest_seconds{job="chronik",instance="a"}', values: '0x10 60+60x5 0x20'}
      - {series: 'chronik_transactions_aborted_total{job="chronik",instance="a",reason="orphan"}', values: '0x10 1x30'}
      - {series: 'chronik_transactions_aborted_total{job="chronik",instance="a",reason="timeout"}', values: '0+6x40'}
      - {series: 'chronik_transaction_end_seconds_count{job="chronik",instance="a"}', values: '0+60x40'}
    alert_rule_test:
      - {alertname: ChronikTransactionHangs, eval_time: 16m, exp_alerts: []}
      - alertname: ChronikTransactionHangs
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'read_committed consumers are blocked by a transaction that has been open for 20m 0s.'
              runbook: 'docs/OPERATIONS.md#chroniktransactionhangs'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionhangs'
      - alertname: ChronikTransactionMarkersLate
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'A transaction was committed or aborted 3m 0s ago, but a partition still lacks its marker.'
              runbook: 'docs/OPERATIONS.md#chroniktransactionmarkerslate'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionmarkerslate'
      - {alertname: ChronikTransactionMarkersLate, eval_time: 20m, exp_alerts: []}
      - alertname: ChronikTransactionOrphaned
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, reason: orphan}
            exp_annotations:
              summary: 'a aborted an orphaned transaction that no coordinator knew.'
              runbook: 'docs/OPERATIONS.md#chroniktransactionorphaned'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionorphaned'
      - alertname: ChronikTransactionsTimeOut
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '10% of transactions are aborted because they time out.'
              runbook: 'docs/OPERATIONS.md#chroniktransactionstimeout'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktransactionstimeout'

  - name: too few in-sync replicas, added up over the nodes that lead
    interval: 15s
    input_series:
      - {series: 'chronik_under_min_isr_partitions{job="chronik",instance="a"}', values: '0x7 1x8 0x20'}
      - {series: 'chronik_under_min_isr_partitions{job="chronik",instance="b"}', values: '0x7 2x8 0x20'}
    alert_rule_test:
      - {alertname: ChronikUnderMinISR, eval_time: 2m30s, exp_alerts: []}
      - alertname: ChronikUnderMinISR
        eval_time: 3m30s
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: '3 partition(s) have too few in-sync replicas: writes with acks=all are rejected.'
              runbook: 'docs/OPERATIONS.md#chronikunderminisr'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderminisr'
      - {alertname: ChronikUnderMinISR, eval_time: 6m, exp_alerts: []}

  - name: a damaged copy, for an hour after it was found
    interval: 1m
    input_series:
      - {series: 'chronik_store_corrupt_total{job="chronik",instance="a"}', values: '0x10 1x120'}
      - {series: 'chronik_store_corrupt_total{job="chronik",instance="b"}', values: '7x130'}
    alert_rule_test:
      - {alertname: ChronikCorruption, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikCorruption
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: 'a found a corrupt replica on its disk.'
              runbook: 'docs/OPERATIONS.md#chronikcorruption'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcorruption'
      - {alertname: ChronikCorruption, eval_time: 90m, exp_alerts: []}

  - name: damage that is repaired at once, and damage that stays
    interval: 15s
    input_series:
      - {series: 'chronik_damaged_offsets{job="chronik",instance="a",topic="orders",partition="3",offsets="20 to 39"}', values: '20x20'}
      - {series: 'chronik_damaged_offsets{job="chronik",instance="b",topic="orders",partition="3",offsets="0 to 19"}', values: '20 stale'}
    alert_rule_test:
      - {alertname: ChronikDamagedRecords, eval_time: 45s, exp_alerts: []}
      - alertname: ChronikDamagedRecords
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a, topic: orders, partition: '3', offsets: 20 to 39}
            exp_annotations:
              summary: 'a cannot read or repair offsets 20 to 39 of orders/3.'
              runbook: 'docs/OPERATIONS.md#chronikdamagedrecords'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdamagedrecords'

  - name: scrubbing that falls behind
    interval: 1m
    input_series:
      - {series: 'chronik_store_scrub_age_seconds{job="chronik",instance="a"}', values: '259201x70'}
      - {series: 'chronik_store_scrub_age_seconds{job="chronik",instance="b"}', values: '259200x70'}
    alert_rule_test:
      - {alertname: ChronikScrubOverdue, eval_time: 59m, exp_alerts: []}
      - alertname: ChronikScrubOverdue
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a has not verified all of its data for three days.'
              runbook: 'docs/OPERATIONS.md#chronikscruboverdue'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikscruboverdue'

  - name: a node that does not answer, and another job's
    interval: 15s
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x8 0x12'}
      - {series: 'up{job="chronik",instance="b"}', values: '1x20'}
      - {series: 'up{job="other",instance="c"}', values: '0x20'}
    alert_rule_test:
      - {alertname: ChronikNodeDown, eval_time: 3m, exp_alerts: []}
      - alertname: ChronikNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: 'a is down or unreachable.'
              runbook: 'docs/OPERATIONS.md#chroniknodedown'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodedown'

  - name: nodes taken for dead, and copies that lack, as the node knows that has heard most
    interval: 15s
    input_series:
      - {series: 'chronik_brokers_fenced{job="chronik",instance="a"}', values: '0x4 1x80'}
      - {series: 'chronik_brokers_fenced{job="chronik",instance="b"}', values: '0x84'}
      - {series: 'chronik_under_replicated_partitions{job="chronik",instance="a"}', values: '0x4 6x80'}
      - {series: 'chronik_under_replicated_partitions{job="chronik",instance="b"}', values: '0x4 5x80'}
    alert_rule_test:
      - {alertname: ChronikBrokerFenced, eval_time: 3m, exp_alerts: []}
      - alertname: ChronikBrokerFenced
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '1 node(s) are fenced: the controller considers them dead.'
              runbook: 'docs/OPERATIONS.md#chronikbrokerfenced'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbrokerfenced'
      - {alertname: ChronikUnderReplicated, eval_time: 11m, exp_alerts: []}
      - alertname: ChronikUnderReplicated
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '6 partition(s) are under-replicated.'
              runbook: 'docs/OPERATIONS.md#chronikunderreplicated'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderreplicated'

  - name: a node that starts and one that does not get ready
    interval: 15s
    input_series:
      - {series: 'chronik_ready{job="chronik",instance="a"}', values: '0x6 1x20'}
      - {series: 'chronik_ready{job="chronik",instance="b"}', values: '0x26'}
    alert_rule_test:
      - {alertname: ChronikNodeNotReady, eval_time: 1m45s, exp_alerts: []}
      - alertname: ChronikNodeNotReady
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: b}
            exp_annotations:
              summary: 'b is running but not ready.'
              runbook: 'docs/OPERATIONS.md#chroniknodenotready'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodenotready'

  - name: a controller that changes often, over all nodes, and one that changed twice
    interval: 1m
    input_series:
      - {series: 'chronik_controller_terms_total{job="chronik",instance="a"}', values: '0x5 1x5 2x5 3x80'}
      - {series: 'chronik_controller_terms_total{job="chronik",instance="b"}', values: '0x7 1x5 2x5 3x80'}
      - {series: 'chronik_controller_terms_total{job="calm",instance="a"}', values: '0x5 1x95'}
      - {series: 'chronik_controller_terms_total{job="calm",instance="b"}', values: '0x12 1x88'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikControllerFlapping"}', eval_time: 10m, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikControllerFlapping"}'
        eval_time: 25m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikControllerFlapping",alertstate="firing",severity="warning",job="chronik"}'
            value: 1
      - {expr: 'ALERTS{alertname="ChronikControllerFlapping"}', eval_time: 60m, exp_samples: []}

  - name: rounds of the metadata log that are slow on one node
    interval: 15s
    input_series:
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="a",le="0.1"}', values: '0+100x100'}
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="a",le="0.5"}', values: '0+100x100'}
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="a",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="b",le="0.1"}', values: '0+50x100'}
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="b",le="0.5"}', values: '0+100x100'}
      - {series: 'chronik_raft_round_seconds_bucket{job="chronik",instance="b",le="+Inf"}', values: '0+100x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikMetadataSlow",alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikMetadataSlow",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikMetadataSlow",alertstate="firing",severity="warning",job="chronik",instance="b"}'
            value: 1

  - name: a follower that is behind one of its leaders, not one that catches up
    interval: 15s
    input_series:
      - {series: 'chronik_replication_lag_seconds{job="chronik",instance="a",follower="3"}', values: '0x4 7x40'}
      - {series: 'chronik_replication_lag_seconds{job="chronik",instance="b",follower="3"}', values: '0x44'}
      - {series: 'chronik_replication_lag_seconds{job="chronik",instance="a",follower="2"}', values: '0x4 30x6 0x34'}
    alert_rule_test:
      - {alertname: ChronikReplicationLag, eval_time: 2m45s, exp_alerts: []}
      - alertname: ChronikReplicationLag
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, follower: 3}
            exp_annotations:
              summary: 'Node 3 lags behind its leaders by 7s.'
              runbook: 'docs/OPERATIONS.md#chronikreplicationlag'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikreplicationlag'

  - name: a node that fails more than one request in a hundred, and one that fails fewer
    interval: 15s
    input_series:
      - {series: 'chronik_http_requests_total{job="chronik",instance="a",status="200"}', values: '0+90x80'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="a",status="500"}', values: '0+4x80'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="a",status="503"}', values: '0+6x80'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="b",status="200"}', values: '0+995x80'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="b",status="503"}', values: '0+5x80'}
      - {series: 'chronik_http_requests_total{job="chronik",instance="b",status="404"}', values: '0+900x80'}
    alert_rule_test:
      - {alertname: ChronikServerErrors, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikServerErrors
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: '10% of the HTTP requests to a fail.'
              runbook: 'docs/OPERATIONS.md#chronikservererrors'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikservererrors'

  - name: produce that is slow over Kafka or HTTP counts, reads that wait do not
    interval: 15s
    input_series:
      - {series: 'chronik_kafka_request_seconds_bucket{job="kafka",instance="a",api="Produce",le="1"}', values: '0+90x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="kafka",instance="a",api="Produce",le="2.5"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="kafka",instance="a",api="Produce",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_http_request_seconds_bucket{job="http",method="POST",route="/v1/topics/{topic}/records",le="1"}', values: '0+90x100'}
      - {series: 'chronik_http_request_seconds_bucket{job="http",method="POST",route="/v1/topics/{topic}/records",le="2.5"}', values: '0+100x100'}
      - {series: 'chronik_http_request_seconds_bucket{job="http",method="POST",route="/v1/topics/{topic}/records",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Fetch",le="1"}', values: '0+10x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Fetch",le="2.5"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Fetch",le="+Inf"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Produce",le="1"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Produce",le="2.5"}', values: '0+100x100'}
      - {series: 'chronik_kafka_request_seconds_bucket{job="reads",instance="a",api="Produce",le="+Inf"}', values: '0+100x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikProduceSlow",alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikProduceSlow",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikProduceSlow",alertstate="firing",severity="warning",job="http"}'
            value: 1
          - labels: 'ALERTS{alertname="ChronikProduceSlow",alertstate="firing",severity="warning",job="kafka"}'
            value: 1

  - name: nodes that turn requests away for long, not for a moment
    interval: 15s
    input_series:
      - {series: 'chronik_http_admission_refusals_total{job="chronik",instance="a"}', values: '0x4 0+3x80'}
      - {series: 'chronik_append_rejections_total{job="chronik",instance="b",reason="throttled"}', values: '0x4 0+3x80'}
      - {series: 'chronik_append_rejections_total{job="chronik",instance="c",reason="not_leader"}', values: '0x4 0+3x80'}
      - {series: 'chronik_http_admission_refusals_total{job="chronik",instance="d"}', values: '9x84'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikOverloaded",alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikOverloaded",alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikOverloaded",alertstate="firing",severity="warning",job="chronik",instance="a"}'
            value: 1
          - labels: >-
              ALERTS{alertname="ChronikOverloaded",alertstate="firing",severity="warning",job="chronik",instance="b",reason="throttled"}
            value: 1

  - name: connections that had to wait, for five minutes
    interval: 15s
    input_series:
      - {series: 'chronik_connections_limited_total{job="chronik",instance="a"}', values: '0x8 2x60'}
      - {series: 'chronik_connections_limited_total{job="chronik",instance="b"}', values: '5x68'}
    alert_rule_test:
      - {alertname: ChronikConnectionsExhausted, eval_time: 1m45s, exp_alerts: []}
      - alertname: ChronikConnectionsExhausted
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a has reached --max-connections, so new connections must wait.'
              runbook: 'docs/OPERATIONS.md#chronikconnectionsexhausted'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikconnectionsexhausted'
      - {alertname: ChronikConnectionsExhausted, eval_time: 10m, exp_alerts: []}

  - name: an error line and a panic, not warnings
    interval: 15s
    input_series:
      - {series: 'chronik_log_lines_total{job="chronik",instance="a",level="error"}', values: '0x8 1x80'}
      - {series: 'chronik_log_lines_total{job="chronik",instance="b",level="warn"}', values: '0+5x88'}
      - {series: 'chronik_http_panics_total{job="chronik",instance="c"}', values: '0x8 1x80'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikErrorsLogged"}', eval_time: 1m45s, exp_samples: []}
      - expr: 'ALERTS{alertname="ChronikErrorsLogged"}'
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="ChronikErrorsLogged",alertstate="firing",severity="warning",job="chronik",instance="a",level="error"}'
            value: 1
          - labels: 'ALERTS{alertname="ChronikErrorsLogged",alertstate="firing",severity="warning",job="chronik",instance="c"}'
            value: 1
      - {expr: 'ALERTS{alertname="ChronikErrorsLogged"}', eval_time: 20m, exp_samples: []}

  # Where each rule begins: what is at the bound is quiet, what is just beyond it is told when "for" is over, no
  # sooner and no later. The jobs are called at and over.

  - name: the edge of ChronikOfflinePartitions
    interval: 15s
    input_series:
      - {series: 'chronik_offline_partitions{job="at"}', values: '0x24'}
      - {series: 'chronik_offline_partitions{job="over"}', values: '0x3 1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikOfflinePartitions",alertstate="firing"})', eval_time: 1m15s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikOfflinePartitions",alertstate="firing"})', eval_time: 1m30s, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikUnderMinISR
    interval: 15s
    input_series:
      - {series: 'chronik_under_min_isr_partitions{job="at"}', values: '0x24'}
      - {series: 'chronik_under_min_isr_partitions{job="over"}', values: '0x3 1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikUnderMinISR",alertstate="firing"})', eval_time: 1m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikUnderMinISR",alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikNoController
    interval: 15s
    input_series:
      - {series: 'chronik_raft_has_leader{job="at",instance="a"}', values: '0x24'}
      - {series: 'chronik_raft_has_leader{job="over",instance="a"}', values: '0x24'}
      - {series: 'chronik_raft_has_leader{job="at",instance="b"}', values: '1x24'}
      - {series: 'chronik_raft_has_leader{job="over",instance="b"}', values: '1x3 0x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNoController",alertstate="firing"})', eval_time: 1m15s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNoController",alertstate="firing"})', eval_time: 1m30s, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikMetadataStalled
    interval: 15s
    input_series:
      - {series: 'chronik_raft_stalled_seconds{job="at",instance="a"}', values: '19x24'}
      - {series: 'chronik_raft_stalled_seconds{job="over",instance="a"}', values: '0x3 20x20'}
      - {series: 'chronik_raft_stalled_seconds{job="leaderless",instance="a"}', values: '60x24'}
      - {series: 'chronik_raft_has_leader{job="at",instance="a"}', values: '1x24'}
      - {series: 'chronik_raft_has_leader{job="over",instance="a"}', values: '1x24'}
      - {series: 'chronik_raft_has_leader{job="leaderless",instance="a"}', values: '0x24'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikMetadataStalled",alertstate="firing"})', eval_time: 1m15s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikMetadataStalled",alertstate="firing"})', eval_time: 1m30s, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikClockSkew
    interval: 1m
    input_series:
      - {series: 'chronik_clock_offset_seconds{job="at",instance="a"}', values: '2x10'}
      - {series: 'chronik_clock_offset_seconds{job="over",instance="a"}', values: '0 2.1x9'}
      - {series: 'chronik_clock_offset_seconds{job="over",instance="b"}', values: '0 -2.1x9'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikClockSkew",alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikClockSkew",alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 2}]}

  - name: the edge of ChronikKeyIndexBehind
    interval: 1m
    input_series:
      - {series: 'chronik_key_index_backlog_records{job="at",instance="a"}', values: '1000000x70'}
      - {series: 'chronik_key_index_backlog_records{job="over",instance="a"}', values: '0 1000001x69'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikKeyIndexBehind",alertstate="firing"})', eval_time: 60m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikKeyIndexBehind",alertstate="firing"})', eval_time: 61m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikGroupLagUnknown
    interval: 1m
    input_series:
      - {series: 'chronik_group_lag_unknown_partitions{job="at",instance="a",group="g"}', values: '0x10'}
      - {series: 'chronik_group_lag_unknown_partitions{job="over",instance="a",group="g"}', values: '0 1x9'}
      - {series: 'chronik_group_lag_unknown_partitions{job="failover",instance="a",group="g"}', values: '0 9x2 0x6'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikGroupLagUnknown",alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikGroupLagUnknown",alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikNodeIsolated
    interval: 15s
    input_series:
      - {series: 'chronik_raft_has_leader{job="at",instance="a"}', values: '1x24'}
      - {series: 'chronik_raft_has_leader{job="over",instance="a"}', values: '1x3 0x20'}
      - {series: 'chronik_raft_has_leader{job="at",instance="b"}', values: '1x24'}
      - {series: 'chronik_raft_has_leader{job="over",instance="b"}', values: '1x24'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNodeIsolated",alertstate="firing"})', eval_time: 1m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNodeIsolated",alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikBrokerFenced
    interval: 15s
    input_series:
      - {series: 'chronik_brokers_fenced{job="at",instance="a"}', values: '0x24'}
      - {series: 'chronik_brokers_fenced{job="over",instance="a"}', values: '0x3 1x20'}
      - {series: 'chronik_brokers_fenced{job="at",instance="b"}', values: '0x24'}
      - {series: 'chronik_brokers_fenced{job="over",instance="b"}', values: '0x3 1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikBrokerFenced",alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikBrokerFenced",alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikNodeUnhealthy
    interval: 15s
    input_series:
      - {series: 'chronik_node_health{job="chronik",instance="a",node_id="1",state="healthy"}', values: '1x16'}
      - {series: 'chronik_node_health{job="chronik",instance="a",node_id="3",state="slow_disk"}', values: '_x4 1x3 stale'}
      - {series: 'chronik_node_health{job="chronik",instance="a",node_id="3",state="probation"}', values: '_x8 1x8'}
      - {series: 'chronik_node_health{job="chronik",instance="b",node_id="3",state="probation"}', values: '_x8 1x8'}
    alert_rule_test:
      - {alertname: ChronikNodeUnhealthy, eval_time: 2m45s, exp_alerts: []}
      - alertname: ChronikNodeUnhealthy
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, node_id: '3'}
            exp_annotations:
              summary: 'Node 3 is slow or on probation, so other nodes do its work.'
              runbook: 'docs/OPERATIONS.md#chroniknodeunhealthy'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknodeunhealthy'

  - name: the edge of ChronikUnderReplicated
    interval: 15s
    input_series:
      - {series: 'chronik_under_replicated_partitions{job="at",instance="a"}', values: '0x60'}
      - {series: 'chronik_under_replicated_partitions{job="over",instance="a"}', values: '0x3 1x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikUnderReplicated",alertstate="firing"})', eval_time: 10m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikUnderReplicated",alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikNodeNotReady
    interval: 15s
    input_series:
      - {series: 'chronik_ready{job="at",instance="a"}', values: '1x60'}
      - {series: 'chronik_ready{job="over",instance="a"}', values: '1x3 0x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNodeNotReady",alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikNodeNotReady",alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikMetadataLag
    interval: 15s
    input_series:
      - {series: 'chronik_raft_commit_index{job="at",instance="a"}', values: '9000x60'}
      - {series: 'chronik_raft_commit_index{job="over",instance="a"}', values: '9000x60'}
      - {series: 'chronik_raft_applied_index{job="at",instance="a"}', values: '8000x60'}
      - {series: 'chronik_raft_applied_index{job="over",instance="a"}', values: '8000x3 7999x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikMetadataLag",alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikMetadataLag",alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikReplicationLag
    interval: 15s
    input_series:
      - {series: 'chronik_replication_lag_seconds{job="at",follower="3"}', values: '5x60'}
      - {series: 'chronik_replication_lag_seconds{job="over",follower="3"}', values: '5x3 5.1x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="ChronikReplicationLag",alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="ChronikReplicationLag",alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: the edge of ChronikNodeDown
    interval: 15s
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x3 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ChronikNodeDown",alertstate="firing"}', eval_time: 1m45s, exp_samples: []}
      - expr: 'count(ALERTS{alertname="ChronikNodeDown",alertstate="firing"})'
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]

  - name: the edge of ChronikNotScraped
    interval: 15s
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '0x8 _x60'}
      - {series: 'up{job="other",instance="a"}', values: '1x68'}
    alert_rule_test: # the last sample is of 2m and holds for five minutes
      - {alertname: ChronikNotScraped, eval_time: 7m, exp_alerts: []}
      - {alertname: ChronikNotScraped, eval_time: 11m45s, exp_alerts: []}
      - alertname: ChronikNotScraped
        eval_time: 12m15s
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: 'Prometheus has no target in the job chronik, so no other alert can fire.'
              runbook: 'docs/OPERATIONS.md#chroniknotscraped'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniknotscraped'

  - name: the edge of ChronikRestarts
    interval: 1m
    input_series:
      - {series: 'chronik_uptime_seconds{job="chronik",instance="a"}', values: '0+60x9 0+60x9 0+60x9 0+60x60'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="c"}', values: '0+60x9 0+60x9 0+60x4 0+60x4 0+60x60'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="b"}', values: '0+60x9 0+60x9 0+60x60'}
      - {series: 'chronik_uptime_seconds{job="other",instance="a"}', values: '3600-60x60'}
    alert_rule_test:
      - {alertname: ChronikRestarts, eval_time: 24m, exp_alerts: []}
      - alertname: ChronikRestarts
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a restarted 3 times in 30 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikrestarts'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikrestarts'
          - exp_labels: {severity: warning, job: chronik, instance: c}
            exp_annotations:
              summary: 'c restarted 4 times in 30 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikrestarts'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikrestarts'
      - {alertname: ChronikRestarts, eval_time: 50m, exp_alerts: []}

  - name: the edge of ChronikTooFewVoters
    interval: 1m
    input_series:
      - {series: 'chronik_raft_voters{job="chronik",instance="a"}', values: '3x4 2x30'}
      - {series: 'chronik_raft_voters{job="chronik",instance="b"}', values: '2x34'}
      - {series: 'chronik_brokers{job="chronik",instance="a"}', values: '2x34'}
      - {series: 'chronik_brokers{job="chronik",instance="b"}', values: '1x34'}
      - {series: 'chronik_raft_voters{job="five",instance="a"}', values: '5x34'}
      - {series: 'chronik_brokers{job="five",instance="a"}', values: '5x34'}
      - {series: 'chronik_raft_voters{job="none",instance="a"}', values: '0x34'}
      - {series: 'chronik_brokers{job="none",instance="a"}', values: '0x34'}
      - {series: 'chronik_brokers{job="single",instance="b"}', values: '1x34'}
      - {series: 'chronik_raft_voters{job="three",instance="a"}', values: '3x34'}
      - {series: 'chronik_brokers{job="three",instance="a"}', values: '3x34'}
      - {series: 'chronik_raft_voters{job="single",instance="a"}', values: '1x34'}
      - {series: 'chronik_brokers{job="single",instance="a"}', values: '1x34'}
    alert_rule_test:
      - {alertname: ChronikTooFewVoters, eval_time: 19m, exp_alerts: []}
      - alertname: ChronikTooFewVoters
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'The metadata quorum has only 2 voter(s) and cannot tolerate the loss of one.'
              runbook: 'docs/OPERATIONS.md#chroniktoofewvoters'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktoofewvoters'

  - name: the edge of ChronikMetadataFailures
    interval: 1m
    input_series:
      - {series: 'chronik_raft_propose_failures_total{job="chronik",instance="a"}', values: '0x4 1+1x30'}
      - {series: 'chronik_raft_propose_failures_total{job="chronik",instance="b"}', values: '0x4 9x30'}
    alert_rule_test:
      - {alertname: ChronikMetadataFailures, eval_time: 14m, exp_alerts: []}
      - alertname: ChronikMetadataFailures
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'Metadata changes keep failing on a.'
              runbook: 'docs/OPERATIONS.md#chronikmetadatafailures'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmetadatafailures'

  - name: the edge of ChronikMemoryHigh
    interval: 1m
    input_series:
      - {series: 'process_resident_memory_bytes{job="chronik",instance="a"}', values: '80x4 91x30'}
      - {series: 'go_gc_gomemlimit_bytes{job="chronik",instance="a"}', values: '100x34'}
      - {series: 'process_resident_memory_bytes{job="chronik",instance="b"}', values: '90x34'}
      - {series: 'go_gc_gomemlimit_bytes{job="chronik",instance="b"}', values: '100x34'}
      - {series: 'process_resident_memory_bytes{job="other",instance="a"}', values: '99x34'}
      - {series: 'go_gc_gomemlimit_bytes{job="other",instance="a"}', values: '100x34'}
    alert_rule_test:
      - {alertname: ChronikMemoryHigh, eval_time: 14m, exp_alerts: []}
      - alertname: ChronikMemoryHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a uses 91% of its memory limit.'
              runbook: 'docs/OPERATIONS.md#chronikmemoryhigh'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmemoryhigh'

  - name: the edge of ChronikControllerFlapping
    interval: 15s
    input_series:
      - {series: 'chronik_controller_terms_total{job="chronik",instance="a"}', values: '7x20 8x20 9x20 10x20 11x60'}
    alert_rule_test:
      - {alertname: ChronikControllerFlapping, eval_time: 20m, exp_alerts: []}
      - alertname: ChronikControllerFlapping
        eval_time: 21m30s
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'The controller changed 4 times in 30 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikcontrollerflapping'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcontrollerflapping'

  - name: a TLS file that stays rejected, and one that was being written
    interval: 1m
    input_series:
      - {series: 'chronik_tls_rejected_files{job="chronik",instance="a"}', values: '0 1x9'}
      - {series: 'chronik_tls_rejected_files{job="chronik",instance="b"}', values: '0 0 0 0 1 0x5'}
    alert_rule_test:
      - {alertname: ChronikTLSFileRejected, eval_time: 2m, exp_alerts: []}
      - alertname: ChronikTLSFileRejected
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: 'a cannot load a changed TLS file, so its certificates and revocations are not in effect.'
              runbook: 'docs/OPERATIONS.md#chroniktlsfilerejected'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktlsfilerejected'

  - name: a certificate that ends within two weeks, on one of two nodes
    interval: 5m
    input_series:
      - {series: 'chronik_tls_expiry_seconds{job="chronik",instance="a",certificate="client"}', values: '1209900-300x20'}
      - {series: 'chronik_tls_expiry_seconds{job="chronik",instance="b",certificate="client"}', values: '9e6-300x20'}
      - {series: 'chronik_tls_expiry_seconds{job="chronik",instance="a",certificate="ca"}', values: '6e8-300x20'}
    alert_rule_test:
      - {alertname: ChronikCertificateEnds, eval_time: 15m, exp_alerts: []}
      - alertname: ChronikCertificateEnds
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, certificate: client}
            exp_annotations:
              summary: 'A certificate (client) expires in 13d 23h 40m 0s and has not been renewed.'
              runbook: 'docs/OPERATIONS.md#chronikcertificateends'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikcertificateends'

  - name: a partition in too few racks counts in one alert, until it is spread
    interval: 1m
    input_series:
      - {series: 'chronik_one_rack_partitions{job="chronik",instance="a"}', values: '2x40 0x10'}
      - {series: 'chronik_under_spread_partitions{job="chronik",instance="a"}', values: '7x40 0x10'}
      - {series: 'chronik_one_rack_partitions{job="chronik",instance="b"}', values: '2x40 0x10'}
      - {series: 'chronik_under_spread_partitions{job="chronik",instance="b"}', values: '7x40 0x10'}
      - {series: 'chronik_one_rack_partitions{job="no-racks",instance="a"}', values: '0x50'}
      - {series: 'chronik_under_spread_partitions{job="no-racks",instance="a"}', values: '0x50'}
    alert_rule_test:
      - {alertname: ChronikOneRackPartitions, eval_time: 29m, exp_alerts: []}
      - alertname: ChronikOneRackPartitions
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '2 partition(s) have all replicas in one rack, and go offline if it is lost.'
              runbook: 'docs/OPERATIONS.md#chronikonerackpartitions'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikonerackpartitions'
      - {alertname: ChronikOneRackPartitions, eval_time: 45m, exp_alerts: []}
      - {alertname: ChronikUnderSpreadPartitions, eval_time: 29m, exp_alerts: []}
      - alertname: ChronikUnderSpreadPartitions
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '5 partition(s) are in several racks, but fewer than possible: losing a rack may block their writes.'
              runbook: 'docs/OPERATIONS.md#chronikunderspreadpartitions'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikunderspreadpartitions'
      - {alertname: ChronikUnderSpreadPartitions, eval_time: 45m, exp_alerts: []}

  - name: a quorum that depends on one rack is reported once for the cluster
    interval: 1m
    input_series:
      - {series: 'chronik_raft_quorum_needs_one_rack{job="chronik",instance="a"}', values: '1x40 0x10'}
      - {series: 'chronik_raft_quorum_needs_one_rack{job="chronik",instance="b"}', values: '1x40 0x10'}
      - {series: 'chronik_raft_quorum_needs_one_rack{job="spread",instance="a"}', values: '0x50'}
    alert_rule_test:
      - {alertname: ChronikQuorumNeedsOneRack, eval_time: 29m, exp_alerts: []}
      - alertname: ChronikQuorumNeedsOneRack
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'One rack has half of the metadata voters or more: losing it stops failover.'
              runbook: 'docs/OPERATIONS.md#chronikquorumneedsonerack'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikquorumneedsonerack'
      - {alertname: ChronikQuorumNeedsOneRack, eval_time: 45m, exp_alerts: []}

  - name: a queue is reported once for the cluster, and a healthy one not at all
    interval: 1m
    input_series:
      - {series: 'chronik_queue_oldest_record_age_seconds{job="chronik",instance="a",queue="q"}', values: '3600x20 0x30'}
      - {series: 'chronik_queue_oldest_record_age_seconds{job="chronik",instance="b",queue="q"}', values: '2000x20 0x30'}
      - {series: 'chronik_queue_oldest_record_age_seconds{job="chronik",instance="a",queue="healthy"}', values: '20x50'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="dead_lettered"}', values: '0x5 3x45'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="expired"}', values: '0x10 7x40'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="healthy",event="accepted"}', values: '0+100x50'}
      - {series: 'chronik_queue_blocked_partitions{job="chronik",instance="a",queue="q",reason="max_delayed"}', values: '1x20 0x30'}
      - {series: 'chronik_queue_blocked_partitions{job="chronik",instance="b",queue="q",reason="max_delayed"}', values: '2x20 0x30'}
      - {series: 'chronik_queue_blocked_partitions{job="chronik",instance="a",queue="healthy",reason="max_locked"}', values: '1x5 0x45'}
      - {series: 'chronik_queue_unavailable_partitions{job="chronik",instance="a",queue="q"}', values: '2x20 0x30'}
      - {series: 'chronik_queue_push_failing{job="chronik",instance="a",queue="q"}', values: '1x20 0x30'}
      - {series: 'chronik_queue_push_failing{job="chronik",instance="b",queue="q"}', values: '1x20 0x30'}
    alert_rule_test:
      - {alertname: ChronikQueueFallsBehind, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikQueueFallsBehind
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q}
            exp_annotations:
              summary: 'The oldest record of queue q has been due for 1h 0m 0s.'
              runbook: 'docs/OPERATIONS.md#chronikqueuefallsbehind'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuefallsbehind'
      - {alertname: ChronikQueueFallsBehind, eval_time: 25m, exp_alerts: []}
      - {alertname: ChronikQueueDeadLetters, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikQueueDeadLetters
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q}
            exp_annotations:
              summary: 'Records of queue q have failed permanently in the last 15 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikqueuedeadletters'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuedeadletters'
      - {alertname: ChronikQueueDeadLetters, eval_time: 25m, exp_alerts: []}
      - {alertname: ChronikQueueRecordsExpired, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikQueueRecordsExpired
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, queue: q}
            exp_annotations:
              summary: 'Records of queue q were deleted before they were processed.'
              runbook: 'docs/OPERATIONS.md#chronikqueuerecordsexpired'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuerecordsexpired'
      - {alertname: ChronikQueueRecordsExpired, eval_time: 30m, exp_alerts: []}
      - {alertname: ChronikQueueBlocked, eval_time: 14m, exp_alerts: []}
      - alertname: ChronikQueueBlocked
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q, reason: max_delayed}
            exp_annotations:
              summary: 'Queue q is blocked in 3 partition(s): max_delayed.'
              runbook: 'docs/OPERATIONS.md#chronikqueueblocked'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueblocked'
      - {alertname: ChronikQueueBlocked, eval_time: 25m, exp_alerts: []}
      - {alertname: ChronikQueueUnavailable, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikQueueUnavailable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, queue: q}
            exp_annotations:
              summary: 'Queue q cannot load the delivery state of 2 partition(s).'
              runbook: 'docs/OPERATIONS.md#chronikqueueunavailable'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueunavailable'
      - {alertname: ChronikQueueUnavailable, eval_time: 25m, exp_alerts: []}
      - {alertname: ChronikQueuePushFailing, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikQueuePushFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q}
            exp_annotations:
              summary: 'Queue q has not been able to push its records for 10 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikqueuepushfailing'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueuepushfailing'
      - {alertname: ChronikQueuePushFailing, eval_time: 25m, exp_alerts: []}

  - name: failing schedules, and a new controller
    interval: 1m
    input_series:
      - {series: 'chronik_schedules_failing{job="chronik",instance="a"}', values: '2x5 0x30'}
      - {series: 'chronik_schedules_failing{job="chronik",instance="b"}', values: '0x5 2x14 0x15'}
    alert_rule_test:
      - {alertname: ChronikScheduleFailing, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikScheduleFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '2 schedule(s) cannot write their due records.'
              runbook: 'docs/OPERATIONS.md#chronikschedulefailing'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikschedulefailing'
      - {alertname: ChronikScheduleFailing, eval_time: 25m, exp_alerts: []}

  - name: a backup that has stopped
    interval: 1m
    input_series:
      - {series: 'chronik_object_store_restore_point_overdue_seconds{job="chronik",instance="a"}', values: '0+60x70'}
      - {series: 'chronik_object_store_stale_partitions{job="chronik",instance="a"}', values: '2x70'}
      - {series: 'chronik_object_store_upload_lag_seconds{job="chronik",instance="a"}', values: '0+60x70'}
      - {series: 'chronik_object_store_upload_interval_seconds{job="chronik",instance="a"}', values: '600x70'}
      - {series: 'chronik_object_store_cleanup_failed{job="chronik",instance="a"}', values: '1x70'}
      - {series: 'chronik_object_store_taken{job="chronik",instance="a"}', values: '0x9 1x10'}
      - {series: 'chronik_object_store_topic_restores_stalled{job="chronik",instance="a"}', values: '1x70'}
      - {series: 'chronik_object_store_read_failures_total{job="chronik",instance="a",cause="unavailable"}', values: '0+1x70'}
      - {series: 'chronik_object_store_read_failures_total{job="chronik",instance="a",cause="damaged"}', values: '0x9 1x60'}
    alert_rule_test:
      - {alertname: ChronikBackupOverdue, eval_time: 59m, exp_alerts: []}
      - alertname: ChronikBackupOverdue
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: 'A restore point has been overdue for an hour, so recent changes are not backed up.'
              runbook: 'docs/OPERATIONS.md#chronikbackupoverdue'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupoverdue'
      - {alertname: ChronikBackupStalePartitions, eval_time: 29m, exp_alerts: []}
      - alertname: ChronikBackupStalePartitions
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'Restore points lack the latest records of 2 partition(s).'
              runbook: 'docs/OPERATIONS.md#chronikbackupstalepartitions'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupstalepartitions'
      - {alertname: ChronikBackupUploadLag, eval_time: 40m, exp_alerts: []}
      - alertname: ChronikBackupUploadLag
        eval_time: 42m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a is behind with its uploads to the object store.'
              runbook: 'docs/OPERATIONS.md#chronikbackupuploadlag'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupuploadlag'
      - {alertname: ChronikBackupCleanupFailed, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikBackupCleanupFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'Objects of the backup are missing, or expired ones cannot be deleted.'
              runbook: 'docs/OPERATIONS.md#chronikbackupcleanupfailed'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupcleanupfailed'
      - {alertname: ChronikTopicRestoreStalled, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikTopicRestoreStalled
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: '1 topic restore(s) cannot advance.'
              runbook: 'docs/OPERATIONS.md#chroniktopicrestorestalled'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktopicrestorestalled'
      - {alertname: ChronikBackupTakenOver, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikBackupTakenOver
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: 'Another cluster has taken over the backup, so this one uploads nothing.'
              runbook: 'docs/OPERATIONS.md#chronikbackuptakenover'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackuptakenover'
      - {alertname: ChronikTieredReadsFailing, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikTieredReadsFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, cause: unavailable}
            exp_annotations:
              summary: 'a cannot download records of tiered topics.'
              runbook: 'docs/OPERATIONS.md#chroniktieredreadsfailing'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktieredreadsfailing'
      - {alertname: ChronikTieredObjectDamaged, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikTieredObjectDamaged
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a, cause: damaged}
            exp_annotations:
              summary: 'a has found an object of a tiered topic missing or damaged.'
              runbook: 'docs/OPERATIONS.md#chroniktieredobjectdamaged'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chroniktieredobjectdamaged'

  - name: stopped partitions of a mirror count once while the controller changes
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_stopped_partitions{job="chronik",instance="a",mirror="m",reason="gap"}', values: '2x3'}
      - {series: 'chronik_mirror_stopped_partitions{job="chronik",instance="b",mirror="m",reason="gap"}', values: '_x3 2x10 0x10'}
      - {series: 'chronik_mirror_stopped_partitions{job="chronik",instance="b",mirror="m",reason="create_failed"}', values: '_x3 1x2 0x20'}
    alert_rule_test:
      - {alertname: ChronikMirrorStopped, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikMirrorStopped
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, mirror: m, reason: gap}
            exp_annotations:
              summary: 'Mirror m has stopped copying 2 partition(s): gap.'
              runbook: 'docs/OPERATIONS.md#chronikmirrorstopped'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorstopped'
      - {alertname: ChronikMirrorStopped, eval_time: 20m, exp_alerts: []}

  - name: a mirror that falls behind, by its slowest topic, and whose series then recover or end
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_lag_seconds{job="chronik",instance="a",mirror="m",topic="t"}', values: '0+60x20 0x10'}
      - {series: 'chronik_mirror_lag_seconds{job="chronik",instance="b",mirror="m",topic="u"}', values: '200x30'}
      - {series: 'chronik_mirror_sync_age_seconds{job="chronik",instance="a",mirror="m",kind="groups"}', values: '0+60x20 stale'}
      - {series: 'chronik_mirror_sync_age_seconds{job="chronik",instance="a",mirror="m",kind="topics"}', values: '10x20 stale'}
    alert_rule_test:
      - {alertname: ChronikMirrorLag, eval_time: 15m, exp_alerts: []}
      - alertname: ChronikMirrorLag
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, mirror: m}
            exp_annotations:
              summary: 'Mirror m is 17m 0s behind its source.'
              runbook: 'docs/OPERATIONS.md#chronikmirrorlag'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorlag'
      - {alertname: ChronikMirrorLag, eval_time: 22m, exp_alerts: []}
      - {alertname: ChronikMirrorSyncStale, eval_time: 10m, exp_alerts: []}
      - alertname: ChronikMirrorSyncStale
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, mirror: m, kind: groups}
            exp_annotations:
              summary: 'Mirror m has not synchronized groups for 12m 0s.'
              runbook: 'docs/OPERATIONS.md#chronikmirrorsyncstale'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorsyncstale'
      - {alertname: ChronikMirrorSyncStale, eval_time: 22m, exp_alerts: []}

  - name: a source that is written after the promotion, until the mirror is deleted
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_source_written_topics{job="chronik",instance="a",mirror="m"}', values: '0x4 3x5 stale'}
    alert_rule_test:
      - {alertname: ChronikMirrorSourceWritten, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikMirrorSourceWritten
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, mirror: m}
            exp_annotations:
              summary: 'The source of mirror m has records in 3 promoted topic(s) that were not copied.'
              runbook: 'docs/OPERATIONS.md#chronikmirrorsourcewritten'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikmirrorsourcewritten'
      - {alertname: ChronikMirrorSourceWritten, eval_time: 12m, exp_alerts: []}

  - name: groups that fill their table, until some are deleted
    interval: 1m
    input_series:
      - {series: 'chronik_client_state_ratio{job="chronik",instance="a",table="groups"}', values: '0.6x6 0.7x6 0.1x2'}
    alert_rule_test:
      - {alertname: ChronikClientStateHigh, eval_time: 11m, exp_alerts: []}
      - alertname: ChronikClientStateHigh
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, table: groups}
            exp_annotations:
              summary: 'The table groups of a is 70% full.'
              runbook: 'docs/OPERATIONS.md#chronikclientstatehigh'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikclientstatehigh'
      - {alertname: ChronikClientStateHigh, eval_time: 15m, exp_alerts: []}
  - name: the backup is damaged, unverified or misconfigured
    interval: 1m
    input_series:
      - {series: 'chronik_object_store_damaged{job="chronik",instance="a"}', values: '0x9 1x40'}
      - {series: 'chronik_object_store_repairs_total{job="chronik",instance="a"}', values: '0x9 1x40'}
      - {series: 'chronik_object_store_verification_overdue_seconds{job="chronik",instance="a"}', values: '0x9 1x40'}
      - {series: 'chronik_object_store_problem{job="chronik",instance="a",cause="store"}', values: '0x9 1x40'}
    alert_rule_test:
      - {alertname: ChronikBackupDamaged, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikBackupDamaged
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: 'Parts of the backup cannot be read, and could not be repaired.'
              runbook: 'docs/OPERATIONS.md#chronikbackupdamaged'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupdamaged'
      - {alertname: ChronikBackupRepaired, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikBackupRepaired
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'Objects of the backup were damaged, archived or missing, and were uploaded again.'
              runbook: 'docs/OPERATIONS.md#chronikbackuprepaired'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackuprepaired'
      - {alertname: ChronikBackupUnverified, eval_time: 39m, exp_alerts: []}
      - alertname: ChronikBackupUnverified
        eval_time: 41m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'The backup has not been read back for two verification intervals.'
              runbook: 'docs/OPERATIONS.md#chronikbackupunverified'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupunverified'
      - {alertname: ChronikBackupProblem, eval_time: 39m, exp_alerts: []}
      - alertname: ChronikBackupProblem
        eval_time: 41m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a, cause: store}
            exp_annotations:
              summary: 'a has a problem with the backup: store.'
              runbook: 'docs/OPERATIONS.md#chronikbackupproblem'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikbackupproblem'

  - name: retention overtakes a group, whose coordinator then moves
    interval: 1m
    input_series:
      - {series: 'chronik_group_missed_offsets{job="chronik",instance="a",group="g"}', values: '0x4 6 stale'}
      - {series: 'chronik_group_missed_offsets{job="chronik",instance="b",group="g"}', values: '_x6 6 0x20'}
      - {series: 'chronik_group_missed_offsets{job="chronik",instance="a",group="healthy"}', values: '0x30'}
      - {series: 'chronik_group_missed_offsets{job="chronik",instance="a",group="console-consumer-4711"}', values: '0+100x30'}
    alert_rule_test:
      - {alertname: ChronikGroupRecordsExpired, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikGroupRecordsExpired
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: g}
            exp_annotations:
              summary: 'Records were deleted before group g had committed them.'
              runbook: 'docs/OPERATIONS.md#chronikgrouprecordsexpired'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgrouprecordsexpired'
      - alertname: ChronikGroupRecordsExpired
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: g}
            exp_annotations:
              summary: 'Records were deleted before group g had committed them.'
              runbook: 'docs/OPERATIONS.md#chronikgrouprecordsexpired'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgrouprecordsexpired'
      - {alertname: ChronikGroupRecordsExpired, eval_time: 22m, exp_alerts: []}

  - name: offsets expire within a day, through a failover, until a member joins
    interval: 1m
    input_series:
      - {series: 'chronik_group_offsets_expiry_seconds{job="chronik",instance="a",group="g"}', values: '86640-60x7 stale'}
      - {series: 'chronik_group_offsets_expiry_seconds{job="chronik",instance="b",group="g"}', values: '_x8 86160-60x4 stale'}
      - {series: 'chronik_group_offsets_expiry_seconds{job="chronik",instance="a",group="nightly"}', values: '604800-60x20'}
      - {series: 'chronik_group_offsets_expiry_seconds{job="chronik",instance="a",group="console-consumer-4711"}', values: '3600-60x20'}
    alert_rule_test:
      - {alertname: ChronikGroupOffsetsExpireSoon, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikGroupOffsetsExpireSoon
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: g}
            exp_annotations:
              summary: 'Group g has no members, and loses committed offsets in 23h 54m 0s.'
              runbook: 'docs/OPERATIONS.md#chronikgroupoffsetsexpiresoon'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikgroupoffsetsexpiresoon'
      - {alertname: ChronikGroupOffsetsExpireSoon, eval_time: 14m, exp_alerts: []}

  - name: deduplication windows stay short, except after a burst
    interval: 1m
    input_series:
      - {series: 'chronik_idempotency_window_seconds{job="chronik",instance="a"}', values: '100x15'}
      - {series: 'chronik_transaction_id_window_seconds{job="chronik",instance="a"}', values: '86400x15'}
      - {series: 'chronik_idempotency_window_seconds{job="chronik",instance="b"}', values: '86400x15'}
      - {series: 'chronik_transaction_id_window_seconds{job="chronik",instance="b"}', values: '30x15'}
      - {series: 'chronik_idempotency_window_seconds{job="chronik",instance="c"}', values: '0+60x15'}
      - {series: 'chronik_transaction_id_window_seconds{job="chronik",instance="c"}', values: '86400x15'}
    alert_rule_test:
      - {alertname: ChronikDeduplicationWindowShort, eval_time: 9m, exp_alerts: []}
      - alertname: ChronikDeduplicationWindowShort
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a detects retries for only 1m 40s, so a later one can be stored twice.'
              runbook: 'docs/OPERATIONS.md#chronikdeduplicationwindowshort'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdeduplicationwindowshort'
          - exp_labels: {severity: warning, job: chronik, instance: b}
            exp_annotations:
              summary: 'b detects retries for only 30s, so a later one can be stored twice.'
              runbook: 'docs/OPERATIONS.md#chronikdeduplicationwindowshort'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikdeduplicationwindowshort'

  - name: the series limits omit groups and queues
    interval: 1m
    input_series:
      - {series: 'chronik_group_series_left_out{job="chronik",instance="a",of="groups"}', values: '3x20'}
      - {series: 'chronik_group_series_left_out{job="chronik",instance="a",of="partitions"}', values: '0x20'}
      - {series: 'chronik_queue_series_left_out{job="chronik",instance="a"}', values: '2x20'}
      - {series: 'chronik_queue_series_left_out{job="chronik",instance="b"}', values: '2x20'}
    alert_rule_test:
      - {alertname: ChronikSeriesOmitted, eval_time: 14m, exp_alerts: []}
      - alertname: ChronikSeriesOmitted
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, of: groups}
            exp_annotations:
              summary: 'The metrics omit 3 groups, for which no other alert can fire.'
              runbook: 'docs/OPERATIONS.md#chronikseriesomitted'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikseriesomitted'
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'The metrics omit 2 queues, for which no other alert can fire.'
              runbook: 'docs/OPERATIONS.md#chronikseriesomitted'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikseriesomitted'

  - name: a running node misses due times, drops audit events and skips jobs
    interval: 1m
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x25'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="a"}', values: '9000+60x25'}
      - {series: 'chronik_schedule_missed_total{job="chronik",instance="a"}', values: '0x4 2x20'}
      - {series: 'chronik_audit_dropped_total{job="chronik",instance="a"}', values: '0x4 2x20'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="too_old"}', values: '0x4 2x20'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="skipped"}', values: '0+9x25'}
    alert_rule_test:
      - {alertname: ChronikScheduleMissed, eval_time: 4m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 4m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 4m, exp_alerts: []}
      - alertname: ChronikScheduleMissed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'Schedules have missed due times in the last 15 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikschedulemissed'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikschedulemissed'
      - alertname: ChronikAuditEventsDropped
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a could not write some events to the audit topic.'
              runbook: 'docs/OPERATIONS.md#chronikauditeventsdropped'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikauditeventsdropped'
      - alertname: ChronikQueueSkipsJobs
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q, event: too_old}
            exp_annotations:
              summary: 'Queue q has skipped jobs in the last 15 minutes: too_old.'
              runbook: 'docs/OPERATIONS.md#chronikqueueskipsjobs'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueskipsjobs'
      - {alertname: ChronikScheduleMissed, eval_time: 21m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 21m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 21m, exp_alerts: []}

  - name: a node counts such losses after long downtime, before its first scrape
    interval: 1m
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1 0x18 1x20'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="a"}', values: '9000 stale _x18 10+60x20'}
      - {series: 'chronik_schedule_missed_total{job="chronik",instance="a"}', values: '0 stale _x18 2x20'}
      - {series: 'chronik_audit_dropped_total{job="chronik",instance="a"}', values: '0 stale _x18 2x20'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="too_old"}', values: '0 stale _x18 2x20'}
    alert_rule_test:
      - {alertname: ChronikScheduleMissed, eval_time: 19m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 19m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 19m, exp_alerts: []}
      - alertname: ChronikScheduleMissed
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: 'Schedules have missed due times in the last 15 minutes.'
              runbook: 'docs/OPERATIONS.md#chronikschedulemissed'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikschedulemissed'
      - alertname: ChronikAuditEventsDropped
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: 'a could not write some events to the audit topic.'
              runbook: 'docs/OPERATIONS.md#chronikauditeventsdropped'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikauditeventsdropped'
      - alertname: ChronikQueueSkipsJobs
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: q, event: too_old}
            exp_annotations:
              summary: 'Queue q has skipped jobs in the last 15 minutes: too_old.'
              runbook: 'docs/OPERATIONS.md#chronikqueueskipsjobs'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueskipsjobs'
      - {alertname: ChronikScheduleMissed, eval_time: 36m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 36m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 36m, exp_alerts: []}

  - name: old losses are quiet after Prometheus starts, after its own outage, and after a restart of the node
    interval: 1m
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x4 _x25 1x9'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="a"}', values: '9000+60x4 _x25 10800+60x4 10+60x4'}
      - {series: 'chronik_schedule_missed_total{job="chronik",instance="a"}', values: '2x4 _x25 2x4 0x4'}
      - {series: 'chronik_audit_dropped_total{job="chronik",instance="a"}', values: '2x4 _x25 2x4 0x4'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="q",event="too_old"}', values: '2x4 _x25 2x4 0x4'}
    alert_rule_test:
      - {alertname: ChronikScheduleMissed, eval_time: 1m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 1m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 1m, exp_alerts: []}
      - {alertname: ChronikScheduleMissed, eval_time: 31m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 31m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 31m, exp_alerts: []}
      - {alertname: ChronikScheduleMissed, eval_time: 37m, exp_alerts: []}
      - {alertname: ChronikAuditEventsDropped, eval_time: 37m, exp_alerts: []}
      - {alertname: ChronikQueueSkipsJobs, eval_time: 37m, exp_alerts: []}

  - name: a new queue skips jobs before its first scrape
    interval: 1m
    input_series:
      - {series: 'up{job="chronik",instance="a"}', values: '1x40'}
      - {series: 'chronik_uptime_seconds{job="chronik",instance="a"}', values: '9000+60x40'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="new",event="filter_failed"}', values: '_x20 5x20'}
      - {series: 'chronik_queue_events_total{job="chronik",instance="a",queue="new",event="too_old"}', values: '_x20 0x20'}
    alert_rule_test:
      - {alertname: ChronikQueueSkipsJobs, eval_time: 19m, exp_alerts: []}
      - alertname: ChronikQueueSkipsJobs
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, queue: new, event: filter_failed}
            exp_annotations:
              summary: 'Queue new has skipped jobs in the last 15 minutes: filter_failed.'
              runbook: 'docs/OPERATIONS.md#chronikqueueskipsjobs'
              runbook_url: 'https://chroniklog.github.io/chronik/OPERATIONS.html#chronikqueueskipsjobs'
      - {alertname: ChronikQueueSkipsJobs, eval_time: 36m, exp_alerts: []}
