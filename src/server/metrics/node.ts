/**
 * Registers the Prometheus metrics that are read from the running member at scrape time, such as those of
 * Raft, the key-value store, leases and watchers.
 */

import type { Metrics, Read } from "../../lib/metrics/metrics.ts";
import type { MemberNode, NodeStats } from "../node/index.ts";

/**
 * Registers the Prometheus metrics whose values are read from the running member at scrape time.
 */
export function registerNodeMetrics(registry: Metrics, node: MemberNode): void {
  const counters = () => node.stats();
  const gauge = (name: string, help: string, pull: Read, labelNames: readonly string[] = []): void =>
    registry.gaugeFrom(name, help, pull, labelNames);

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
    "metastore_quota_used_ratio",
    "Used fraction of the storage quota or of the memory limit for leases, whichever is higher. The member logs a warning at 0.8.",
    () => node.quotaUsedRatio,
  );
  registerInFlightGauges(registry, counters);
  registerNodeCounters(registry, counters);
}

function registerNodeCounters(registry: Metrics, counters: () => NodeStats): void {
  const counter = (name: string, help: string, pull: () => number): void =>
    registry.counterFrom(name, help, pull);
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

function registerInFlightGauges(registry: Metrics, counters: () => NodeStats): void {
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.gaugeFrom(name, help, pull);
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
