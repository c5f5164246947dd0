/** Extracts the metrics that the dashboards and `doctor` use from a member's /metrics response. */

import type { Histogram, MemberMetrics, TlsState } from "../api/member-sample.ts";

/**
 * The Prometheus names of the counters and gauges that are extracted. The name in etcd 3.4 and later
 * comes first, followed by any older name.
 */
const families = {
  puts: ["etcd_mvcc_put_total", "etcd_debugging_mvcc_put_total"],
  ranges: ["etcd_mvcc_range_total", "etcd_debugging_mvcc_range_total"],
  txns: ["etcd_mvcc_txn_total", "etcd_debugging_mvcc_txn_total"],
  deletes: ["etcd_mvcc_delete_total", "etcd_debugging_mvcc_delete_total"],
  keys: ["etcd_debugging_mvcc_keys_total"],
  compactRevision: ["etcd_debugging_mvcc_compact_revision"],
  leases: ["metastore_leases"],
  watchers: ["etcd_debugging_mvcc_watcher_total"],
  slowWatchers: ["etcd_debugging_mvcc_slow_watcher_total"],
  quotaBytes: ["etcd_server_quota_backend_bytes"],
  quotaUsedRatio: ["metastore_quota_used_ratio"],
  liveBytes: ["metastore_mvcc_live_bytes"],
  heapUsedBytes: ["metastore_heap_used_bytes"],
  heapLimitBytes: ["metastore_heap_limit_bytes"],
  hasLeader: ["etcd_server_has_leader"],
  autoCompaction: ["metastore_auto_compaction_enabled"],
  compactedAtSeconds: ["etcd_debugging_mvcc_db_compaction_last"],
  changeLogRetentionSeconds: ["metastore_change_log_retention_seconds"],
  changeLogBytes: ["metastore_change_log_bytes"],
  changeLogLimitBytes: ["metastore_change_log_limit_bytes"],
  changeLogThinnedVersions: ["metastore_change_log_thinned_versions"],
  changeLogCutShort: ["metastore_change_log_cut_short"],
  undoImpaired: ["metastore_undo_impaired"],
  changeLogGaps: ["metastore_change_log_gaps"],
  undoOldestRevision: ["metastore_undo_oldest_revision"],
  undoOldestSeconds: ["metastore_undo_oldest_timestamp_seconds"],
  archiverSeenSeconds: ["metastore_archiver_seen_timestamp_seconds"],
  backupSavedSeconds: ["metastore_backup_saved_timestamp_seconds"],
  clusterLevel: ["metastore_cluster_level"],
  startedAtSeconds: ["process_start_time_seconds"],
} as const;

const histograms = {
  fsync: "etcd_disk_wal_fsync_duration_seconds",
  peerRoundTrip: "etcd_network_peer_round_trip_time_seconds",
} as const;

const tlsFamilies = {
  reloadFailed: "metastore_tls_reload_failed",
  listHash: "metastore_tls_revocation_list_hash",
  revoked: "metastore_tls_revoked_certificates",
} as const;

const scalarNames = new Set<string>(Object.values(families).flat());
const bucketNames = new Set<string>(Object.values(histograms).map((name) => `${name}_bucket`));

/** The names of all metric families that `parseMetrics` reads. */
export const parsedFamilies: readonly string[] = [
  ...scalarNames,
  ...Object.values(histograms),
  ...Object.values(tlsFamilies),
  "metastore_build_info",
  "metastore_exposed",
];

const linePattern = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? +(\S+)/;
const boundPattern = /(?:^|,) *le="([^"]*)"/;
const versionPattern = /^metastore_build_info\{(?:[^}\n]*,)?version="([\w.+-]{1,64})"/m;
const exposurePattern = /^metastore_exposed\{risk="([\w-]{1,64})"\} (\d)/gm;
const prefixes = ["etcd_", "metastore_", "process_"];

/** Parses the Prometheus text format (version 0.0.4). Series that differ only in their labels are summed. */
export function parseMetrics(text: string): MemberMetrics {
  const scalars = new Map<string, number>();
  const buckets = new Map<string, Map<number, number>>();
  for (const line of text.split("\n")) {
    // Skip unrelated lines by their prefix before running the regular expression.
    if (!prefixes.some((prefix) => line.startsWith(prefix))) continue;
    const [, name, labels, number] = linePattern.exec(line) ?? [];
    const value = Number(number);
    if (name === undefined || !Number.isFinite(value)) continue;
    if (scalarNames.has(name)) scalars.set(name, (scalars.get(name) ?? 0) + value);
    else if (bucketNames.has(name)) addBucket(buckets, name, labels ?? "", value);
  }
  const scalar = (names: readonly string[]): number | undefined =>
    names.map((name) => scalars.get(name)).find((value) => value !== undefined);
  const risks = [...text.matchAll(exposurePattern)];
  return {
    puts: scalar(families.puts),
    ranges: scalar(families.ranges),
    txns: scalar(families.txns),
    deletes: scalar(families.deletes),
    keys: scalar(families.keys),
    compactRevision: scalar(families.compactRevision),
    leases: scalar(families.leases),
    watchers: scalar(families.watchers),
    slowWatchers: scalar(families.slowWatchers),
    quotaBytes: scalar(families.quotaBytes),
    quotaUsedRatio: scalar(families.quotaUsedRatio),
    liveBytes: scalar(families.liveBytes),
    heapUsedBytes: scalar(families.heapUsedBytes),
    heapLimitBytes: scalar(families.heapLimitBytes),
    hasLeader: scalar(families.hasLeader),
    autoCompaction: scalar(families.autoCompaction),
    compactedAtSeconds: scalar(families.compactedAtSeconds),
    changeLogRetentionSeconds: scalar(families.changeLogRetentionSeconds),
    changeLogBytes: scalar(families.changeLogBytes),
    changeLogLimitBytes: scalar(families.changeLogLimitBytes),
    changeLogThinnedVersions: scalar(families.changeLogThinnedVersions),
    changeLogCutShort: scalar(families.changeLogCutShort),
    undoImpaired: scalar(families.undoImpaired),
    changeLogGaps: scalar(families.changeLogGaps),
    undoOldestRevision: scalar(families.undoOldestRevision),
    undoOldestSeconds: scalar(families.undoOldestSeconds),
    archiverSeenSeconds: scalar(families.archiverSeenSeconds),
    backupSavedSeconds: scalar(families.backupSavedSeconds),
    startedAtSeconds: scalar(families.startedAtSeconds),
    clusterLevel: scalar(families.clusterLevel),
    metastoreVersion: versionPattern.exec(text)?.[1],
    exposures:
      risks.length === 0 ? undefined : risks.flatMap(([, risk, value]) => (value === "1" ? risk! : [])),
    tls: tlsStatesOf(text),
    fsync: toHistogram(buckets.get(`${histograms.fsync}_bucket`)),
    peerRoundTrip: toHistogram(buckets.get(`${histograms.peerRoundTrip}_bucket`)),
  };
}

function tlsStatesOf(text: string): TlsState[] | undefined {
  const samplesOf = (name: string, side: string) =>
    [...text.matchAll(new RegExp(`^${name}\\{(.*side="${side}".*)\\} (\\d+)$`, "gm"))].map(
      ([, labels, value]) => ({
        file: /file="([\w-]{1,64})"/.exec(labels!)?.[1],
        value: Number(value),
      }),
    );
  const states = ["client", "peer"].flatMap((side) =>
    samplesOf(tlsFamilies.listHash, side).map((hash) => ({
      side,
      failedFiles: samplesOf(tlsFamilies.reloadFailed, side).flatMap(({ file, value }) =>
        file && value ? file : [],
      ),
      revocationListHash: hash.value,
      revokedCount: samplesOf(tlsFamilies.revoked, side)[0]?.value ?? 0,
    })),
  );
  return states.length === 0 ? undefined : states;
}

function addBucket(
  buckets: Map<string, Map<number, number>>,
  name: string,
  labels: string,
  value: number,
): void {
  const text = boundPattern.exec(labels)?.[1];
  if (text === undefined) return;
  const bound = text === "+Inf" ? Number.POSITIVE_INFINITY : Number(text);
  if (Number.isNaN(bound)) return;
  const counts = buckets.get(name) ?? new Map<number, number>();
  counts.set(bound, (counts.get(bound) ?? 0) + value);
  buckets.set(name, counts);
}

function toHistogram(counts: ReadonlyMap<number, number> | undefined): Histogram | undefined {
  if (counts === undefined) return undefined;
  const sorted = [...counts].sort(([left], [right]) => left - right);
  return {
    bounds: sorted.map(([bound]) => bound).filter(Number.isFinite),
    counts: sorted.map(([, count]) => count),
  };
}
