/** Turns raw results into rows that compare two servers. The tables, the summary and the chart share these rows. */

import type { Result } from "../harness/comparison.ts";
import type { Measurement } from "../harness/generator.ts";
import { isLongOperation, type Section, titleOf, workloads } from "../harness/plan.ts";
import { serverTitles } from "../harness/server-under-test.ts";
import { meanOf, type Ratio, ratioOf } from "../harness/statistics.ts";
import type { StoreCost, StoreResult } from "../harness/store.ts";
import { type Outcome, type Run, titleOfOutcome, titleOfStore } from "./results.ts";
import { formatNumber } from "./table.ts";

/** The titles of a server under test and of the baseline that it is compared with. */
export interface Pairing {
  /** Identifies the pairing in a table's engine column. */
  readonly label: string;
  readonly subject: string;
  readonly base: string;
}

const etcdPairings: readonly Pairing[] = [
  { label: "memory", subject: serverTitles.memory, base: serverTitles.etcd },
  { label: "RocksDB", subject: serverTitles.rocksdb, base: serverTitles.etcd },
];

export type MeasureName = "throughput" | "CPU" | "p50" | "p99" | "time" | "memory" | "peak memory";

const ofRequests = ["throughput", "p50", "p99", "CPU"] as const;

/** The measures of each section. A table shows the ratio of the first one. */
const measureNames: Readonly<Record<Section, readonly MeasureName[]>> = {
  production: [...ofRequests, "peak memory"],
  zones: ["p50", "p99"],
  footprint: ["memory", "peak memory"],
  cold: ["p50", "p99"],
  "etcd-tool": ofRequests,
  kubernetes: [...ofRequests, "memory"],
  small: [...ofRequests, "memory"],
  large: [...ofRequests, "memory"],
  during: ["p99", "p50", "time", "CPU", "memory"],
  bulk: ["time", "CPU", "memory"],
};

/** One quantity, measured on both servers of a pairing. Only for throughput is a higher value better. */
export interface Measure {
  readonly name: MeasureName;
  readonly unit: string;
  /** The subject's mean. */
  readonly own: number;
  /** The baseline's mean, or NaN if the baseline did not run. */
  readonly base: number;
  readonly ratio: Ratio;
}

export interface Row {
  readonly title: string;
  readonly section: Section | "store";
  readonly pairing: Pairing;
  readonly measures: readonly Measure[];
  /** The raw results. Rows of the `store` section have none. */
  readonly workload?: {
    readonly runs: readonly Measurement[];
    readonly baseRuns: readonly Measurement[];
  };
}

export const measureOf = (row: Row, name: MeasureName): Measure | undefined =>
  row.measures.find((measure) => measure.name === name);

/** Returns how many times better the subject is than the baseline. A value below 1 is a loss. */
export const advantageOf = ({ name, ratio }: Measure): number =>
  name === "throughput" ? ratio.value : 1 / ratio.value;

/** Returns both means, as in "120 / 310". */
export const pairText = ({ own, base }: Measure): string =>
  Number.isNaN(base) ? formatNumber(own) : `${formatNumber(own)} / ${formatNumber(base)}`;

/** Returns the rows that compare each engine with etcd, in the order of the plan. */
export function etcdRowsOf({ conditions, outcomes }: Run): Row[] {
  const position = (outcome: Outcome): number => conditions.planned.indexOf(titleOfOutcome(outcome));
  const sorted = outcomes.toSorted((a, b) => position(a) - position(b));
  return rowsOf(sorted, etcdPairings);
}

/** Returns a row for each outcome and each pairing whose subject took part in it. */
export function rowsOf(outcomes: readonly Outcome[], pairings: readonly Pairing[]): Row[] {
  return outcomes.flatMap((outcome) =>
    "point" in outcome
      ? pairings.flatMap((pairing) => workloadRows(outcome, pairing))
      : (["loads", "restarts"] as const).flatMap((step) =>
          pairings.flatMap((pairing) => storeRows(outcome, step, pairing)),
        ),
  );
}

function measurer<T>(runs: readonly T[], baseRuns: readonly T[]) {
  return (name: MeasureName, unit: string, pick: (run: T) => number): Measure => {
    const [own, base] = [runs.map(pick), baseRuns.map(pick)];
    return { name, unit, own: meanOf(own), base: meanOf(base), ratio: ratioOf(own, base) };
  };
}

function workloadRows({ point, runs: byServer }: Result, pairing: Pairing): Row[] {
  const [runs, baseRuns = []] = [byServer[pairing.subject], byServer[pairing.base]];
  if (runs === undefined) return [];
  const { section } = workloads[point.workload];
  const measure = measurer(runs, baseRuns);
  const isLong = isLongOperation(section);
  const all: Record<MeasureName, Measure> = {
    throughput: measure("throughput", "ops/s", (run) => run.perSecond),
    time: measure("time", "ms", (run) => 1_000 / run.perSecond),
    CPU: isLong ? measure("CPU", "ms", (run) => run.cpuUs / 1_000) : measure("CPU", "µs", (run) => run.cpuUs),
    p50: measure("p50", "ms", (run) => run.p50Us / 1_000),
    p99: measure("p99", "ms", (run) => run.p99Us / 1_000),
    memory: measure("memory", "MiB", (run) => run.residentBytes / 2 ** 20),
    "peak memory": measure("peak memory", "MiB", (run) => (run.residentBytesMax ?? Number.NaN) / 2 ** 20),
  };
  const measures = measureNames[section].map((name) => all[name]);
  return [{ title: titleOf(point), section, pairing, measures, workload: { runs, baseRuns } }];
}

function storeRows(result: StoreResult, step: "loads" | "restarts", pairing: Pairing): Row[] {
  const [runs, baseRuns = []] = [result[step][pairing.subject], result[step][pairing.base]];
  if (runs === undefined) return [];
  const measure = measurer<StoreCost>(runs, baseRuns);
  const measures = [
    measure("time", "s", ({ ms }) => ms / 1_000),
    measure("memory", "MiB", ({ residentBytes }) => residentBytes / 2 ** 20),
  ];
  const title = `${step === "loads" ? "load" : "restart"}, ${titleOfStore(result.keys)}`;
  return [{ title, section: "store", pairing, measures }];
}
