/**
 * Registers the histograms and related metrics of server operations, such as WAL syncs, snapshots and
 * compactions.
 */

import type { Clock } from "../../lib/clock.ts";
import { exponentialBuckets, type HistogramCell, type MetricsRegistry } from "../../lib/metrics/registry.ts";
import type { StoreObserver } from "../mvcc/index.ts";
import type { NodeObserver } from "../node/index.ts";
import type { WalSync } from "../storage/index.ts";

/**
 * Callbacks through which the server reports operations, such as WAL syncs and database writes, to the
 * Prometheus metrics. Durations are in milliseconds.
 */
export interface TimingHooks extends NodeObserver, StoreObserver {
  walSynced(sync: WalSync): void;
  databaseWritten(durationMs: number): void;
}

type CommandKind = Parameters<NodeObserver["applied"]>[0];

/** Maps each kind of Raft command to its `op` label in the metric etcd_server_apply_duration_seconds. */
const operationNames: Readonly<Record<CommandKind, string>> = {
  put: "Put",
  deleteRange: "DeleteRange",
  txn: "Txn",
  compaction: "Compaction",
  leaseGrant: "LeaseGrant",
  leaseRevoke: "LeaseRevoke",
  leaseTick: "LeaseTick",
  leaseFloat: "LeaseFloat",
  alarm: "Alarm",
  memberAttributes: "ClusterMemberAttrSet",
  auth: "Auth",
  clusterVersion: "ClusterVersionSet",
  commitTime: "CommitTime",
};

/**
 * Registers the Prometheus metrics for the duration of server operations, and returns the callbacks that
 * update them.
 */
export function registerTimings(registry: MetricsRegistry, clock: Pick<Clock, "wallMs">): TimingHooks {
  const histogram = (
    name: string,
    help: string,
    start: number,
    factor: number,
    count: number,
  ): HistogramCell =>
    registry.histogram({ name, help, buckets: exponentialBuckets(start, factor, count) }).cell();

  const fsync = histogram(
    "etcd_disk_wal_fsync_duration_seconds",
    "Time from submitting a WAL batch to the disk until it is durable, in seconds.",
    0.001,
    2,
    14,
  );
  const write = histogram(
    "etcd_disk_wal_write_duration_seconds",
    "Duration of a WAL write, in seconds. Equal to the fsync duration, because writing and syncing are one operation.",
    0.001,
    2,
    14,
  );
  const entriesPerSync = histogram(
    "metastore_wal_entries_per_sync",
    "Number of log entries that each WAL sync made durable (group commit size).",
    1,
    2,
    13,
  );
  const walBytes = { value: 0 };
  registry.pulledGauge(
    { name: "etcd_disk_wal_write_bytes_total", help: "Bytes written to the WAL." },
    () => walBytes.value,
  );
  const apply = registry.histogram({
    name: "etcd_server_apply_duration_seconds",
    help: "Time to apply one command to the state machine, in seconds.",
    labelNames: ["version", "op", "success"],
    buckets: exponentialBuckets(0.0001, 2, 20),
  });
  const applyCells = new Map(
    Object.entries(operationNames).map(([kind, op]) => [
      kind,
      {
        succeeded: apply.cell({ version: "v3", op, success: "true" }),
        failed: apply.cell({ version: "v3", op, success: "false" }),
      },
    ]),
  );
  const load = histogram(
    "metastore_apply_load_duration_seconds",
    "Time to prefetch the records for a batch of commands from disk before applying it, in seconds.",
    0.0001,
    2,
    18,
  );
  const snapTotal = histogram(
    "etcd_debugging_snap_save_total_duration_seconds",
    "Time to save a snapshot of the state machine, in seconds.",
    0.001,
    2,
    14,
  );
  const compactionPause = histogram(
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
    "Time for which one compaction batch blocked the event loop, in milliseconds.",
    1,
    2,
    13,
  );
  const compactionTotal = histogram(
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
    "Total duration of a compaction, in milliseconds.",
    100,
    2,
    14,
  );
  const compactionKeys = registry
    .counter({
      name: "etcd_debugging_mvcc_db_compaction_keys_total",
      help: "Number of key versions removed by compaction.",
    })
    .cell();
  const compactionLast = { value: 0 };
  registry.pulledGauge(
    {
      name: "etcd_debugging_mvcc_db_compaction_last",
      help: "Unix time at which the latest compaction finished, in seconds, or 0 if none has since startup.",
    },
    () => compactionLast.value,
  );
  const hashRevision = histogram(
    "etcd_mvcc_hash_rev_duration_seconds",
    "Time to compute the hash of the store at a revision, in seconds.",
    0.01,
    2,
    15,
  );
  const commit = histogram(
    "etcd_disk_backend_commit_duration_seconds",
    "Time to make a batch of changes to the store durable, in seconds. Equal to the WAL's fsync duration, because both engines recover recent changes from the WAL.",
    0.001,
    2,
    14,
  );
  const databaseWrite = histogram(
    "metastore_database_write_duration_seconds",
    "Duration of a write to RocksDB, in seconds. Most writes only reach its memory. Not observed with the memory engine.",
    0.001,
    2,
    14,
  );
  const defragment = histogram(
    "etcd_disk_backend_defrag_duration_seconds",
    "Duration of a defragmentation, in seconds.",
    0.1,
    2,
    13,
  );
  const leaseTtl = histogram(
    "etcd_debugging_lease_ttl_total",
    "Distribution of the TTLs of granted leases, in seconds.",
    1,
    2,
    24,
  );

  return {
    walSynced({ entries, bytes, durationMs }) {
      fsync.observe(durationMs / 1e3);
      write.observe(durationMs / 1e3);
      commit.observe(durationMs / 1e3);
      // Skip syncs of only a snapshot record or hard state, which would distort the group commit size.
      if (entries > 0) entriesPerSync.observe(entries);
      walBytes.value += bytes;
    },
    applied(kind, succeeded, durationMs) {
      const cells = applyCells.get(kind);
      (succeeded ? cells?.succeeded : cells?.failed)?.observe(durationMs / 1e3);
    },
    loaded: (durationMs) => load.observe(durationMs / 1e3),
    snapshotSaved: (durationMs) => snapTotal.observe(durationMs / 1e3),
    compactionPaused: (durationMs) => compactionPause.observe(durationMs),
    compactionFinished(durationMs, recordsRemoved) {
      compactionTotal.observe(durationMs);
      compactionKeys.value += recordsRemoved;
      compactionLast.value = Math.floor(clock.wallMs() / 1e3);
    },
    hashed: (durationMs) => hashRevision.observe(durationMs / 1e3),
    databaseWritten: (durationMs) => databaseWrite.observe(durationMs / 1e3),
    defragmented: (durationMs) => defragment.observe(durationMs / 1e3),
    leaseGranted: (ttlSeconds) => leaseTtl.observe(ttlSeconds),
  };
}
