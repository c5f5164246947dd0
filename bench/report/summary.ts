/** Generates the summary at the top of docs/reports/benchmarks.md. */

import { medianOf, sideOf } from "../harness/statistics.ts";
import { mainThreadUsOf, tableOf, valueColumn } from "./report.ts";
import { type Run, titleOfOutcome } from "./results.ts";
import { advantageOf, etcdRowsOf, type Measure, measureOf, pairText, type Row } from "./rows.ts";

/** A single client cannot keep a server busy, so the estimate of cores needs at least this many. */
const SATURATING_CLIENTS_MIN = 10;
const HEADLINE_WORKLOADS = [
  "production-range",
  "production-put",
  "kubernetes",
  "put",
  "range",
  "put-1mb",
  "mtls-put",
  "gateway-put",
];
const HEADLINE_CLIENTS_MAX = 100;

/** Returns the measures on which the row's median ratio is worse than 1, by any margin. */
export const lossesOf = (row: Row): Measure[] => row.measures.filter((measure) => advantageOf(measure) < 1);

/**
 * Estimates the number of cores at which etcd's throughput equals MetaStore's: etcd's CPU time per request
 * divided by MetaStore's main-thread time per request. Returns undefined unless the row saturates one member.
 */
export function levelCoresOf(row: Row): number | undefined {
  if (row.workload === undefined || measureOf(row, "throughput") === undefined) return undefined;
  const { point, runs, baseRuns } = row.workload;
  if (point.members > 1 || point.clients < SATURATING_CLIENTS_MIN) return undefined;
  const cores = medianOf(runs.map((run, i) => (baseRuns[i]?.cpuUs ?? Number.NaN) / mainThreadUsOf(run)));
  return Number.isFinite(cores) ? cores : undefined;
}

export function summaryLines(run: Run): string[] {
  const { date, commit, cores, machine, versions, repeat, seconds } = run.conditions;
  const rows = etcdRowsOf(run);
  const losing = rows.filter((row) => lossesOf(row).length > 0);
  const headlines = rows.filter(
    (row) =>
      HEADLINE_WORKLOADS.includes(row.workload?.point.workload ?? "") &&
      (row.workload?.point.clients ?? 0) <= HEADLINE_CLIENTS_MAX &&
      (row.section === "production" || levelCoresOf(row) !== undefined),
  );
  return [
    "## Summary",
    "",
    `Measured on ${date} at commit ${commit}, on ${cores} cores (${machine}) that also ran the load generator.`,
    `Versions: ${versions}. Repetitions: ${repeat} of ${seconds} s each, interleaved. Each pair of numbers is **MetaStore / etcd**.`,
    "",
    ...warningLines(run, rows),
    ...tableOf(headlines, [
      ...(["throughput", "CPU", "p99"] as const).map((name) => valueColumn(headlines, name)),
      ["etcd level at cores (estimate)", (row) => levelCoresOf(row)?.toFixed(1)],
    ]),
    ...coresLines(rows, cores),
    "### Where MetaStore loses",
    "",
    `MetaStore is worse than etcd on at least one measure in ${losing.length} of the ${rows.length} rows of this report. All of them are listed here.`,
    "A dagger (†) marks a loss that did not occur in every repetition.",
    "",
    ...losing.map(
      (row) => `- **${row.title}** (${row.pairing.label}): ${lossesOf(row).map(lossText).join(", ")}`,
    ),
    "",
  ];
}

function lossText(measure: Measure): string {
  const name = measure.name === "throughput" ? "" : `${measure.name} `;
  return `${name}${pairText(measure)} ${measure.unit}${sideOf(measure.ratio) === "same" ? " †" : ""}`;
}

function coresLines(rows: readonly Row[], cores: number): string[] {
  const ranges = [...new Set(rows.map(({ pairing }) => pairing.label))].flatMap((label) => {
    const all = rows.flatMap((row) => (row.pairing.label === label ? (levelCoresOf(row) ?? []) : []));
    if (all.length === 0) return [];
    const [min, median, max] = [Math.min(...all), medianOf(all), Math.max(...all)].map((n) => n.toFixed(1));
    return [`${median} cores with the ${label} engine (${min} to ${max}, depending on the workload)`];
  });
  if (ranges.length === 0) return [];
  return [
    "MetaStore does most of its work on one thread, whereas etcd can use every core. In the median workload, **etcd would draw level at an",
    `estimated** ${ranges.join(" and ")}.`,
    "The estimate divides etcd's CPU time per request by MetaStore's main-thread time per request. It assumes that etcd scales perfectly",
    `and that only the main thread limits MetaStore. Nothing was measured on more than ${cores} cores.`,
    "",
  ];
}

/** Reports the planned rows that have no result, and the rows in which requests failed. */
function warningLines({ conditions, outcomes }: Run, rows: readonly Row[]): string[] {
  const missing = conditions.planned.filter((title) => !outcomes.map(titleOfOutcome).includes(title));
  const failing = rows.flatMap(({ title, workload, pairing }) => [
    ...(workload?.runs.some(({ errors }) => errors > 0) ? [`${title} (${pairing.subject})`] : []),
    ...(workload?.baseRuns.some(({ errors }) => errors > 0) ? [`${title} (${pairing.base})`] : []),
  ]);
  return [
    ...(missing.length === 0 ? [] : [`**The run is incomplete.** Missing: ${missing.join("; ")}.`, ""]),
    ...(failing.length === 0
      ? []
      : [`**Some requests failed** in: ${[...new Set(failing)].join("; ")}.`, ""]),
  ];
}
