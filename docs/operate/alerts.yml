# Rules for Prometheus, which scrapes /metrics of each node as the job "phantomdb", and
# `phantomdb saga metrics` as the job "phantomdb-sagas".
groups:
  - name: phantomdb
    rules:
      - alert: PhantomDBNodeGone
        expr: up{job="phantomdb"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          runbook: runbooks.md#a-node-is-down
      - alert: PhantomDBMemberUnwell
        expr: phantomdb_members_unwell > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a member that is down or unhealthy"
          runbook: runbooks.md#a-node-is-down
      - alert: PhantomDBPeerLinkImpaired
        expr: phantomdb_peer_link_impaired == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The link from {{ $labels.instance }} to {{ $labels.peer }} is {{ $labels.state }}"
          runbook: runbooks.md#two-nodes-cannot-reach-each-other
      - alert: PhantomDBNoQuorum
        expr: phantomdb_raft_unavailable_groups > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a group without a leader"
          runbook: runbooks.md#quorum-is-lost
      - alert: PhantomDBLogAlmostFull
        expr: phantomdb_log_bytes > 768 * 2^20
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} will soon discard log entries that a member needs"
          runbook: runbooks.md#a-node-is-down
      - alert: PhantomDBLag
        expr: phantomdb_lag_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lags too much to serve readers"
          runbook: runbooks.md#a-disk-is-slow
      - alert: PhantomDBWritesThrottled
        expr: rate(phantomdb_write_throttled_seconds_total[5m]) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} receives writes faster than it compacts them"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBCompactionBehind
        expr: phantomdb_level0_sublevels >= 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is close to stalling its writes"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBApplyThrottled
        expr: rate(phantomdb_apply_throttled_seconds_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} compacts more slowly than the other replicas"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBCompactionDebt
        expr: phantomdb_compaction_debt_bytes > 20e9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has over 20 GB left to compact"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBReadAmplification
        expr: phantomdb_read_amplification > 20
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} consults over 20 files for a lookup"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBWriteAmplification
        expr: >-
          rate(phantomdb_table_bytes_written_total[1h]) > 5e6 unless rate(phantomdb_table_bytes_written_total[1h])
          < 50 * (rate(phantomdb_flushed_bytes_total[1h]) + rate(phantomdb_ingested_bytes_total[1h]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rewrites each new byte over 50 times"
          runbook: runbooks.md#writes-are-throttled
      - alert: PhantomDBDiskFull
        expr: phantomdb_disk_short == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has less free disk space than its reserve"
          runbook: runbooks.md#a-disk-is-full
      - alert: PhantomDBDiskFills
        expr: predict_linear(phantomdb_disk_free_bytes[1h], 4 * 3600) < phantomdb_disk_reserve_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will reach its disk reserve within four hours"
          runbook: runbooks.md#a-disk-is-full
      - alert: PhantomDBDiskStalled
        expr: phantomdb_disk_pending_ms > 1000
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is stalled on its disk"
          runbook: runbooks.md#a-disk-is-slow
      - alert: PhantomDBElections
        expr: changes(patroni_postgres_timeline[15m]) > 4
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen five terms in a quarter of an hour"
          runbook: runbooks.md#a-disk-is-slow
      - alert: PhantomDBDiskSlow
        expr: histogram_quantile(0.9, rate(phantomdb_log_sync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a 90th percentile sync time of {{ $value }} s"
          runbook: runbooks.md#a-disk-is-slow
      - alert: PhantomDBClockWrong
        expr: >-
          abs(phantomdb_clock_offset_seconds
          - on (job) group_left quantile by (job) (0.5, phantomdb_clock_offset_seconds)) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The wall clock of {{ $labels.instance }} is {{ $value }} s from those of the others"
          runbook: runbooks.md#a-clock-is-wrong
      - alert: PhantomDBDamage
        expr: phantomdb_errors_total{sqlstate="XX001"} > 0
        labels: { severity: critical }
        annotations:
          summary: "A statement at {{ $labels.instance }} found corrupt data"
          runbook: runbooks.md#data-is-corrupt
      - alert: PhantomDBDamageFound
        expr: increase(phantomdb_damaged_files_found_total[1h]) > 0 or phantomdb_recent_repairs > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found corrupt data; check its disk"
          runbook: runbooks.md#data-is-corrupt
      - alert: PhantomDBDamageUnrepaired
        expr: phantomdb_unrepaired_damage > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has corrupt data that is not repaired"
          runbook: runbooks.md#data-is-corrupt
      - alert: PhantomDBBackgroundErrors
        expr: increase(phantomdb_background_errors_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Background jobs of {{ $labels.instance }} keep failing; its log has the errors"
          runbook: runbooks.md#data-is-corrupt
      - alert: PhantomDBCommitsUnresolved
        # A busy node always has some, but their number keeps changing.
        expr: phantomdb_prepared_parts > 0 and changes(phantomdb_prepared_parts[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} holds the locks of a commit across shards that does not end"
          runbook: runbooks.md#a-shard-has-no-leader
      - alert: PhantomDBPreparedTransactionOld
        expr: max by (job, gid) (phantomdb_prepared_transaction_age_seconds) > 600
        labels: { severity: warning }
        annotations:
          summary: "The prepared transaction {{ $labels.gid }} has held its locks for over ten minutes"
          runbook: runbooks.md#a-prepared-transaction-is-old
      - alert: PhantomDBSearchPartial
        expr: increase(phantomdb_search_partial_results_total[2m]) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers searches without some shards"
          runbook: runbooks.md#a-shard-has-no-leader
      - alert: PhantomDBCacheFull
        expr: phantomdb_resp_full == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses Redis writes, because maxmemory is exceeded"
          runbook: runbooks.md#the-cache-is-full
      - alert: PhantomDBServingRestarts
        expr: increase(phantomdb_serving_restarts_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted the process that serves Redis and search"
          runbook: runbooks.md#the-serving-process-restarts
      - alert: PhantomDBSqlMemory
        expr: increase(phantomdb_sql_memory_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Statements at {{ $labels.instance }} keep running out of --sql-memory"
          runbook: runbooks.md#statements-run-out-of-memory
      - alert: PhantomDBInternalErrors
        expr: increase(phantomdb_contained_panics_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A bug has failed requests at {{ $labels.instance }}"
          runbook: runbooks.md#a-statement-fails-with-an-internal-error
      - alert: PhantomDBBusy
        expr: phantomdb_usage_cpu_ratio > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses nearly all of its processors"
          runbook: nodes.md#add-a-node
      - alert: PhantomDBScalingPaused
        expr: max by (job) (phantomdb_scaling_paused_policies) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A scaling policy is paused, because its provider has failed"
          runbook: scaling.md#failures
      - alert: PhantomDBChangesUnread
        # Raise the bound above your interval if you run `backup create` on a schedule.
        expr: max by (job) (phantomdb_hold_age_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A backup, feed or link is {{ $value | humanizeDuration }} behind"
          runbook: runbooks.md#a-backup-feed-or-link-is-behind
      - alert: PhantomDBBackupOld
        # The bound suits a nightly backup. A cluster without any backup has the age +Inf.
        expr: min by (job) (phantomdb_backup_age_seconds{kind="full"}) > 26 * 3600
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "No full backup has finished in the last 26 hours"
          runbook: runbooks.md#backups-have-stopped
      - alert: PhantomDBBackupNotFollowed
        # Remove this rule if you have given up `backup follow`.
        expr: min by (job) (phantomdb_backup_age_seconds{kind="changes"}) > 900
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The changes of the last {{ $value | humanizeDuration }} are not backed up"
          runbook: runbooks.md#backups-have-stopped
      - alert: PhantomDBLinkDown
        # A node that is cut off has an old report, so one node with a good one is enough.
        expr: >-
          max by (job, link, database) (phantomdb_region_link_state{state!~"running|copying"})
          unless max by (job, link, database) (phantomdb_region_link_state{state=~"running|copying"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Link {{ $labels.link }} is paused, stopped or waiting"
          runbook: runbooks.md#a-link-is-not-running
      - alert: PhantomDBLinkLag
        expr: min by (job, link, database) (phantomdb_region_link_lag_seconds) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Link {{ $labels.link }} is {{ $value | humanizeDuration }} behind"
          runbook: runbooks.md#a-link-is-not-running
      - alert: PhantomDBSubscriptionDown
        expr: >-
          max by (job, subscription, database) (phantomdb_subscription_state{state!~"streaming|copying"})
          unless max by (job, subscription, database) (phantomdb_subscription_state{state=~"streaming|copying"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Subscription {{ $labels.subscription }} is not running, and its source's log grows"
          runbook: runbooks.md#a-subscription-is-not-running
      - alert: PhantomDBSubscriptionLag
        expr: min by (job, subscription, database) (phantomdb_subscription_lag_bytes) > 2^30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Subscription {{ $labels.subscription }} is {{ $value | humanize1024 }}B behind"
          runbook: runbooks.md#a-subscription-is-behind
      - alert: PhantomDBSlotLost
        expr: max by (job, slot, database) (phantomdb_slot_state{state="lost"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Replication slot {{ $labels.slot }} is lost"
          runbook: runbooks.md#a-replication-slot-is-behind-or-lost
      - alert: PhantomDBSlotLag
        expr: min by (job, slot, database) (phantomdb_slot_lag_bytes) > 2^30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replication slot {{ $labels.slot }} is {{ $value | humanize1024 }}B behind"
          runbook: runbooks.md#a-replication-slot-is-behind-or-lost
      - alert: PhantomDBDecodingLag
        expr: min by (job) (phantomdb_slot_decoding_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Logical decoding is {{ $value | humanizeDuration }} behind"
          runbook: runbooks.md#a-replication-slot-is-behind-or-lost
      - alert: PhantomDBSeriesWithheld
        expr: phantomdb_withheld_series > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus is not logged in to {{ $labels.instance }}, so some alerts cannot fire"
          runbook: runbooks.md#prometheus-is-not-logged-in
      - alert: PhantomDBCertificateExpires
        expr: phantomdb_certificate_left_seconds < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within two weeks, or has expired"
          runbook: security.md#certificates
      - alert: PhantomDBSagasStuck
        expr: phantomdb_sagas{state="stuck"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} sagas of {{ $labels.name }} are stuck"
          runbook: runbooks.md#sagas-do-not-finish
      - alert: PhantomDBSagasWait
        expr: phantomdb_saga_wait_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Sagas of {{ $labels.name }} wait for a worker"
          runbook: runbooks.md#sagas-do-not-finish
      - alert: PhantomDBSagasUnwatched
        expr: up{job="phantomdb-sagas"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "`phantomdb saga metrics` at {{ $labels.instance }} does not respond"
          runbook: runbooks.md#sagas-do-not-finish
