/** Formats rows as Markdown tables. Each function returns no lines if no row applies. */

import type { Result } from "../harness/comparison.ts";
import type { Measurement } from "../harness/generator.ts";
import { titleOf } from "../harness/plan.ts";
import type { RuntimeStats } from "../harness/probe-client.ts";
import { meanOf, ratioText, sideOf } from "../harness/statistics.ts";
import { type Measure, type MeasureName, measureOf, pairText, type Row } from "./rows.ts";
import { formatNumber, markdownTable } from "./table.ts";

/** A column's heading, and a function that returns a row's cell or undefined if the row has none. */
type Column = readonly [head: string, cell: (row: Row) => string | undefined];

/** Returns a table that starts with the workload and the engine. Omits rows and columns without any cell. */
function tableOf(rows: readonly Row[], columns: readonly Column[]): string[] {
  const shown = columns.filter(([, cell]) => rows.some((row) => cell(row) !== undefined));
  const lines = rows
    .filter((row) => shown.some(([, cell]) => cell(row) !== undefined))
    .map((row) => [row.title, row.pairing.label, ...shown.map(([, cell]) => cell(row) ?? "-")]);
  if (lines.length === 0) return [];
  return [...markdownTable(["workload", "engine", ...shown.map(([head]) => head)], lines), ""];
}

function measureColumn(head: string, name: MeasureName, text: (measure: Measure) => string): Column {
  return [
    head,
    (row) => {
      const measure = measureOf(row, name);
      return measure === undefined ? undefined : text(measure);
    },
  ];
}

/** Returns the column with both servers' means of a measure. */
function valueColumn(rows: readonly Row[], name: MeasureName): Column {
  const unit = rows.map((row) => measureOf(row, name)).find((each) => each !== undefined)?.unit;
  return measureColumn(name === "throughput" ? "ops/s" : `${name} ${unit}`, name, pairText);
}

const ratioColumn = (name: MeasureName): Column =>
  measureColumn("ratio", name, ({ ratio }) => (Number.isNaN(ratio.value) ? "-" : ratioText(ratio)));

/** Returns a column with the mean of a value that only some of the subject's runs have. */
function ownColumn(
  head: string,
  section: Row["section"],
  pick: (run: Measurement) => number | undefined,
): Column {
  return [
    head,
    (row) => {
      const values = row.workload?.runs.flatMap((run) => pick(run) ?? []);
      return row.section === section && values?.length ? formatNumber(meanOf(values)) : undefined;
    },
  ];
}

/** Returns the results of the rows. Each section gets its own table, because their measures differ. */
export function workloadTable(rows: readonly Row[]): string[] {
  return [...new Set(rows.map(({ section }) => section))].flatMap((section) => {
    const part = rows.filter((row) => row.section === section);
    return tableOf(part, [
      ...part[0]!.measures.flatMap(({ name }, index) =>
        index === 0 ? [valueColumn(part, name), ratioColumn(name)] : [valueColumn(part, name)],
      ),
      ownColumn("archiver CPU µs", "production", (run) => run.archiverCpuUs),
      ownColumn("achieved delay µs", "zones", (run) => run.peerDelayUs),
    ]);
  });
}

/** Returns the ratio of each measure in a comparison of two revisions, and whether it changed in all repetitions. */
export function revisionTable(rows: readonly Row[]): string[] {
  const labels = { above: "higher", below: "lower", same: "within noise" } as const;
  const names: MeasureName[] = ["throughput", "CPU", "p99"];
  return tableOf(
    rows,
    names.map((name) =>
      measureColumn(name, name, ({ ratio }) => `${ratioText(ratio)}: ${labels[sideOf(ratio)]}`),
    ),
  );
}

/** Returns the subject's runtime statistics and the load generator's CPU time. */
export function runtimeTable(rows: readonly Row[]): string[] {
  const column = (
    head: string,
    aggregate: (values: number[]) => number,
    pick: (stats: RuntimeStats, run: Measurement) => number,
  ): Column => [
    head,
    ({ workload }) => {
      const values = workload?.runs.flatMap((run) => (run.runtimeStats ? [pick(run.runtimeStats, run)] : []));
      return values?.length ? formatNumber(aggregate(values)) : undefined;
    },
  ];
  const max = (values: number[]): number => Math.max(...values);
  return tableOf(rows, [
    column("main thread µs", meanOf, (stats, run) => (stats.mainThreadMs * 1_000) / run.count),
    column("max lag ms", max, (stats) => stats.lagMaxMs),
    column("GC %", meanOf, (stats, run) => stats.gcMs / (10 * run.seconds)),
    column("max GC ms", max, (stats) => stats.gcMaxMs),
    column("generator µs", meanOf, (_, run) => run.generatorCpuUs),
  ]);
}

/** Returns a line with each server's mean throughput and CPU time per request. */
export function progressLine({ point, runs }: Result): string {
  const parts = Object.entries(runs).map(([title, own]) => {
    const mean = (pick: (run: Measurement) => number): string => formatNumber(meanOf(own.map(pick)));
    return `${title} ${mean((run) => run.perSecond)}/s, ${mean((run) => run.cpuUs)} µs`;
  });
  return `[${Math.round(process.uptime())} s] ${titleOf(point)}: ${parts.join("; ")}`;
}
