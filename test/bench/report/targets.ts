/**
 * The project's performance targets, as ratios to a baseline. A missed target is reported but never fails a
 * run.
 */

import type { Measurement } from "../harness/generator.ts";
import type { Point } from "../harness/plan.ts";
import { ratioOf, spreadText } from "../harness/statistics.ts";

/** Bounds on the ratio between the server under test and its baseline. */
export interface PerformanceTarget {
  readonly perSecondMin?: number;
  readonly cpuMax?: number;
  readonly p50Max?: number;
  readonly p99Max?: number;
}

const measures = [
  ["perSecondMin", "≥", "throughput", (run: Measurement) => run.perSecond],
  ["cpuMax", "≤", "CPU", (run: Measurement) => run.cpuUs],
  ["p50Max", "≤", "p50", (run: Measurement) => run.p50Us],
  ["p99Max", "≤", "p99", (run: Measurement) => run.p99Us],
] as const;

/** Returns the memory engine's target relative to etcd, or undefined if the point has none. */
export function etcdTargetOf({ workload, clients, members }: Point): PerformanceTarget | undefined {
  switch (workload) {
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
    case "watch":
      return { perSecondMin: clients >= 1_000 ? 1.1 : 1.8, cpuMax: 0.6 };
    default:
      return undefined;
  }
}

/** Returns the RocksDB engine's target relative to etcd, or undefined if the point has none. */
export function rocksDbTargetOf({ workload }: Point): PerformanceTarget | undefined {
  if (workload === "kubernetes") return { cpuMax: 1.5 };
  return workload === "put-50kb" || workload === "put-1mb" ? { cpuMax: 1 } : undefined;
}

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

/**
 * Returns "yes" if the median ratios meet the target, or "no" and the missed measures. Appends the ratios of
 * any latency targets, because the table has no column for them.
 */
export function verdict(
  target: PerformanceTarget,
  runs: readonly Measurement[],
  baseRuns: readonly Measurement[],
): string {
  const missed: string[] = [];
  const latencies: string[] = [];
  for (const [key, sign, name, pick] of measures) {
    const bound = target[key];
    if (bound === undefined) continue;
    const ratio = ratioOf(runs, baseRuns, pick);
    const isMet = sign === "≥" ? ratio.median >= bound : ratio.median <= bound;
    if (!isMet) missed.push(name);
    if (key === "p50Max" || key === "p99Max") latencies.push(`; ${name} ${spreadText(ratio)}`);
  }
  return `${missed.length === 0 ? "yes" : `no: ${missed.join(", ")}`}${latencies.join("")}`;
}
