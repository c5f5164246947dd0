/**
 * The conditions of etcd's standard alert rules (`contrib/mixin` in etcd's repository), with its default settings and
 * without the job selector. The tests check that these rules mean the same for MetaStore as for etcd.
 */

const failureCodes =
  "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded";
const callRate = (selector: string): string =>
  `sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total${selector}[5m]))`;
const failedPercent = `100 * ${callRate(`{grpc_code=~"${failureCodes}"}`)} / ${callRate("")}`;
const p99 = (histogram: string): string => `histogram_quantile(0.99, rate(${histogram}_seconds_bucket[5m]))`;
const latest = (gauge: string): string => `last_over_time(${gauge}[5m])`;
const size = "etcd_mvcc_db_total_size_in_bytes";
const sizeInUse = "etcd_mvcc_db_total_size_in_use_in_bytes";
const quota = "etcd_server_quota_backend_bytes";
const leaderChanges = "etcd_server_leader_changes_seen_total";
const unreachablePeers =
  "count without (To) (sum without (instance) (rate(etcd_network_peer_sent_failures_total[2m])) > 0.01)";
const unaryCalls = 'grpc_server_handling_seconds_bucket{grpc_method!="Defragment", grpc_type="unary"}';

/** Each rule's expression, and the minutes for which it must hold. A rule with two severities has two entries. */
export const rules = {
  MembersDown: [
    `max without (endpoint) (sum without (instance) (up == bool 0) or ${unreachablePeers}) > 0`,
    20,
  ],
  InsufficientMembers: ["sum without (instance) (up == bool 1) < (count without (instance) (up) + 1) / 2", 3],
  NoLeader: ["etcd_server_has_leader == 0", 1],
  HighNumberOfLeaderChanges: [
    `increase((max without (instance) (${leaderChanges}) or 0 * absent(${leaderChanges}))[15m:1m]) >= 4`,
    5,
  ],
  HighNumberOfFailedGRPCRequestsWarning: [`${failedPercent} > 1`, 10],
  HighNumberOfFailedGRPCRequestsCritical: [`${failedPercent} > 5`, 5],
  GRPCRequestsSlow: [
    `histogram_quantile(0.99, sum without (grpc_type) (rate(${unaryCalls}[5m]))) > 0.15`,
    10,
  ],
  MemberCommunicationSlow: [`${p99("etcd_network_peer_round_trip_time")} > 0.15`, 10],
  HighNumberOfFailedProposals: ["rate(etcd_server_proposals_failed_total[15m]) > 5", 15],
  HighFsyncDurationsWarning: [`${p99("etcd_disk_wal_fsync_duration")} > 0.5`, 10],
  HighFsyncDurationsCritical: [`${p99("etcd_disk_wal_fsync_duration")} > 1`, 10],
  HighCommitDurations: [`${p99("etcd_disk_backend_commit_duration")} > 0.25`, 10],
  DatabaseQuotaLowSpace: [`100 * ${latest(size)} / ${latest(quota)} > 95`, 10],
  ExcessiveDatabaseGrowth: [`predict_linear(${size}[4h], 4 * 3600) > ${quota}`, 10],
  DatabaseHighFragmentationRatio: [
    `${latest(sizeInUse)} / ${latest(size)} < 0.5 and ${sizeInUse} > ${100 * 2 ** 20}`,
    10,
  ],
} as const satisfies Record<string, readonly [expression: string, minutes: number]>;

export type AlertName = keyof typeof rules;
