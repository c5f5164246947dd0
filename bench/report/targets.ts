/**
 * The project's performance targets and limits, as ratios to a baseline. A target is a goal, and a limit is
 * the worst acceptable ratio. A miss of either is reported but never fails a run.
 */

import type { Measurement } from "../harness/generator.ts";
import type { Point, WorkloadName } from "../harness/plan.ts";
import { ratioOf, spreadText } from "../harness/statistics.ts";

/** Bounds on the ratio between the server under test and its baseline. */
export interface PerformanceTarget {
  readonly perSecondMin?: number;
  readonly cpuMax?: number;
  readonly p50Max?: number;
  readonly p99Max?: number;
  readonly peakMemoryMax?: number;
}

const measures = [
  ["perSecondMin", "≥", "throughput", (run: Measurement) => run.perSecond],
  ["cpuMax", "≤", "CPU", (run: Measurement) => run.cpuUs],
  ["p50Max", "≤", "p50", (run: Measurement) => run.p50Us],
  ["p99Max", "≤", "p99", (run: Measurement) => run.p99Us],
  ["peakMemoryMax", "≤", "peak memory", (run: Measurement) => run.residentBytesMax ?? Number.NaN],
] as const;

/** Returns the memory engine's target relative to etcd, or undefined if the point has none. */
export function etcdTargetOf({ workload, clients, members }: Point): PerformanceTarget | undefined {
  switch (workload) {
    case "production-range":
    case "production-put":
      if (clients >= 1_000) return { p99Max: 2, peakMemoryMax: 2 };
      return clients >= 100 ? { perSecondMin: 2, peakMemoryMax: 2 } : { perSecondMin: 1 };
    case "put":
      if (clients >= 100) return { perSecondMin: 2, cpuMax: 0.45 };
      return members === 1 ? { perSecondMin: 1.2, cpuMax: 0.7, p50Max: 1 } : undefined;
    case "put-paced":
      return { p99Max: 1 };
    case "txn":
      return clients >= 100 ? { perSecondMin: 2, cpuMax: 0.45 } : undefined;
    case "range":
    case "range-serializable":
      return clients >= 100 ? { perSecondMin: 3, cpuMax: 0.25 } : undefined;
    case "list":
      return { perSecondMin: 2, cpuMax: 0.6 };
    case "lease":
    case "keep-alive":
      return clients >= 100 ? { perSecondMin: 2, cpuMax: 0.5 } : undefined;
    case "gateway-put":
    case "gateway-range":
      return { cpuMax: 0.7 };
    case "kubernetes":
    case "put-50kb":
    case "put-1mb":
      return { cpuMax: 1 };
    case "during-list":
      return { p99Max: 1 };
    case "watch":
      return { perSecondMin: clients >= 1_000 ? 1.1 : 1.8, cpuMax: 0.6 };
    default:
      return undefined;
  }
}

/** Returns the RocksDB engine's target relative to etcd, or undefined if the point has none. */
export function rocksDbTargetOf({ workload }: Point): PerformanceTarget | undefined {
  switch (workload) {
    case "kubernetes":
      return { cpuMax: 1.5 };
    case "put-50kb":
    case "put-1mb":
    case "during-list":
    case "during-backup":
    case "delete-prefix":
      return { cpuMax: 1 };
    case "filtered-scan":
      return { cpuMax: 0.3 };
    default:
      return undefined;
  }
}

/** Returns the memory engine's limit relative to etcd, or undefined if the point has none. */
export function memoryLimitOf({ workload }: Point): PerformanceTarget | undefined {
  return workload === "during-list" ? { p99Max: 1.5 } : undefined;
}

const rocksDbLimits: Partial<Record<WorkloadName, PerformanceTarget>> = {
  "put-50kb": { cpuMax: 1.5 },
  "during-list": { cpuMax: 2.5 },
  "during-backup": { cpuMax: 3 },
  "filtered-scan": { cpuMax: 1 },
  "delete-prefix": { cpuMax: 2 },
};

/** Returns the RocksDB engine's limit relative to etcd, or undefined if the point has none. */
export const rocksDbLimitOf = ({ workload }: Point): PerformanceTarget | undefined => rocksDbLimits[workload];

/** Returns the RocksDB engine's target relative to the memory engine, which applies to small puts and gets. */
export function engineTargetOf({ workload }: Point): PerformanceTarget | undefined {
  return workload === "put" || workload === "range" ? { perSecondMin: 0.8 } : undefined;
}

/** A large store should keep at least 75 % of the throughput of a small one. */
export const growthTarget: PerformanceTarget = { perSecondMin: 0.75 };
/** Target of the whole server relative to a bare grpc-js transport. */
export const transportTarget: PerformanceTarget = { perSecondMin: 0.7 };

export function targetText(target: PerformanceTarget): string {
  return measures
    .filter(([key]) => target[key] !== undefined)
    .map(([key, sign, name]) => `${name} ${sign} ${target[key]}`)
    .join(", ");
}

type Runs = readonly Measurement[];

/** Returns the ratios of the measures that a target bounds, as in "CPU 1.20 (1.10..1.31)". */
export function ratiosText(target: PerformanceTarget, runs: Runs, baseRuns: Runs): string {
  return measures
    .filter(([key]) => target[key] !== undefined)
    .map(([, , name, pick]) => `${name} ${spreadText(ratioOf(runs, baseRuns, pick))}`)
    .join("; ");
}

/** Returns the names of the measures whose median ratio misses the target. */
export function missesOf(target: PerformanceTarget, runs: Runs, baseRuns: Runs): string[] {
  return measures.flatMap(([key, sign, name, pick]) => {
    const bound = target[key];
    if (bound === undefined) return [];
    const { median } = ratioOf(runs, baseRuns, pick);
    return (sign === "≥" ? median >= bound : median <= bound) ? [] : [name];
  });
}

/**
 * Returns "yes" if the median ratios meet the target, or "no" and the missed measures. Appends the ratios of
 * any latency and memory targets, because the table has no column for them.
 */
export function verdict(target: PerformanceTarget, runs: Runs, baseRuns: Runs): string {
  const { perSecondMin: _perSecondMin, cpuMax: _cpuMax, ...latencyTarget } = target;
  const missed = missesOf(target, runs, baseRuns);
  const latencies = ratiosText(latencyTarget, runs, baseRuns);
  return `${missed.length === 0 ? "yes" : `no: ${missed.join(", ")}`}${latencies && `; ${latencies}`}`;
}
