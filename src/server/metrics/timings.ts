/**
 * Registers the histograms and related metrics of server operations, such as WAL syncs, snapshots and
 * compactions.
 */

import { doublingBounds, type Metrics } from "../../lib/metrics/metrics.ts";
import type { NodeObserver } from "../node/index.ts";
import { type CommandKind, commandKinds } from "../state/index.ts";

/** The `op` labels of etcd_server_apply_duration_seconds that are not simply the capitalized kind of command. */
const operationNames: Partial<Record<CommandKind, string>> = {
  memberAttributes: "ClusterMemberAttrSet",
  clusterVersion: "ClusterVersionSet",
};

const operationNameOf = (kind: CommandKind): string =>
  operationNames[kind] ?? kind.charAt(0).toUpperCase() + kind.slice(1);

/**
 * Registers the Prometheus metrics for the duration of server operations, and returns the callbacks that
 * update them.
 */
export function registerTimings(registry: Metrics): NodeObserver {
  const histogram = (name: string, help: string, first: number, count: number) =>
    registry.histogram(name, help, doublingBounds(first, count));
  const apply = registry.histogramFamily(
    "etcd_server_apply_duration_seconds",
    "Time to apply one command to the state machine, in seconds.",
    ["version", "op", "success"],
    doublingBounds(0.0001, 20),
  );
  const applyCells = new Map(
    commandKinds.map((kind) => [
      kind,
      {
        succeeded: apply({ version: "v3", op: operationNameOf(kind), success: "true" }),
        failed: apply({ version: "v3", op: operationNameOf(kind), success: "false" }),
      },
    ]),
  );
  const load = histogram(
    "metastore_apply_load_duration_seconds",
    "Time to prefetch the records for a batch of commands from disk before applying it, in seconds.",
    0.0001,
    18,
  );
  const snapTotal = histogram(
    "etcd_debugging_snap_save_total_duration_seconds",
    "Time to save a snapshot of the state machine, in seconds.",
    0.001,
    14,
  );
  const defragment = histogram(
    "etcd_disk_backend_defrag_duration_seconds",
    "Duration of a defragmentation, in seconds.",
    0.1,
    13,
  );
  const leaseTtl = histogram(
    "etcd_debugging_lease_ttl_total",
    "Distribution of the TTLs of granted leases, in seconds.",
    1,
    24,
  );

  return {
    applied(kind, succeeded, durationMs) {
      const cells = applyCells.get(kind);
      (succeeded ? cells?.succeeded : cells?.failed)?.observe(durationMs / 1e3);
    },
    loaded: (durationMs) => load.observe(durationMs / 1e3),
    snapshotSaved: (durationMs) => snapTotal.observe(durationMs / 1e3),
    defragmented: (durationMs) => defragment.observe(durationMs / 1e3),
    leaseGranted: (ttlSeconds) => leaseTtl.observe(ttlSeconds),
  };
}
