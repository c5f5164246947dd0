/**
 * The final checks of a scenario: convergence of the members, then the linearizability, watch and lease
 * checkers of `test/support/checkers` on the recorded history.
 */

import {
  checkLeases,
  checkStoreHistory,
  checkWatches,
  type Violation,
} from "../../../support/checkers/index.ts";
import { until } from "../../../support/harness/polling.ts";
import type { Cluster } from "../harness/index.ts";
import type { Workload } from "../workload/workload.ts";
import { converge, findHistoryDifference, readHistory } from "./convergence.ts";

export interface Verdict {
  readonly violations: readonly Violation[];
  readonly operationsChecked: number;
  readonly watchEventsChecked: number;
  readonly leasesChecked: number;
  readonly revision: number;
  /** Time from the end of the last fault until all members had equal hashes, in milliseconds. */
  readonly convergedMs: number;
}

export interface VerdictOptions {
  /** Time at which the last fault ended, from `performance.now()`. */
  readonly healedMs: number;
  /** Time from which all members were running and responding, from `performance.now()`. */
  readonly quietFromMs: number;
  readonly convergeLimitMs?: number;
}

/**
 * Maximum time that an expired lease may survive in a healthy cluster. It allows for an election and for
 * etcd's expiry check, which runs twice a second.
 */
const LEASE_BOUND_MS = 4_000;
const LEASE_TTL_MS_MAX = 4_000;
/**
 * Allowed relative clock drift. All processes share one host's clock, so this only covers rounding to
 * milliseconds.
 */
const DRIFT_MAX = 0.001;

/**
 * Stops the workload on a healed cluster, then checks everything that the clients observed against the
 * members' state and history.
 */
export async function verifyRun(
  cluster: Cluster,
  workload: Workload,
  options: VerdictOptions,
): Promise<Verdict> {
  const { recorder } = workload;
  const violations: Violation[] = [];
  const violate = (promise: string, detail: string): void => {
    violations.push({ guarantee: promise, detail });
  };
  await workload.stopClients();
  const { convergeLimitMs = 10_000, healedMs, quietFromMs } = options;
  const limitMs = convergeLimitMs - (performance.now() - healedMs);
  await converge(cluster, limitMs).catch((error: Error) => violate("equal hashes", error.message));
  const convergedMs = performance.now() - healedMs;
  const leaseLimitMs = LEASE_TTL_MS_MAX * 2 + LEASE_BOUND_MS;
  await until(
    () => (workload.leaseKeysLeft === 0 ? true : undefined),
    "the keys of expired leases are deleted",
    leaseLimitMs,
  ).catch((error: Error) => violate("lease: eventual expiry", error.message));
  const converged = await converge(cluster).catch((error: Error) => violate("equal hashes", error.message));
  const revision = converged?.revision ?? recorder.log.last;
  await workload.stopWatches(revision).catch((error: Error) => violate("watch: reliable", error.message));
  if (recorder.log.last > revision)
    violate("equal hashes", `a watch saw revision ${recorder.log.last}, but the members are at ${revision}`);

  if (converged !== undefined) {
    // Every member must report the same history after the compaction revision.
    const after = Math.max(1, converged.compactRevision);
    for (const member of cluster.members) {
      const history = await readHistory(cluster, member, after, revision).catch(
        (error: Error) => error.message,
      );
      const problem =
        typeof history === "string" ? history : findHistoryDifference(recorder.log.revisions, history, after);
      if (problem !== undefined) violate("equal histories", `${member.name}: ${problem}`);
    }
  }

  const store = checkStoreHistory({
    operations: recorder.operations,
    serializable: recorder.serializableReads,
    watches: recorder.watches,
    log: recorder.log.revisions,
  });
  violations.push(...store.violations);
  // An inconclusive result counts as a failure.
  if (store.kind === "unknown") violate("linearizability", "the checker gave up before it reached a result");
  if (store.replay !== undefined) violations.push(...checkWatches(recorder.watches, store.replay));
  violations.push(
    ...checkLeases(recorder.leases, { driftMax: DRIFT_MAX, quietFromMs, boundMs: LEASE_BOUND_MS }),
  );
  return {
    violations,
    operationsChecked: store.operationsChecked + recorder.serializableReads.length,
    watchEventsChecked: workload.watchEventCount,
    leasesChecked: recorder.leases.length,
    revision,
    convergedMs,
  };
}
