# Tests of alerts.yaml: promtool test rules deploy/prometheus/alerts.test.yaml
# The samples are one minute apart. No rule may fire for the job "etcd", which has metrics with the same names.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: MetaStoreAllMembersDown fires only after the last member has been unreachable for a minute
    interval: 1m
    input_series:
      - series: 'up{job="metastore", instance="n1"}'
        values: 0x6
      - series: 'up{job="metastore", instance="n2"}'
        values: 1 1 1 0 0 0 0
      - series: 'up{job="etcd", instance="other"}'
        values: 1x6
    alert_rule_test:
      - { alertname: MetaStoreAllMembersDown, eval_time: 3m, exp_alerts: [] }
      - alertname: MetaStoreAllMembersDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "Prometheus cannot scrape any member. Check whether the members are running and reachable."
              runbook_url: docs/operations/troubleshooting.md#no-member-can-be-scraped

  - name: MetaStoreAllMembersDown fires if the job has no targets
    interval: 1m
    input_series:
      - series: 'up{job="etcd", instance="other"}'
        values: 1x6
    alert_rule_test:
      - { alertname: MetaStoreAllMembersDown, eval_time: 0m, exp_alerts: [] }
      - alertname: MetaStoreAllMembersDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "Prometheus cannot scrape any member. Check whether the members are running and reachable."
              runbook_url: docs/operations/troubleshooting.md#no-member-can-be-scraped

  - name: MetaStoreMemberDown fires after a minute, and not for one failed scrape
    interval: 1m
    input_series:
      - series: 'up{job="metastore", instance="n1"}'
        values: 1 0 0 0
      - series: 'up{job="metastore", instance="n2"}'
        values: 1 1 0 1
      - series: 'up{job="etcd", instance="other"}'
        values: 1 0 0 0
    alert_rule_test:
      - { alertname: MetaStoreMemberDown, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreMemberDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 is unreachable. Restart or replace it."
              runbook_url: docs/operations/troubleshooting.md#one-member-is-down

  - name: MetaStoreNoLeader fires after a minute, and not during a short election
    interval: 1m
    input_series:
      - series: 'etcd_server_has_leader{job="metastore", instance="n1"}'
        values: 1 0 0 0
      - series: 'etcd_server_has_leader{job="metastore", instance="n2"}'
        values: 1 1 0 1
      - series: 'etcd_server_has_leader{job="etcd", instance="other"}'
        values: 1 0 0 0
    alert_rule_test:
      - { alertname: MetaStoreNoLeader, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has no leader. It cannot reach a majority of the members."
              runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-leader

  - name: MetaStoreManyLeaders fires for four leader changes, and not for a restart of a member
    interval: 1m
    input_series:
      - series: 'etcd_server_leader_changes_seen_total{job="metastore", instance="n1"}'
        values: 1x15 2 3 4 5
      - series: 'etcd_server_leader_changes_seen_total{job="metastore", instance="n2"}'
        values: 9x15 1 1 1 1
      - series: 'etcd_server_leader_changes_seen_total{job="etcd", instance="other"}'
        values: 1x15 2 3 4 5
    alert_rule_test:
      - { alertname: MetaStoreManyLeaders, eval_time: 17m, exp_alerts: [] }
      - alertname: MetaStoreManyLeaders
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has seen more than 3 leader changes in 15 minutes. Check disk latency, the network and CPU load."
              runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often

  - name: MetaStoreRequestsFailing fires for server errors, and not for client errors or cancelled streams
    interval: 1m
    input_series:
      - series: 'grpc_server_handled_total{job="metastore", instance="n1", grpc_type="unary", grpc_code="OK"}'
        values: 0+94x20
      - series: 'grpc_server_handled_total{job="metastore", instance="n1", grpc_type="unary", grpc_code="Unavailable"}'
        values: 0+6x20
      - series: 'grpc_server_handled_total{job="metastore", instance="n2", grpc_type="unary", grpc_code="OK"}'
        values: 0+46x20
      - series: 'grpc_server_handled_total{job="metastore", instance="n2", grpc_type="unary", grpc_code="Unavailable"}'
        values: 0+4x20
      - series: 'grpc_server_handled_total{job="metastore", instance="n2", grpc_type="unary", grpc_code="NotFound"}'
        values: 0+50x20
      - series: 'grpc_server_handled_total{job="metastore", instance="n2", grpc_type="bidi_stream", grpc_code="Unavailable"}'
        values: 0+50x20
      - series: 'grpc_server_handled_total{job="etcd", instance="other", grpc_type="unary", grpc_code="Unavailable"}'
        values: 0+6x20
    alert_rule_test:
      - { alertname: MetaStoreRequestsFailing, eval_time: 5m, exp_alerts: [] }
      - alertname: MetaStoreRequestsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 fails more than 5% of its requests. Check the leader, alarms and load."
              runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often

  - name: MetaStoreDiskStalled fires if a stall lasts for a minute
    interval: 30s
    input_series:
      - series: 'metastore_disk_stall_seconds{job="metastore", instance="n1"}'
        values: 0 10 40 70 100
      - series: 'metastore_disk_stall_seconds{job="metastore", instance="n2"}'
        values: 0 5 0 5 0
    alert_rule_test:
      - { alertname: MetaStoreDiskStalled, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreDiskStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1 }
            exp_annotations:
              summary: "The disk of n1 has stalled. The member's log names the file operation that does not complete."
              runbook_url: docs/operations/troubleshooting.md#a-disk-has-stalled

  - name: MetaStoreSlowDisk fires if a tenth of the syncs is slow for ten minutes
    interval: 1m
    input_series:
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n1", le="0.128"}'
        values: 0+90x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n1", le="0.512"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n1", le="+Inf"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n2", le="0.128"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n2", le="0.512"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore", instance="n2", le="+Inf"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="other", le="0.128"}'
        values: 0+90x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="other", le="0.512"}'
        values: 0+100x20
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="other", le="+Inf"}'
        values: 0+100x20
    alert_rule_test:
      - { alertname: MetaStoreSlowDisk, eval_time: 10m, exp_alerts: [] }
      - alertname: MetaStoreSlowDisk
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "The p99 WAL sync latency of n1 is above 250 ms. Give it a faster or dedicated disk."
              runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often

  - name: MetaStoreEventLoopBlocked fires for the 99th percentile, and not for the maximum
    interval: 1m
    input_series:
      - series: 'metastore_event_loop_lag_seconds{job="metastore", instance="n1", quantile="0.99"}'
        values: 0.26x20
      - series: 'metastore_event_loop_lag_seconds{job="metastore", instance="n2", quantile="0.99"}'
        values: 0.24x20
      - series: 'metastore_event_loop_lag_seconds{job="etcd", instance="other", quantile="0.99"}'
        values: 0.26x20
      - series: 'metastore_event_loop_lag_seconds{job="metastore", instance="n2", quantile="1"}'
        values: 2x20
    alert_rule_test:
      - { alertname: MetaStoreEventLoopBlocked, eval_time: 9m, exp_alerts: [] }
      - alertname: MetaStoreEventLoopBlocked
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, quantile: "0.99" }
            exp_annotations:
              summary: "The p99 event loop delay of n1 is above 250 ms. Give it more CPU or reduce the load."
              runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often

  - name: MetaStoreQuotaFilling fires after five minutes above 80%
    interval: 1m
    input_series:
      - series: 'metastore_quota_used_ratio{job="metastore", instance="n1"}'
        values: 0.81x10
      - series: 'metastore_quota_used_ratio{job="metastore", instance="n2"}'
        values: 0.79x10
      - series: 'metastore_quota_used_ratio{job="etcd", instance="other"}'
        values: 0.81x10
    alert_rule_test:
      - { alertname: MetaStoreQuotaFilling, eval_time: 4m, exp_alerts: [] }
      - alertname: MetaStoreQuotaFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has used over 80% of its quota. Raise it, or delete keys and compact."
              runbook_url: docs/operations/troubleshooting.md#the-storage-quota-is-exceeded

  - name: MetaStorePrefixQuotaFilling fires after five minutes above 80%, with or without the prefix's name
    interval: 1m
    input_series:
      - series: 'metastore_prefix_quota_used_ratio{job="metastore", instance="n1", prefix="a/", resource="keys"}'
        values: 0.81x10
      - series: 'metastore_prefix_quota_used_ratio{job="metastore", instance="n1", prefix="b/", resource="keys"}'
        values: 0.79x10
      - series: 'metastore_prefix_quota_used_ratio{job="metastore", instance="n2", resource="history"}'
        values: 1x10
    alert_rule_test:
      - { alertname: MetaStorePrefixQuotaFilling, eval_time: 4m, exp_alerts: [] }
      - alertname: MetaStorePrefixQuotaFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, prefix: a/, resource: keys }
            exp_annotations:
              summary: "a/ has used over 80% of its quota of keys. Run metastore quota list."
              runbook_url: docs/operations/troubleshooting.md#the-quota-of-a-prefix-is-exceeded
          - exp_labels: { severity: warning, job: metastore, instance: n2, resource: history }
            exp_annotations:
              summary: "A prefix has used over 80% of its quota of history. Run metastore quota list."
              runbook_url: docs/operations/troubleshooting.md#the-quota-of-a-prefix-is-exceeded

  - name: MetaStoreNoSpaceAlarm fires immediately, and only for NOSPACE
    interval: 1m
    input_series:
      - series: 'etcd_debugging_server_alarms{job="metastore", instance="n1", server_id="a1", alarm_type="NOSPACE"}'
        values: 0 0 1 1
      - series: 'etcd_debugging_server_alarms{job="metastore", instance="n1", server_id="a1", alarm_type="CORRUPT"}'
        values: 1x3
      - series: 'etcd_debugging_server_alarms{job="etcd", instance="other", server_id="b1", alarm_type="NOSPACE"}'
        values: 1x3
    alert_rule_test:
      - { alertname: MetaStoreNoSpaceAlarm, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreNoSpaceAlarm
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1, server_id: a1, alarm_type: NOSPACE }
            exp_annotations:
              summary: "Member a1 has exceeded its quota, and the cluster rejects writes. Free space and disarm the alarm."
              runbook_url: docs/operations/troubleshooting.md#the-storage-quota-is-exceeded

  - name: MetaStoreCorruptAlarm fires immediately, and only for CORRUPT
    interval: 1m
    input_series:
      - series: 'etcd_debugging_server_alarms{job="metastore", instance="n1", server_id="a1", alarm_type="CORRUPT"}'
        values: 0 0 1 1
      - series: 'etcd_debugging_server_alarms{job="metastore", instance="n1", server_id="a1", alarm_type="NOSPACE"}'
        values: 1x3
      - series: 'etcd_debugging_server_alarms{job="etcd", instance="other", server_id="b1", alarm_type="CORRUPT"}'
        values: 1x3
    alert_rule_test:
      - { alertname: MetaStoreCorruptAlarm, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreCorruptAlarm
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1, server_id: a1, alarm_type: CORRUPT }
            exp_annotations:
              summary: "The members have inconsistent data, and the cluster rejects writes. Replace the member that differs."
              runbook_url: docs/operations/troubleshooting.md#members-have-inconsistent-data

  - name: MetaStoreHeapFilling fires after five minutes above 85%
    interval: 1m
    input_series:
      - series: 'metastore_heap_used_ratio{job="metastore", instance="n1"}'
        values: 0.86x10
      - series: 'metastore_heap_used_ratio{job="metastore", instance="n2"}'
        values: 0.84x10
      - series: 'metastore_heap_used_ratio{job="etcd", instance="other"}'
        values: 0.86x10
    alert_rule_test:
      - { alertname: MetaStoreHeapFilling, eval_time: 4m, exp_alerts: [] }
      - alertname: MetaStoreHeapFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 is close to its heap limit. Give it more memory."
              runbook_url: docs/operations/troubleshooting.md#a-member-runs-out-of-memory

  - name: MetaStoreMemoryFilling fires after five minutes above 90%
    interval: 1m
    input_series:
      - series: 'metastore_memory_used_ratio{job="metastore", instance="n1"}'
        values: 0.91x10
      - series: 'metastore_memory_used_ratio{job="metastore", instance="n2"}'
        values: 0.89x10
      - series: 'metastore_memory_used_ratio{job="etcd", instance="other"}'
        values: 0.91x10
    alert_rule_test:
      - { alertname: MetaStoreMemoryFilling, eval_time: 4m, exp_alerts: [] }
      - alertname: MetaStoreMemoryFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 is close to its memory limit. Give it more memory."
              runbook_url: docs/operations/troubleshooting.md#a-member-runs-out-of-memory

  - name: MetaStoreConnectionExceptions fires after one exception
    interval: 1m
    input_series:
      - series: 'metastore_connection_exceptions_total{job="metastore", instance="n1"}'
        values: 0x4 1x5
      - series: 'metastore_connection_exceptions_total{job="metastore", instance="n2"}'
        values: 0x10
    alert_rule_test:
      - { alertname: MetaStoreConnectionExceptions, eval_time: 4m, exp_alerts: [] }
      - alertname: MetaStoreConnectionExceptions
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has closed a connection after an unexpected exception. Find the stack in its log and report the bug."
              runbook_url: docs/operations/troubleshooting.md#a-connection-was-closed-after-an-exception

  - name: MetaStoreArchiveStale fires after the archive has been stale for two minutes, until it has caught up
    interval: 1m
    input_series:
      - series: 'up{job="metastore-archiver", instance="a"}'
        values: 1x6
      - series: 'metastore_archive_age_seconds{job="metastore-archiver", instance="a"}'
        values: 5 5 65 125 185 5 5
      - series: 'metastore_archive_revision{job="metastore-archiver", instance="a"}'
        values: 7x6
    alert_rule_test:
      - { alertname: MetaStoreArchiveStale, eval_time: 3m, exp_alerts: [] }
      - alertname: MetaStoreArchiveStale
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale
      - { alertname: MetaStoreArchiveStale, eval_time: 5m, exp_alerts: [] }

  - name: MetaStoreArchiveStale fires if the archiver is down
    interval: 1m
    input_series:
      - series: 'up{job="metastore-archiver", instance="a"}'
        values: 1 1 0 0 0
      - series: 'metastore_archive_age_seconds{job="metastore-archiver", instance="a"}'
        values: 5 5 stale
      - series: 'metastore_archive_revision{job="metastore-archiver", instance="a"}'
        values: 7 7 stale
    alert_rule_test:
      - { alertname: MetaStoreArchiveStale, eval_time: 3m, exp_alerts: [] }
      - alertname: MetaStoreArchiveStale
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale

  - name: MetaStoreArchiveStale fires if the archiver keeps restarting without an upload
    interval: 1m
    input_series:
      - series: 'up{job="metastore-archiver", instance="a"}'
        values: 1 1 0 1 0 1
      - series: 'metastore_archive_age_seconds{job="metastore-archiver", instance="a"}'
        values: 5 5 stale 3 stale 3
      - series: 'metastore_archive_revision{job="metastore-archiver", instance="a"}'
        values: 7 7 stale 0 stale 0
    alert_rule_test:
      - alertname: MetaStoreArchiveStale
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale
      - alertname: MetaStoreArchiveStale
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale

  - name: MetaStoreArchiveStale fires if the archiver is no longer a target
    interval: 1m
    input_series:
      - series: 'up{job="metastore-archiver", instance="a"}'
        values: 1 1 stale
      - series: 'metastore_archive_age_seconds{job="metastore-archiver", instance="a"}'
        values: 5 5 stale
      - series: 'metastore_archive_revision{job="metastore-archiver", instance="a"}'
        values: 7 7 stale
    alert_rule_test:
      - { alertname: MetaStoreArchiveStale, eval_time: 3m, exp_alerts: [] }
      - alertname: MetaStoreArchiveStale
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale
      - alertname: MetaStoreArchiveStale
        eval_time: 600m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore-archiver }
            exp_annotations:
              summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
              runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale

  - name: MetaStoreArchiveStale does not fire for a cluster without an archiver
    interval: 1m
    input_series:
      - series: 'up{job="metastore", instance="n1"}'
        values: 1x6
    alert_rule_test:
      - { alertname: MetaStoreArchiveStale, eval_time: 6m, exp_alerts: [] }

  - name: MetaStoreArchiveStale does not fire for a replaced archiver that is still a target
    interval: 1m
    input_series:
      - series: 'up{job="metastore-archiver", instance="old"}'
        values: 1 0x9
      - series: 'up{job="metastore-archiver", instance="new"}'
        values: _ 1x9
      - series: 'metastore_archive_age_seconds{job="metastore-archiver", instance="new"}'
        values: _ 5x9
      - series: 'metastore_archive_revision{job="metastore-archiver", instance="new"}'
        values: _ 7x9
    alert_rule_test:
      - { alertname: MetaStoreArchiveStale, eval_time: 8m, exp_alerts: [] }

  - name: MetaStoreArchiveGap fires until the gap has expired, also while the archiver is replaced
    interval: 1m
    input_series:
      - series: 'metastore_archive_gaps{job="metastore-archiver", instance="old"}'
        values: 0 0 1 1 stale
      - series: 'metastore_archive_gaps{job="metastore-archiver", instance="new"}'
        values: _x5 0 1x9 0x20
    alert_rule_test:
      - { alertname: MetaStoreArchiveGap, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreArchiveGap
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore-archiver }
            exp_annotations:
              summary: "The archive has a gap, whose states cannot be restored. Run metastore archive status."
              runbook_url: docs/operations/troubleshooting.md#the-archive-has-a-gap
      - alertname: MetaStoreArchiveGap
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore-archiver }
            exp_annotations:
              summary: "The archive has a gap, whose states cannot be restored. Run metastore archive status."
              runbook_url: docs/operations/troubleshooting.md#the-archive-has-a-gap
      - { alertname: MetaStoreArchiveGap, eval_time: 35m, exp_alerts: [] }

  - name: MetaStoreUnprotected fires after an hour without an archiver or a backup, until a backup is saved
    interval: 5m
    input_series:
      - series: 'metastore_archiver_seen_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x20
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x15 4800x4
    alert_rule_test:
      - { alertname: MetaStoreUnprotected, eval_time: 55m, exp_alerts: [] }
      - alertname: MetaStoreUnprotected
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore }
            exp_annotations:
              summary: "The cluster has neither an archiver nor backups. Nothing can be restored if the members lose their disks."
              runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-archive-and-no-backups
      - { alertname: MetaStoreUnprotected, eval_time: 85m, exp_alerts: [] }

  - name: MetaStoreUnprotected fires an hour after the archiver has left, even if its member restarts meanwhile
    interval: 5m
    input_series:
      - series: 'metastore_archiver_seen_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0+300x12 0x20
      - series: 'metastore_archiver_seen_timestamp_seconds{job="metastore", instance="n2"}'
        values: 0x32
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x32
    alert_rule_test:
      - { alertname: MetaStoreUnprotected, eval_time: 110m, exp_alerts: [] }
      - alertname: MetaStoreUnprotected
        eval_time: 125m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore }
            exp_annotations:
              summary: "The cluster has neither an archiver nor backups. Nothing can be restored if the members lose their disks."
              runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-archive-and-no-backups

  - name: MetaStoreUnprotected counts a backup from before the members restarted
    interval: 5m
    input_series:
      - series: 'metastore_archiver_seen_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x30
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0 300 0x28
    alert_rule_test:
      - { alertname: MetaStoreUnprotected, eval_time: 140m, exp_alerts: [] }

  - name: MetaStoreUnprotected leaves a cluster with --backup-max-age to MetaStoreBackupStale
    interval: 5m
    input_series:
      - series: 'metastore_archiver_seen_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x20
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n1"}'
        values: 90000x20
    alert_rule_test:
      - { alertname: MetaStoreUnprotected, eval_time: 90m, exp_alerts: [] }

  - name: MetaStoreRecorderBehind fires for a recorder that lags, until it has caught up
    interval: 1m
    input_series:
      - series: 'up{job="metastore-recorder", instance="a"}'
        values: 1x3
      - series: 'metastore_record_lag_seconds{job="metastore-recorder", instance="a"}'
        values: 2 62 122 2
    alert_rule_test:
      - { alertname: MetaStoreRecorderBehind, eval_time: 1m, exp_alerts: [] }
      - alertname: MetaStoreRecorderBehind
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore-recorder }
            exp_annotations:
              summary: "The recorder is more than a minute behind, or is down. The changes that etcd compacts meanwhile cannot be undone."
              runbook_url: docs/operations/troubleshooting.md#the-recorder-is-behind
      - { alertname: MetaStoreRecorderBehind, eval_time: 3m, exp_alerts: [] }

  - name: MetaStoreRecorderBehind fires if the recorder is down or no longer a target, until another has replaced it
    interval: 1m
    input_series:
      - series: 'up{job="metastore-recorder", instance="old"}'
        values: 1 0 0 stale _ 0 0 0
      - series: 'metastore_record_lag_seconds{job="metastore-recorder", instance="old"}'
        values: 2 stale
      - series: 'up{job="metastore-recorder", instance="new"}'
        values: _x5 1x2
      - series: 'metastore_record_lag_seconds{job="metastore-recorder", instance="new"}'
        values: _x5 2x2
    alert_rule_test:
      - alertname: MetaStoreRecorderBehind
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore-recorder }
            exp_annotations:
              summary: "The recorder is more than a minute behind, or is down. The changes that etcd compacts meanwhile cannot be undone."
              runbook_url: docs/operations/troubleshooting.md#the-recorder-is-behind
      - alertname: MetaStoreRecorderBehind
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore-recorder }
            exp_annotations:
              summary: "The recorder is more than a minute behind, or is down. The changes that etcd compacts meanwhile cannot be undone."
              runbook_url: docs/operations/troubleshooting.md#the-recorder-is-behind
      - { alertname: MetaStoreRecorderBehind, eval_time: 7m, exp_alerts: [] }

  - name: MetaStoreMemberMissing fires once for a member that has lost its scrape target
    interval: 1m
    input_series:
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="c"}'
        values: 1 0x11
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="c"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="b", Remote="c"}'
        values: 1 0x11
      - series: 'etcd_network_known_peers{job="metastore", instance="b", Remote="c"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="c", Remote="a"}'
        values: 1 stale
      - series: 'etcd_network_known_peers{job="metastore", instance="c", Remote="a"}'
        values: 1 stale
      - series: 'etcd_network_active_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x12
      - series: 'etcd_network_known_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="etcd", instance="x", Remote="y"}'
        values: 0x12
      - series: 'etcd_network_known_peers{job="etcd", instance="x", Remote="y"}'
        values: 1x12
    alert_rule_test:
      - { alertname: MetaStoreMemberMissing, eval_time: 3m, exp_alerts: [] }
      - alertname: MetaStoreMemberMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, Remote: c }
            exp_annotations:
              summary: "No member is connected to member c. Start, replace or remove it before another one fails."
              runbook_url: docs/operations/troubleshooting.md#a-member-is-missing

  - name: MetaStoreMemberMissing names only the member that is cut off, although that member reaches nobody
    interval: 1m
    input_series:
      - series: 'etcd_network_active_peers{job="metastore", instance="c", Remote="a"}'
        values: 0x12
      - series: 'etcd_network_known_peers{job="metastore", instance="c", Remote="a"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x12
      - series: 'etcd_network_known_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="c"}'
        values: 0x12
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="c"}'
        values: 1x12
    alert_rule_test:
      - alertname: MetaStoreMemberMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, Remote: c }
            exp_annotations:
              summary: "No member is connected to member c. Start, replace or remove it before another one fails."
              runbook_url: docs/operations/troubleshooting.md#a-member-is-missing

  - name: MetaStoreMemberMissing stays silent while the members restart one after another
    interval: 1m
    input_series:
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="c"}'
        values: 1 0 0 0 1x8
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="c"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="b"}'
        values: 1 1 1 1 0 0 0 1x5
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="b"}'
        values: 1x12
      - series: 'etcd_network_active_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x6 0 0 0 1x2
      - series: 'etcd_network_known_peers{job="metastore", instance="b", Remote="a"}'
        values: 1x12
    alert_rule_test:
      - { alertname: MetaStoreMemberMissing, eval_time: 3m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 4m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 6m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 7m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 9m, exp_alerts: [] }

  - name: MetaStoreMemberMissing stays silent for a member that was removed, and for one that was just added
    interval: 1m
    input_series:
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="d"}'
        values: 1 0x11
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="d"}'
        values: 1 0x11
      - series: 'etcd_network_active_peers{job="metastore", instance="a", Remote="e"}'
        values: _ _ 0 0 1x8
      - series: 'etcd_network_known_peers{job="metastore", instance="a", Remote="e"}'
        values: _ _ 1x10
    alert_rule_test:
      - { alertname: MetaStoreMemberMissing, eval_time: 3m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 5m, exp_alerts: [] }
      - { alertname: MetaStoreMemberMissing, eval_time: 10m, exp_alerts: [] }

  - name: MetaStoreRejoinWaiting fires after three minutes, and not for a member that joins sooner
    interval: 1m
    input_series:
      - series: 'metastore_rejoin_waiting{job="metastore", instance="n1"}'
        values: 1x4
      - series: 'metastore_rejoin_waiting{job="metastore", instance="n2"}'
        values: 1 1 1 stale
      - series: 'metastore_rejoin_waiting{job="etcd", instance="other"}'
        values: 1x4
    alert_rule_test:
      - { alertname: MetaStoreRejoinWaiting, eval_time: 2m, exp_alerts: [] }
      - alertname: MetaStoreRejoinWaiting
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has no data and cannot join a cluster. Its log says what it waits for."
              runbook_url: docs/operations/troubleshooting.md#a-member-without-data-waits

  - name: MetaStoreBackupStale fires if no backup has ever succeeded, even if the member restarts meanwhile
    interval: 1m
    input_series:
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x40
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="metastore", instance="n1"}'
        values: 60x8 540x31
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n1"}'
        values: 600x40
    alert_rule_test:
      - { alertname: MetaStoreBackupStale, eval_time: 12m, exp_alerts: [] }
      - alertname: MetaStoreBackupStale
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore }
            exp_annotations:
              summary: "No backup has been saved for 12m 0s. Read the log of the backup job."
              runbook_url: docs/operations/troubleshooting.md#the-last-backup-is-too-old

  - name: MetaStoreBackupStale counts from the last backup of any member, even if that member restarts
    interval: 1m
    input_series:
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x4 300x9 0x25
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="metastore", instance="n1"}'
        values: 0x14 900x25
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n1"}'
        values: 600x40
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n2"}'
        values: 0x11 720x2 0x14 1800x10
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="metastore", instance="n2"}'
        values: 0x14 900x25
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n2"}'
        values: 600x40
    alert_rule_test:
      - { alertname: MetaStoreBackupStale, eval_time: 12m, exp_alerts: [] }
      - { alertname: MetaStoreBackupStale, eval_time: 18m, exp_alerts: [] }
      - { alertname: MetaStoreBackupStale, eval_time: 23m, exp_alerts: [] }
      - alertname: MetaStoreBackupStale
        eval_time: 24m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore }
            exp_annotations:
              summary: "No backup has been saved for 12m 0s. Read the log of the backup job."
              runbook_url: docs/operations/troubleshooting.md#the-last-backup-is-too-old
      - { alertname: MetaStoreBackupStale, eval_time: 30m, exp_alerts: [] }

  - name: MetaStoreBackupStale allows the full age after backups are enabled on a running cluster
    interval: 1m
    input_series:
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 60x19 0x20
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="metastore", instance="n1"}'
        values: _x20 1200x20
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n1"}'
        values: _x20 600x20
    alert_rule_test:
      - { alertname: MetaStoreBackupStale, eval_time: 22m, exp_alerts: [] }
      - { alertname: MetaStoreBackupStale, eval_time: 31m, exp_alerts: [] }
      - alertname: MetaStoreBackupStale
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore }
            exp_annotations:
              summary: "No backup has been saved for 12m 0s. Read the log of the backup job."
              runbook_url: docs/operations/troubleshooting.md#the-last-backup-is-too-old

  - name: MetaStoreBackupStale stays silent without --backup-max-age, and after that flag is removed
    interval: 1m
    input_series:
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n1"}'
        values: 60x40
      - series: 'metastore_backup_saved_timestamp_seconds{job="metastore", instance="n2"}'
        values: 0x40
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="metastore", instance="n2"}'
        values: 0x5 stale
      - series: 'metastore_backup_max_age_seconds{job="metastore", instance="n2"}'
        values: 600x5 stale
      - series: 'metastore_backup_saved_timestamp_seconds{job="etcd", instance="other"}'
        values: 0x40
      - series: 'metastore_backup_expected_since_timestamp_seconds{job="etcd", instance="other"}'
        values: 0x40
      - series: 'metastore_backup_max_age_seconds{job="etcd", instance="other"}'
        values: 600x40
    alert_rule_test:
      - { alertname: MetaStoreBackupStale, eval_time: 13m, exp_alerts: [] }
      - { alertname: MetaStoreBackupStale, eval_time: 40m, exp_alerts: [] }

  - name: MetaStoreCertificateExpiring fires 30 days before a certificate of one year expires, until it is renewed
    interval: 1m
    input_series:
      - series: 'metastore_tls_certificate_not_before_timestamp_seconds{job="metastore", instance="n1", side="peer", file="ca"}'
        values: -28944000x19 0x10
      - series: 'metastore_tls_certificate_not_after_timestamp_seconds{job="metastore", instance="n1", side="peer", file="ca"}'
        values: 2592570x19 31536000x10
      - series: 'metastore_tls_certificate_not_before_timestamp_seconds{job="etcd", instance="n1", side="peer", file="cert"}'
        values: -28944000x30
      - series: 'metastore_tls_certificate_not_after_timestamp_seconds{job="etcd", instance="n1", side="peer", file="cert"}'
        values: 0x30
    alert_rule_test:
      - { alertname: MetaStoreCertificateExpiring, eval_time: 14m, exp_alerts: [] }
      - alertname: MetaStoreCertificateExpiring
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, side: peer, file: ca }
            exp_annotations:
              summary: "The ca file of n1 for peer connections expires soon or has expired. Renew it."
              runbook_url: docs/operations/troubleshooting.md#a-certificate-expires-soon
      - { alertname: MetaStoreCertificateExpiring, eval_time: 20m, exp_alerts: [] }

  - name: MetaStoreTlsReloadFailed fires after five minutes, until the file is corrected
    interval: 1m
    input_series:
      - series: 'metastore_tls_reload_failed{job="metastore", instance="n1", side="client", file="cert"}'
        values: 0 1x9 0x5
    alert_rule_test:
      - { alertname: MetaStoreTlsReloadFailed, eval_time: 5m, exp_alerts: [] }
      - alertname: MetaStoreTlsReloadFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, side: client, file: cert }
            exp_annotations:
              summary: "n1 could not reload its cert file for client connections. Read its log."
              runbook_url: docs/operations/troubleshooting.md#a-tls-file-was-not-reloaded
      - { alertname: MetaStoreTlsReloadFailed, eval_time: 11m, exp_alerts: [] }

  - name: MetaStoreRevocationListsDiffer fires while a member has no list or another list, and compares each side separately
    interval: 1m
    input_series:
      - series: 'metastore_tls_revocation_list_hash{job="metastore", instance="n1", side="client"}'
        values: 250348346448124x30
      - series: 'metastore_tls_revocation_list_hash{job="metastore", instance="n2", side="client"}'
        values: 0x11 250348346448125x7 250348346448124x10
      - series: 'metastore_tls_revocation_list_hash{job="metastore", instance="n1", side="peer"}'
        values: 0x30
      - series: 'metastore_tls_revocation_list_hash{job="metastore", instance="n2", side="peer"}'
        values: 0x30
    alert_rule_test:
      - { alertname: MetaStoreRevocationListsDiffer, eval_time: 9m, exp_alerts: [] }
      - alertname: MetaStoreRevocationListsDiffer
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, side: client }
            exp_annotations:
              summary: "The members use different revocation lists for client connections. Copy the current list to all of them."
              runbook_url: docs/operations/troubleshooting.md#the-revocation-lists-differ
      - { alertname: MetaStoreRevocationListsDiffer, eval_time: 20m, exp_alerts: [] }

  - name: MetaStoreCertificateExpiring waits for the last fifth of a certificate of one hour, and keeps firing after it has expired
    interval: 1m
    input_series:
      - series: 'metastore_tls_certificate_not_before_timestamp_seconds{job="metastore", instance="n1", side="client", file="cert"}'
        values: 0x70
      - series: 'metastore_tls_certificate_not_after_timestamp_seconds{job="metastore", instance="n1", side="client", file="cert"}'
        values: 3600x70
    alert_rule_test:
      - { alertname: MetaStoreCertificateExpiring, eval_time: 45m, exp_alerts: [] }
      - { alertname: MetaStoreCertificateExpiring, eval_time: 53m, exp_alerts: [] }
      - alertname: MetaStoreCertificateExpiring
        eval_time: 54m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, side: client, file: cert }
            exp_annotations:
              summary: "The cert file of n1 for client connections expires soon or has expired. Renew it."
              runbook_url: docs/operations/troubleshooting.md#a-certificate-expires-soon
      - alertname: MetaStoreCertificateExpiring
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1, side: client, file: cert }
            exp_annotations:
              summary: "The cert file of n1 for client connections expires soon or has expired. Renew it."
              runbook_url: docs/operations/troubleshooting.md#a-certificate-expires-soon

  - name: MetaStoreUndoImpaired fires unless the peers fill the gap in time
    interval: 1m
    input_series:
      - series: 'metastore_undo_impaired{job="metastore", instance="n1"}'
        values: 1x20
    alert_rule_test:
      - { alertname: MetaStoreUndoImpaired, eval_time: 14m, exp_alerts: [] }
      - alertname: MetaStoreUndoImpaired
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, job: metastore, instance: n1 }
            exp_annotations:
              summary: "n1 has lost recent history, or has no space for it. Run metastore doctor."
              runbook_url: docs/operations/troubleshooting.md#undo-reaches-back-less-than-a-day
