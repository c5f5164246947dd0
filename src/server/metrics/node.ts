/**
 * Registers the Prometheus metrics that are read from the running member at scrape time, such as those of
 * Raft, the key-value store, leases and watchers.
 */

import type { MetricsRegistry, Pull } from "../../lib/metrics/registry.ts";
import { dbSizeOf } from "../api/index.ts";
import type { OperationCounts } from "../mvcc/index.ts";
import type { NodeStats, ServerNode } from "../node/index.ts";
import { clusterVersionText } from "../state/index.ts";
import type { WatchMetrics } from "../watch/index.ts";

/**
 * The components from which metric values are read during a Prometheus scrape. If a component is omitted, its
 * metrics are not exposed.
 */
export interface MetricsSources {
  readonly node: ServerNode;
  readonly counters?: () => NodeStats;
  readonly watch?: () => WatchMetrics;
  readonly operations?: () => Pick<OperationCounts, "ranges" | "puts" | "deletes" | "txns" | "putBytes">;
}

export interface ReportedVersions {
  /** The etcd API version that this server implements, as "X.Y.Z". */
  readonly server: string;
  /** The version of MetaStore itself. */
  readonly product: string;
}

const alarmNames = new Map([
  [1, "NOSPACE"],
  [2, "CORRUPT"],
]);

/**
 * Registers the Prometheus metrics whose values are read from the running member at scrape time.
 */
export function registerNodeMetrics(
  registry: MetricsRegistry,
  sources: MetricsSources,
  versions: ReportedVersions,
): void {
  const { node, watch, counters, operations } = sources;
  const gauge = (name: string, help: string, pull: Pull, labelNames: readonly string[] = []): void =>
    registry.pulledGauge({ name, help, labelNames }, pull);

  gauge("etcd_server_has_leader", "1 if this member knows a leader, otherwise 0.", () =>
    flag(node.leaderId !== 0n),
  );
  gauge("etcd_server_is_leader", "1 if this member is the leader, otherwise 0.", () =>
    flag(node.leaderId !== 0n && node.leaderId === node.memberId),
  );
  gauge("etcd_server_is_learner", "1 if this member is a learner, otherwise 0.", () => flag(node.isLearner));
  gauge(
    "etcd_server_proposals_committed_total",
    "Index of the last Raft log entry that this member knows to be committed.",
    () => node.raftIndex,
  );
  gauge(
    "etcd_server_proposals_applied_total",
    "Index of the last Raft log entry that this member has applied.",
    () => node.appliedIndex,
  );
  gauge(
    "etcd_debugging_auth_revision",
    "Current revision of the authentication store (users, roles and permissions).",
    () => node.authorizer.users.revision,
  );
  gauge(
    "metastore_disk_stall_seconds",
    "Time for which this member's disk has made no progress, or 0 unless the member reports a stall.",
    () => (node.diskStall?.durationMs ?? 0) / 1_000,
  );
  gauge("etcd_server_quota_backend_bytes", "Effective storage quota, in bytes.", () => node.quotaBytes);
  gauge(
    "etcd_server_id",
    "Always 1. The label is this member's id in hexadecimal.",
    () => [{ labels: { server_id: hexId(node.memberId) }, value: 1 }],
    ["server_id"],
  );
  gauge(
    "etcd_server_version",
    "Always 1. The label is the etcd API version that this member implements.",
    () => [{ labels: { server_version: versions.server }, value: 1 }],
    ["server_version"],
  );
  gauge(
    "etcd_cluster_version",
    "Always 1. The label is the cluster version.",
    () => {
      const [major, minor] = clusterVersionText(node.clusterVersion).split(".");
      return [{ labels: { cluster_version: `${major}.${minor}` }, value: 1 }];
    },
    ["cluster_version"],
  );
  gauge(
    "metastore_build_info",
    "Always 1. The label is the MetaStore version.",
    () => [{ labels: { version: versions.product }, value: 1 }],
    ["version"],
  );
  gauge(
    "etcd_debugging_server_alarms",
    "1 for each active alarm, by member and alarm type.",
    () =>
      node.alarms().map(({ memberId, alarm }) => ({
        labels: { server_id: hexId(memberId), alarm_type: alarmNames.get(alarm) ?? "UNKNOWN" },
        value: 1,
      })),
    ["server_id", "alarm_type"],
  );
  registerStoreMetrics(registry, node);
  if (watch !== undefined) registerWatchMetrics(registry, watch);
  if (counters !== undefined) {
    registerInFlightGauges(registry, counters);
    registerNodeCounters(registry, counters);
  }
  if (operations !== undefined) registerOperationCounters(registry, operations);
}

function registerStoreMetrics(registry: MetricsRegistry, node: ServerNode): void {
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.pulledGauge({ name, help }, pull);
  gauge(
    "etcd_debugging_mvcc_current_revision",
    "Current revision of the key-value store.",
    () => node.kv.currentRevision,
  );
  gauge(
    "etcd_debugging_mvcc_compact_revision",
    "Revision of the latest compaction, or -1 if the store has never been compacted.",
    () => node.kv.compactRevision,
  );
  gauge(
    "etcd_debugging_mvcc_keys_total",
    "Number of keys at the current revision.",
    () => node.kv.stats().liveKeys,
  );
  gauge(
    "metastore_mvcc_records",
    "Number of stored key versions, including history that has not been compacted.",
    () => node.kv.stats().records,
  );
  gauge(
    "etcd_mvcc_db_total_size_in_bytes",
    "Size of the data that counts against the storage quota, in bytes: keys with their history, and leases.",
    () => dbSizeOf(node),
  );
  gauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "The part of the total size that a defragmentation would not free, in bytes. It is all of it, because free space never counts against the quota.",
    () => dbSizeOf(node),
  );
  gauge(
    "metastore_mvcc_stored_bytes",
    "Size of the database files with RocksDB, or of all records with the memory engine, in bytes.",
    () => node.kv.storedBytes(),
  );
  gauge(
    "metastore_mvcc_live_bytes",
    "Size of the existing keys and their current values as the quota counts it, in bytes. A compaction cannot free it.",
    () => node.kv.stats().sizeInUseBytes,
  );
  gauge(
    "metastore_quota_used_ratio",
    "Used fraction of the storage quota or of the memory limit for leases, whichever is higher. The member logs a warning at 0.8.",
    () => node.quotaUsedRatio,
  );
  gauge("metastore_leases", "Number of active leases.", () => node.leaseCount);
}

function registerWatchMetrics(registry: MetricsRegistry, watch: NonNullable<MetricsSources["watch"]>): void {
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.pulledGauge({ name, help }, pull);
  gauge("etcd_debugging_mvcc_watcher_total", "Number of active watchers.", () => watch().watchers);
  gauge("etcd_debugging_mvcc_watch_stream_total", "Number of open watch streams.", () => watch().streams);
  gauge(
    "etcd_debugging_mvcc_slow_watcher_total",
    "Number of watchers that are behind the current revision, because they read past events or their client is slow.",
    () => watch().slow,
  );
  gauge(
    "etcd_debugging_mvcc_pending_events_total",
    "Number of events that have been read from history but not yet sent to watchers.",
    () => watch().pendingEvents,
  );
  registry.pulledCounter(
    { name: "etcd_debugging_mvcc_events_total", help: "Number of events sent to watchers." },
    () => watch().eventsTotal,
  );
}

function registerNodeCounters(
  registry: MetricsRegistry,
  counters: NonNullable<MetricsSources["counters"]>,
): void {
  const counter = (name: string, help: string, pull: () => number): void =>
    registry.pulledCounter({ name, help }, pull);
  counter(
    "etcd_server_learner_promote_successes",
    "Number of learners that this member promoted while it was the leader.",
    () => counters().learnersPromoted,
  );
  counter(
    "etcd_server_proposals_failed_total",
    "Number of proposals that failed.",
    () => counters().proposalsFailed,
  );
  counter(
    "etcd_server_read_indexes_failed_total",
    "Number of ReadIndex requests, which confirm linearizable reads, that failed.",
    () => counters().readIndexesFailed,
  );
  counter(
    "etcd_server_slow_read_indexes_total",
    "Number of ReadIndex requests, which confirm linearizable reads, that were slow.",
    () => counters().readIndexesSlow,
  );
  counter(
    "etcd_server_leader_changes_seen_total",
    "Number of leader changes that this member has observed.",
    () => counters().leaderChanges,
  );
  counter(
    "etcd_server_slow_apply_total",
    "Number of commands that took longer than --warning-apply-duration to apply.",
    () => counters().slowApplies,
  );
  counter("etcd_debugging_lease_granted_total", "Number of leases granted.", () => counters().leasesGranted);
  counter(
    "etcd_debugging_lease_renewed_total",
    "Number of lease renewals that this member handled as the leader.",
    () => counters().leasesRenewed,
  );
  counter(
    "etcd_debugging_lease_revoked_total",
    "Number of leases revoked, including leases that expired.",
    () => counters().leasesRevoked,
  );
  counter(
    "etcd_debugging_server_lease_expired_total",
    "Number of expired leases that this member revoked as the leader.",
    () => counters().leasesExpired,
  );
}

function registerOperationCounters(
  registry: MetricsRegistry,
  operations: NonNullable<MetricsSources["operations"]>,
): void {
  const counter = (name: string, help: string, pull: () => number): void =>
    registry.pulledCounter({ name, help }, pull);
  counter(
    "etcd_mvcc_range_total",
    "Number of range operations that this member has executed, including reads for comparisons and for previous values.",
    () => operations().ranges,
  );
  counter(
    "etcd_mvcc_put_total",
    "Number of put operations that this member has executed.",
    () => operations().puts,
  );
  counter(
    "etcd_mvcc_delete_total",
    "Number of delete operations that this member has executed.",
    () => operations().deletes,
  );
  counter(
    "etcd_mvcc_txn_total",
    "Number of transactions that this member has executed. Any request with more than one operation counts as a transaction; comparisons and reads of a previous value count as operations.",
    () => operations().txns,
  );
  registry.pulledGauge(
    {
      name: "etcd_debugging_mvcc_total_put_size_in_bytes",
      help: "Total size of the keys and values of all puts, in bytes.",
    },
    () => operations().putBytes,
  );
}

function registerInFlightGauges(
  registry: MetricsRegistry,
  counters: NonNullable<MetricsSources["counters"]>,
): void {
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.pulledGauge({ name, help }, pull);
  gauge(
    "etcd_server_proposals_pending",
    "Number of this member's proposals that are waiting for a result.",
    () => counters().proposalsPending,
  );
  gauge("etcd_disk_defrag_inflight", "1 while a defragmentation is running, otherwise 0.", () =>
    flag(counters().isDefragmenting),
  );
  gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "1 while this member is installing a snapshot from the leader, otherwise 0.",
    () => flag(counters().isInstallingSnapshot),
  );
}

function flag(value: boolean): number {
  return value ? 1 : 0;
}

function hexId(id: bigint): string {
  return id.toString(16);
}
