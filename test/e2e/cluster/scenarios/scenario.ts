/** Types and helpers that all scenarios share. */

import type { Storage } from "../../../support/harness/storages.ts";
import type { Verdict } from "../checks/verdict.ts";
import type { Cluster, ClusterKind, ClusterOptions } from "../harness/index.ts";
import type { Recorder } from "../workload/recorder.ts";
import type { Workload } from "../workload/workload.ts";

/** Options that every scenario accepts. */
export interface ScenarioOptions {
  readonly kind: ClusterKind;
  /** Directory for data and logs. The caller creates and removes it. */
  readonly folder: string;
  readonly seed: number;
  readonly program?: string;
  readonly nodeFlags?: readonly string[];
  readonly storage?: Storage;
  /** Prints a progress message. */
  readonly log: (text: string) => void;
}

export interface ScenarioResult {
  /** Descriptions of the violated guarantees. Empty if the scenario passed. */
  readonly violations: readonly string[];
  /** Statistics for the report, in display order. */
  readonly stats: Readonly<Record<string, number | string>>;
}

export function clusterOptions(
  options: ScenarioOptions,
  size: number,
  more: Partial<ClusterOptions> = {},
): ClusterOptions {
  const { kind, folder, seed, program, nodeFlags, storage } = options;
  return {
    kind,
    folder,
    seed,
    size,
    ...(program === undefined ? {} : { program }),
    ...(nodeFlags === undefined ? {} : { nodeFlags }),
    ...(storage === undefined ? {} : { storage }),
    ...more,
  };
}

/** Calls `run`, then closes the cluster even if `run` throws. */
export async function withCluster<T>(cluster: Cluster, run: (cluster: Cluster) => Promise<T>): Promise<T> {
  try {
    return await run(cluster);
  } finally {
    await cluster.close();
  }
}

/** Calls `run`, then aborts the workload even if `run` throws. */
export async function withWorkload<T>(
  workload: Workload,
  run: (workload: Workload) => Promise<T>,
): Promise<T> {
  try {
    return await run(workload);
  } finally {
    await workload.abort();
  }
}

/**
 * Returns one line for each violation, plus one line that lists the non-retryable errors that clients saw, if
 * any.
 */
export function describeViolations(verdict: Verdict, recorder: Recorder): string[] {
  const texts = verdict.violations.map(({ guarantee, detail }) => `${guarantee}: ${detail}`);
  const errors = [...new Set(recorder.nonRetryableErrors)];
  return errors.length === 0 ? texts : [...texts, `non-retryable errors: ${errors.join("; ")}`];
}

/** Returns the quantile `part` (0 to 1) of `values` by the nearest-rank method. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = [...values].sort((left, right) => left - right);
  return sorted[Math.min(sorted.length - 1, Math.ceil(part * sorted.length) - 1)] ?? Number.NaN;
}
