# Prometheus alert rules for one MetaStore cluster, whose members are scraped by the job "metastore".
# docs/operations/monitoring.md explains how to install them, change the job name, and make the runbook links absolute.
groups:
  - name: metastore
    rules:
      - alert: MetaStoreAllMembersDown
        expr: absent(up{job="metastore"} == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape any member. Check whether the members are running and reachable."
          runbook_url: docs/operations/troubleshooting.md#no-member-can-be-scraped
      - alert: MetaStoreMemberDown
        expr: up{job="metastore"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is unreachable. Restart or replace it."
          runbook_url: docs/operations/troubleshooting.md#one-member-is-down
      # A pod that is Pending or deleted has no target, so this rule uses the view of the other members. It selects a
      # member to which none of them is connected. The delay leaves time for a restart during a rolling upgrade.
      - alert: MetaStoreMemberMissing
        expr: |-
          max by (job, Remote) (etcd_network_active_peers{job="metastore"}) == 0
          and max by (job, Remote) (etcd_network_known_peers{job="metastore"}) == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "No member is connected to member {{ $labels.Remote }}. Start, replace or remove it before another one fails."
          runbook_url: docs/operations/troubleshooting.md#a-member-is-missing
      # A waiting member can be scraped, but has none of the metrics that the other rules test.
      - alert: MetaStoreRejoinWaiting
        expr: metastore_rejoin_waiting{job="metastore"} == 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no data and cannot join a cluster. Its log says what it waits for."
          runbook_url: docs/operations/troubleshooting.md#a-member-without-data-waits
      - alert: MetaStoreNoLeader
        expr: etcd_server_has_leader{job="metastore"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no leader. It cannot reach a majority of the members."
          runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-leader
      - alert: MetaStoreManyLeaders
        expr: increase(etcd_server_leader_changes_seen_total{job="metastore"}[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has seen more than 3 leader changes in 15 minutes. Check disk latency, the network and CPU load."
          runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often
      - alert: MetaStoreRequestsFailing
        expr: |-
          sum without (grpc_code, grpc_method, grpc_service, grpc_type) (
            rate(grpc_server_handled_total{job="metastore", grpc_type="unary", grpc_code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|DataLoss"}[5m])
          )
          /
          sum without (grpc_code, grpc_method, grpc_service, grpc_type) (
            rate(grpc_server_handled_total{job="metastore", grpc_type="unary"}[5m])
          ) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} fails more than 5% of its requests. Check the leader, alarms and load."
          runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often
      - alert: MetaStoreDiskStalled
        expr: metastore_disk_stall_seconds{job="metastore"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has stalled. The member's log names the file operation that does not complete."
          runbook_url: docs/operations/troubleshooting.md#a-disk-has-stalled
      - alert: MetaStoreSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="metastore"}[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The p99 WAL sync latency of {{ $labels.instance }} is above 250 ms. Give it a faster or dedicated disk."
          runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often
      - alert: MetaStoreEventLoopBlocked
        expr: metastore_event_loop_lag_seconds{job="metastore", quantile="0.99"} > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The p99 event loop delay of {{ $labels.instance }} is above 250 ms. Give it more CPU or reduce the load."
          runbook_url: docs/operations/troubleshooting.md#requests-are-slow-or-the-leader-changes-often
      - alert: MetaStoreQuotaFilling
        expr: metastore_quota_used_ratio{job="metastore"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has used over 80% of its quota. Raise it, or delete keys and compact."
          runbook_url: docs/operations/troubleshooting.md#the-storage-quota-is-exceeded
      - alert: MetaStorePrefixQuotaFilling
        expr: metastore_prefix_quota_used_ratio{job="metastore"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ or $labels.prefix \"A prefix\" }} has used over 80% of its quota of {{ $labels.resource }}. Run metastore quota list."
          runbook_url: docs/operations/troubleshooting.md#the-quota-of-a-prefix-is-exceeded
      - alert: MetaStoreNoSpaceAlarm
        expr: etcd_debugging_server_alarms{job="metastore", alarm_type="NOSPACE"} > 0
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.server_id }} has exceeded its quota, and the cluster rejects writes. Free space and disarm the alarm."
          runbook_url: docs/operations/troubleshooting.md#the-storage-quota-is-exceeded
      - alert: MetaStoreCorruptAlarm
        expr: etcd_debugging_server_alarms{job="metastore", alarm_type="CORRUPT"} > 0
        labels:
          severity: critical
        annotations:
          summary: "The members have inconsistent data, and the cluster rejects writes. Replace the member that differs."
          runbook_url: docs/operations/troubleshooting.md#members-have-inconsistent-data
      - alert: MetaStoreHeapFilling
        expr: metastore_heap_used_ratio{job="metastore"} > 0.85
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is close to its heap limit. Give it more memory."
          runbook_url: docs/operations/troubleshooting.md#a-member-runs-out-of-memory
      - alert: MetaStoreMemoryFilling
        expr: metastore_memory_used_ratio{job="metastore"} > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is close to its memory limit. Give it more memory."
          runbook_url: docs/operations/troubleshooting.md#a-member-runs-out-of-memory
      - alert: MetaStoreConnectionExceptions
        expr: increase(metastore_connection_exceptions_total{job="metastore"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has closed a connection after an unexpected exception. Find the stack in its log and report the bug."
          runbook_url: docs/operations/troubleshooting.md#a-connection-was-closed-after-an-exception
      # The age counts from the last backup, or from when the members first had --backup-max-age if that is later.
      # The ranges keep both times across restarts of the members. Without the flag, the right side is empty.
      - alert: MetaStoreBackupStale
        expr: |-
          time() - max by (job) (
            max_over_time(metastore_backup_saved_timestamp_seconds{job="metastore"}[15d])
            or min by (job) (min_over_time(metastore_backup_expected_since_timestamp_seconds{job="metastore"}[15d]))
          ) > max by (job) (metastore_backup_max_age_seconds{job="metastore"})
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "No backup has been saved for {{ $value | humanizeDuration }}. Read the log of the backup job."
          runbook_url: docs/operations/troubleshooting.md#the-last-backup-is-too-old
      # The rule waits until the cluster has been scraped for an hour. With --backup-max-age, MetaStoreBackupStale applies instead.
      - alert: MetaStoreUnprotected
        expr: |-
          count by (job) (metastore_archiver_seen_timestamp_seconds{job="metastore"})
          and count by (job) (metastore_archiver_seen_timestamp_seconds{job="metastore"} offset 1h)
          unless time() - max by (job) (max_over_time(metastore_archiver_seen_timestamp_seconds{job="metastore"}[1h])) < 3600
          unless time() - max by (job) (max_over_time(metastore_backup_saved_timestamp_seconds{job="metastore"}[8d]) > 0) < 8 * 86400
          unless count by (job) (metastore_backup_max_age_seconds{job="metastore"})
        labels:
          severity: warning
        annotations:
          summary: "The cluster has neither an archiver nor backups. Nothing can be restored if the members lose their disks."
          runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-archive-and-no-backups
      # The second condition keeps the rule silent for a short-lived certificate that is renewed automatically.
      - alert: MetaStoreCertificateExpiring
        expr: |-
          metastore_tls_certificate_not_after_timestamp_seconds{job="metastore"} - time() < 30 * 86400
          and metastore_tls_certificate_not_after_timestamp_seconds{job="metastore"} - time() < 0.2 * (
            metastore_tls_certificate_not_after_timestamp_seconds{job="metastore"}
            - metastore_tls_certificate_not_before_timestamp_seconds{job="metastore"}
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.file }} file of {{ $labels.instance }} for {{ $labels.side }} connections expires soon or has expired. Renew it."
          runbook_url: docs/operations/troubleshooting.md#a-certificate-expires-soon
      - alert: MetaStoreTlsReloadFailed
        expr: metastore_tls_reload_failed{job="metastore"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} could not reload its {{ $labels.file }} file for {{ $labels.side }} connections. Read its log."
          runbook_url: docs/operations/troubleshooting.md#a-tls-file-was-not-reloaded
      # A member without a list reports the hash 0. The delay leaves time to copy a new list to every host.
      - alert: MetaStoreRevocationListsDiffer
        expr: |-
          min by (job, side) (metastore_tls_revocation_list_hash{job="metastore"})
          != max by (job, side) (metastore_tls_revocation_list_hash{job="metastore"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The members use different revocation lists for {{ $labels.side }} connections. Copy the current list to all of them."
          runbook_url: docs/operations/troubleshooting.md#the-revocation-lists-differ
      # The delay leaves a new member time to fetch the history from its peers.
      - alert: MetaStoreUndoImpaired
        expr: metastore_undo_impaired{job="metastore"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lost recent history, or has no space for it. Run metastore doctor."
          runbook_url: docs/operations/troubleshooting.md#undo-reaches-back-less-than-a-day
  # These rules select a job of their own, because the archiver must not count as a member. Without that job they never fire.
  - name: metastore-archiver
    rules:
      # One archiver with a recent upload is enough, so a replaced one that is still a target does not count. One that keeps
      # restarting reports a low age, but no revision. The range notices, for a day, that there is no longer any target.
      - alert: MetaStoreArchiveStale
        expr: |-
          count by (job) (max_over_time(up{job="metastore-archiver"}[1d]))
          unless count by (job) (
            metastore_archive_age_seconds{job="metastore-archiver"} <= 60 and metastore_archive_revision{job="metastore-archiver"} > 0
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The archive is more than a minute behind, or its archiver is down. A disaster would lose the latest writes."
          runbook_url: docs/operations/troubleshooting.md#the-archive-is-stale
      # The range keeps the alert firing while an archiver is replaced, and until the new one has listed the archive.
      - alert: MetaStoreArchiveGap
        expr: max by (job) (max_over_time(metastore_archive_gaps{job="metastore-archiver"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The archive has a gap, whose states cannot be restored. Run metastore archive status."
          runbook_url: docs/operations/troubleshooting.md#the-archive-has-a-gap

  # Like the archiver, the recorder of an etcd cluster has a job of its own.
  - name: metastore-recorder
    rules:
      # Kubernetes compacts changes that are five minutes old, so this fires before they are lost.
      - alert: MetaStoreRecorderBehind
        expr: |-
          count by (job) (max_over_time(up{job="metastore-recorder"}[1d]))
          unless count by (job) (metastore_record_lag_seconds{job="metastore-recorder"} <= 60)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The recorder is more than a minute behind, or is down. The changes that etcd compacts meanwhile cannot be undone."
          runbook_url: docs/operations/troubleshooting.md#the-recorder-is-behind
