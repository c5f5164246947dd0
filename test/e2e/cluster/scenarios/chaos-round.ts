/**
 * One round of the chaos test: a new cluster runs a workload while `Nemesis` injects faults, and the history
 * is then checked.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { until } from "../../../support/harness/polling.ts";
import { type Verdict, verifyRun } from "../checks/verdict.ts";
import { Cluster } from "../harness/index.ts";
import { Nemesis } from "../nemesis/nemesis.ts";
import type { OutcomeCounts } from "../workload/recorder.ts";
import { Workload } from "../workload/workload.ts";
import {
  clusterOptions,
  describeViolations,
  type ScenarioOptions,
  withCluster,
  withWorkload,
} from "./scenario.ts";

export interface ChaosOptions extends ScenarioOptions {
  /** Duration of the fault injection, in seconds. */
  readonly seconds: number;
  readonly clients?: number;
  /** Number of members. By default, the seed chooses 3 or 5. */
  readonly size?: number;
  readonly only?: readonly string[];
  /** Minimum rate of acknowledged operations. A slower round fails because it proves too little. */
  readonly acknowledgedPerSecondMin?: number;
  /** Injects a bug (stale linearizable reads) that the checks must detect. */
  readonly areReadsStale?: boolean;
}

export interface ChaosReport {
  readonly seed: number;
  readonly configuration: string;
  readonly violations: readonly string[];
  readonly faults: ReadonlyMap<string, number>;
  readonly faultsSkipped: number;
  readonly counts: ReadonlyMap<string, OutcomeCounts>;
  readonly errors: ReadonlyMap<string, number>;
  readonly acknowledged: number;
  readonly acknowledgedPerSecond: number;
  readonly verdict: Verdict;
  /** Time from the end of the faults to the first acknowledged write, in milliseconds. */
  readonly firstWriteMs: number;
}

/**
 * Default for `acknowledgedPerSecondMin`. The rate of a round is limited mainly by faults that leave no
 * quorum.
 */
const ACKNOWLEDGED_PER_SECOND_MIN = 20;
const SETTLE_MS = 500;
/** Maximum time from the end of the faults until a write must succeed. */
const FIRST_WRITE_LIMIT_MS = 10_000;

/** Runs one round. The seed determines the cluster's configuration, the workload and the faults. */
export async function chaosRound(options: ChaosOptions): Promise<ChaosReport> {
  const prng = createPrng(options.seed);
  const size = options.size ?? (prng.below(3) === 0 ? 5 : 3);
  const snapshotCount = [50, 500, 5_000, 100_000][prng.below(4)]!;
  const seeds = { workload: prng.below(2 ** 31), nemesis: prng.below(2 ** 31) };
  const clients = options.clients ?? 8 + prng.below(5);
  const configuration = `${size} members, ${clients} clients, a snapshot every ${snapshotCount} entries`;
  options.log(`seed ${options.seed}: ${configuration}`);
  return withCluster(await Cluster.start(clusterOptions(options, size, { snapshotCount })), (cluster) =>
    withWorkload(
      Workload.start(cluster, {
        clients,
        seed: seeds.workload,
        leaseClients: 2,
        watchers: 4,
        areReadsStale: options.areReadsStale ?? false,
      }),
      async (workload) => ({
        ...(await underFaults(cluster, workload, seeds.nemesis, options)),
        configuration: configuration,
      }),
    ),
  );
}

async function underFaults(
  cluster: Cluster,
  workload: Workload,
  seed: number,
  options: ChaosOptions,
): Promise<Omit<ChaosReport, "configuration">> {
  const { recorder } = workload;
  const began = performance.now();
  const nemesis = new Nemesis({
    cluster,
    seed,
    log: (text) => options.log(`  ${((performance.now() - began) / 1_000).toFixed(1)} s: ${text}`),
    loggedRevision: () => workload.loggedRevision,
    compact: (member, revision) => workload.compact(member, revision),
    ...(options.only === undefined ? {} : { only: options.only }),
  });
  await sleep(SETTLE_MS);
  await nemesis.run(options.seconds * 1_000);
  const healedMs = performance.now();
  await cluster.heal();
  const quietFromMs = performance.now();
  const violations: string[] = [];
  const firstWriteMs = await until(
    () => {
      const first = recorder.firstWriteAfter(healedMs);
      return first === undefined ? undefined : first - healedMs;
    },
    "a write is acknowledged",
    FIRST_WRITE_LIMIT_MS,
  ).catch((error: Error) => {
    violations.push(`liveness: ${error.message}`);
    return Number.NaN;
  });
  const { acknowledged } = recorder;
  const acknowledgedPerSecond = (acknowledged * 1_000) / (performance.now() - began);
  const minimum = options.acknowledgedPerSecondMin ?? ACKNOWLEDGED_PER_SECOND_MIN;
  if (acknowledgedPerSecond < minimum) {
    violations.push(
      `too few operations: ${acknowledgedPerSecond.toFixed(0)} acknowledged/s, expected at least ${minimum}`,
    );
  }
  const verdict = await verifyRun(cluster, workload, { healedMs, quietFromMs });
  violations.push(...describeViolations(verdict, recorder));
  if (violations.length > 0) writeHistory(options.folder, workload);
  return {
    seed: options.seed,
    violations,
    verdict,
    firstWriteMs,
    acknowledged,
    acknowledgedPerSecond,
    faults: nemesis.counts,
    faultsSkipped: nemesis.skippedCount,
    counts: recorder.counts,
    errors: recorder.errors,
  };
}

/** Writes the input of the checkers to `history.json` for debugging. */
function writeHistory(folder: string, { recorder }: Workload): void {
  const { operations, serializableReads, watches, leases, log } = recorder;
  const text = JSON.stringify(
    { operations, serializableReads, watches, leases, log: log.revisions },
    (_, value: unknown) => (value === Number.POSITIVE_INFINITY ? "Infinity" : value),
    1,
  );
  writeFileSync(join(folder, "history.json"), text);
}
