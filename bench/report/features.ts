/** Generates the last section of docs/reports/benchmarks.md, the table of features, which has a run of its own. */

import type { Feature } from "../features/rows.ts";
import type { Host } from "./results.ts";
import { formatNumber, markdownTable } from "./table.ts";

/** The times of a row on the memory engine and on RocksDB, and those to divide them by. A row that failed has none. */
export interface Timing {
  readonly name: string;
  readonly keys: number;
  readonly ms?: readonly [number, number];
  readonly baseMs?: readonly [number | undefined, number | undefined];
}

const HEADING = "## Every feature through each interface";
/** The end of the report's list of losses. The losses of the features come directly before it. */
const AFTER_LOSSES = "## Method";
const LOSSES_HEADING = "### In the table of features";

export function featureTable(
  features: readonly Feature[],
  sizes: readonly number[],
  timings: readonly Timing[],
): string[] {
  const cellsOf = (timing: Timing | undefined): string[] => {
    if (timing?.ms === undefined) return [timing === undefined ? "-" : "failed", "-"];
    const [base, rocksdbBase] = timing.baseMs ?? [];
    const own = timing.ms.map(formatNumber).join(" / ");
    if (base === undefined || rocksdbBase === undefined) return [own, "-"];
    const ratios = [timing.ms[0] / base, timing.ms[1] / rocksdbBase].map((ratio) => ratio.toFixed(2));
    return [`${own} / ${formatNumber(base)}`, ratios.join(" / ")];
  };
  return markdownTable(
    [
      "feature",
      "peer",
      ...sizes.flatMap((keys) => [`${keys.toLocaleString("en-US")} keys, ms`, "ratio"]),
      "target",
    ],
    features.map(({ name, measure, peer, beside, target }) => [
      measure === undefined ? name : `${name} (${measure})`,
      peer?.[0] ?? beside ?? "-",
      ...sizes.flatMap((keys) => cellsOf(timings.find((each) => each.name === name && each.keys === keys))),
      String(target ?? "-"),
    ]),
  );
}

export const featureSection = (host: Host, table: readonly string[]): string => `${HEADING}

\`npm run bench -- features --write\` measured this table on ${host.date} at commit ${host.commit}, with ${host.versions}, on
${host.cores} cores (${host.machine}). [rows.ts](../../bench/features/rows.ts) has each command.

- Times are **memory engine / RocksDB / peer**, and ratios divide the first two by the third, so lower is better. A target is the highest
  acceptable ratio in the last column that has one. A peer that is another row is compared on the same engine.
- Each engine and etcd has one new member without TLS, whose keys have 256-byte values. MetaStore runs as an installed package. Output goes
  to a pipe. A row in the plural, such as "gets", makes 100 calls with 100 keys and 1,000 calls with 100,000 keys, on one connection.
- The members take up to 4 turns, or 10 in a row with a target, and each result is checked. A time is the median without the first turn.
  Slow rows have fewer turns, and the slowest have only one. Later rows also see the keys and the history that earlier rows have written.

${table.join("\n")}
`;

/** Returns the table of features in a report, with its text, or an empty string if the report has none. */
export const featureSectionOf = (report: string): string =>
  report.includes(HEADING) ? report.slice(report.indexOf(HEADING)) : "";

/** Returns the report with this section in place of its table of features, and with that table's losses in its list of losses. */
export function withFeatureSection(report: string, section: string): string {
  const earlierLosses = new RegExp(`(?:${LOSSES_HEADING}\\n.*?)?(?=${AFTER_LOSSES}\\n)`, "s");
  const losses = lossLines(section)
    .map((line) => `${line}\n`)
    .join("");
  const rest = report.split(HEADING)[0]!.replace(earlierLosses, () => losses);
  return `${`${rest.trimEnd()}\n\n${section}`.trimEnd()}\n`;
}

/**
 * Lists every feature that is slower than its peer on etcd, or that failed. The table is the only record of its run, so this reads
 * the cells that `featureTable` has written.
 */
function lossLines(section: string): string[] {
  const [head, , ...rows] = (section.match(/^\|.*/gm) ?? []).map((line) =>
    line
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
  if (head === undefined) return [];
  const names = rows.map(([name]) => name);
  const compared = rows.filter(([, peer]) => peer !== "-" && !names.includes(peer));
  const ratioColumns = head.flatMap((title, column) => (title === "ratio" ? [column] : []));
  const losing = new Set<string>();
  const lines = ratioColumns.flatMap((column) => {
    const losses = compared
      .map((cells) => ({ name: cells[0]!, ratio: worstRatioOf(cells, column) }))
      .filter(({ ratio }) => ratio > 1)
      .toSorted((left, right) => right.ratio - left.ratio);
    for (const { name } of losses) losing.add(name);
    const texts = losses.map(({ name, ratio }) => (Number.isFinite(ratio) ? name : `${name} (failed)`));
    const size = head[column - 1]!.replace(", ms", "");
    return texts.length === 0 ? [] : [`- **With ${size}**: ${texts.join("; ")}`];
  });
  return [
    LOSSES_HEADING,
    "",
    `MetaStore is slower in ${losing.size} of the ${compared.length} [features](#every-feature-through-each-interface) that have a peer on etcd.`,
    "A feature counts if it is slower on either engine. The largest loss comes first.",
    "",
    ...lines,
    "",
  ];
}

/** Returns the higher ratio of the two engines. It is infinite for a run that failed, and NaN for one without a ratio. */
function worstRatioOf(cells: readonly string[], ratioColumn: number): number {
  if (cells[ratioColumn - 1] === "failed") return Number.POSITIVE_INFINITY;
  return Math.max(...cells[ratioColumn]!.split(" / ").map(Number));
}
