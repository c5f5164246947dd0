/** Generates the parts of docs/reports/benchmarks.md that cover the whole run: its conditions and MetaStore's losses. */

import { serverTitles } from "../harness/server-under-test.ts";
import { sideOf } from "../harness/statistics.ts";
import { type Run, titleOfOutcome } from "./results.ts";
import { advantageOf, etcdRowsOf, type Measure, type Row } from "./rows.ts";
import { formatNumber } from "./table.ts";

/** Returns the measures on which the row's mean is worse than the baseline's, by any margin. */
const lossesOf = (row: Row): Measure[] => row.measures.filter((measure) => advantageOf(measure) < 1);

const isMemory = ({ unit }: Measure): boolean => unit === "MiB";

/** Returns the advantage of the row's worst measure other than memory, in which nearly every row loses. */
const worstAdvantageOf = ({ measures }: Row): number =>
  Math.min(...measures.filter((measure) => !isMemory(measure)).map(advantageOf));

const nameOf = ({ title, pairing }: Row): string =>
  pairing.subject === serverTitles.rocksdb ? `${title} (RocksDB)` : title;

/** Returns the circumstances of the run, and warnings about missing rows and failed requests. */
export function conditionLines(run: Run): string[] {
  const { date, commit, cores, machine, versions, memoryLimitMib } = run.conditions;
  return [
    `Measured on ${date} at commit ${commit}, with ${versions}.`,
    `All servers and the load generator shared one host with ${cores} cores (${machine}).`,
    `Each member of the production cluster had the Helm chart's memory limit of ${formatNumber(memoryLimitMib)} MiB. Each pair of numbers is **MetaStore / etcd**.`,
    "",
    "Sharing cores favours the server that uses less CPU per request. MetaStore does most of its work on one thread, whereas etcd can use",
    "every core. These results therefore do not predict those of larger hosts, or of members on separate hosts.",
    "",
    ...warningLines(run),
  ];
}

/** Lists every row in which MetaStore is worse than etcd on any measure. The figures stand only in the tables. */
export function lossLines(run: Run): string[] {
  const rows = etcdRowsOf(run);
  const losing = rows.filter((row) => lossesOf(row).length > 0);
  const memoryOnly = losing.filter((row) => lossesOf(row).every(isMemory));
  const others = losing
    .filter((row) => !memoryOnly.includes(row))
    .toSorted((left, right) => worstAdvantageOf(left) - worstAdvantageOf(right));
  return [
    "## Where MetaStore loses",
    "",
    `MetaStore is worse than etcd on at least one measure in ${losing.length} of the ${rows.length} rows of the workloads, and in ${others.length} of them on a measure other than memory.`,
    "All of them are listed here, from the largest loss to the smallest, and the tables have their figures. A dagger (†) marks a loss that did not",
    "occur in every repetition.",
    "",
    ...others.map((row) => `- **${nameOf(row)}**: ${lossesOf(row).map(lossText).join(", ")}`),
    ...(memoryOnly.length === 0 ? [] : [`- **Only in memory use**: ${memoryOnly.map(nameOf).join("; ")}`]),
    "",
  ];
}

function lossText({ name, ratio }: Measure): string {
  return `${name}${sideOf(ratio) === "same" ? "†" : ""}`;
}

/** Reports the planned rows that have no result, and the rows in which requests failed. */
function warningLines(run: Run): string[] {
  const missing = run.conditions.planned.filter((title) => !run.outcomes.map(titleOfOutcome).includes(title));
  const failing = etcdRowsOf(run).flatMap(({ title, workload, pairing }) => [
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
