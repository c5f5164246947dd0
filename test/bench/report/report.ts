/** Formats the results of a comparison as a Markdown table. */

import type { Result } from "../harness/comparison.ts";
import type { Measurement } from "../harness/generator.ts";
import { type Point, titleOf } from "../harness/plan.ts";
import type { RuntimeStats } from "../harness/probe-client.ts";
import type { ServerUnderTest } from "../harness/server-under-test.ts";
import { medianOf, ratioOf, type Spread, sideOf, spreadText } from "../harness/statistics.ts";
import { formatNumber, markdownTable, milliseconds } from "./table.ts";
import { type PerformanceTarget, targetText, verdict } from "./targets.ts";

/** A server under test and the baseline that it is compared with. */
export interface Pairing {
  readonly subject: ServerUnderTest;
  readonly base: ServerUnderTest | undefined;
  /**
   * Returns the target ratios for a point. With "no target" (two revisions), the table shows which side is
   * faster instead.
   */
  readonly targetOf: ((point: Point) => PerformanceTarget | undefined) | "no target";
}

const NONE = "-";

/** Returns the heading and the table for one pairing. */
export function pairingLines(pairing: Pairing, results: readonly Result[]): string[] {
  const { subject, base } = pairing;
  const columns = [...columnsOf(pairing)];
  return [
    `### ${base === undefined ? subject.title : `${subject.title} compared with ${base.title}`}`,
    "",
    ...markdownTable(
      columns.map(([head]) => head),
      results.map((result) => columns.map(([, cell]) => cell(result))),
    ),
    "",
  ];
}

type Column = readonly [head: string, cell: (result: Result) => string];

function* columnsOf({ subject, base, targetOf }: Pairing): Generator<Column> {
  const runsOf = (result: Result, serverUnderTest = subject): readonly Measurement[] =>
    result.runs.get(serverUnderTest) ?? [];
  yield ["workload", ({ point }) => titleOf(point)];
  yield ["clients", ({ point }) => point.clients.toLocaleString("en-US")];
  for (const serverUnderTest of base === undefined ? [subject] : [subject, base]) {
    const median = (result: Result, pick: (run: Measurement) => number): number =>
      medianOf(runsOf(result, serverUnderTest).map(pick));
    yield [
      `${serverUnderTest.title} ops/s`,
      (result) => formatNumber(median(result, (run) => run.perSecond)),
    ];
    yield ["p50 ms", (result) => milliseconds(median(result, (run) => run.p50Us))];
    yield ["p99 ms", (result) => milliseconds(median(result, (run) => run.p99Us))];
    yield ["CPU µs", (result) => formatNumber(median(result, (run) => run.cpuUs))];
  }
  if (base !== undefined) {
    const ratio = (result: Result, pick: (run: Measurement) => number): Spread =>
      ratioOf(runsOf(result), runsOf(result, base), pick);
    const perSecond = (run: Measurement): number => run.perSecond;
    const cpuUs = (run: Measurement): number => run.cpuUs;
    yield ["throughput ratio", (result) => spreadText(ratio(result, perSecond))];
    yield ["CPU ratio", (result) => spreadText(ratio(result, cpuUs))];
    if (targetOf === "no target") {
      yield ["throughput", (result) => throughputLabels[sideOf(ratio(result, perSecond))]];
      yield ["CPU", (result) => cpuLabels[sideOf(ratio(result, cpuUs))]];
    } else {
      const targetCell = (result: Result, text: (target: PerformanceTarget) => string): string => {
        const target = targetOf(result.point);
        return target === undefined ? NONE : text(target);
      };
      yield ["target ratio", (result) => targetCell(result, targetText)];
      yield [
        "target met",
        (result) => targetCell(result, (target) => verdict(target, runsOf(result), runsOf(result, base))),
      ];
    }
  }
  const runtimeCell = (
    result: Result,
    pick: (inside: RuntimeStats) => number,
    aggregate: (values: readonly number[]) => number,
  ): string => {
    const values = runsOf(result).flatMap(({ runtimeStats }) =>
      runtimeStats === undefined ? [] : [pick(runtimeStats)],
    );
    return values.length === 0 ? NONE : aggregate(values).toFixed(1);
  };
  const max = (values: readonly number[]): number => Math.max(...values);
  yield ["loop lag p99.9 ms", (result) => runtimeCell(result, (inside) => inside.lagP999Ms, medianOf)];
  yield ["loop lag max ms", (result) => runtimeCell(result, (inside) => inside.lagMaxMs, max)];
  yield ["GC time %", (result) => gcPercent(runsOf(result))];
  yield ["GC pause max ms", (result) => runtimeCell(result, (inside) => inside.gcMaxMs, max)];
  yield [
    "entries per fsync",
    (result) => {
      const entries = result.entriesPerSync.get(subject);
      return entries === undefined ? NONE : formatNumber(entries);
    },
  ];
  yield [
    "generator CPU µs",
    (result) => formatNumber(medianOf(runsOf(result).map((run) => run.generatorCpuUs))),
  ];
}

const throughputLabels = { above: "faster", below: "slower", same: "within noise" } as const;
const cpuLabels = { above: "higher", below: "lower", same: "within noise" } as const;

function gcPercent(runs: readonly Measurement[]): string {
  const shares = runs.flatMap(({ runtimeStats, seconds }) =>
    runtimeStats === undefined ? [] : [runtimeStats.gcMs / (10 * seconds)],
  );
  return shares.length === 0 ? NONE : medianOf(shares).toFixed(1);
}
