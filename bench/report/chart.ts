/** Draws docs/images/benchmark.svg, which shows a few figures of the production cluster as pairs of bars. */

import { defaultMembersOf, titleOf, type WorkloadName } from "../harness/plan.ts";
import type { Run } from "./results.ts";
import { etcdRowsOf, type Measure, type MeasureName, measureOf } from "./rows.ts";
import { formatNumber } from "./table.ts";

const WIDTH = 760;
const PANEL_WIDTH = 370;
const FIGURE_HEIGHT = 56;
const BAR_HEIGHT = 12;
const BAR_WIDTH_MAX = 260;
const TOP = 84;
const SERVERS = [
  ["MetaStore", "#0b6bcb"],
  ["etcd", "#8c959f"],
] as const;
const NOTE_STYLE = ' font-size="11" fill="#57606a"';

type Figure = readonly [label: string, workload: WorkloadName, clients: number, measure: MeasureName];

const panels: Readonly<Record<string, readonly Figure[]>> = {
  "Lower is better": [
    ["Median get, 1 client", "production-range", 1, "p50"],
    ["Median get on a follower, 1 ms between members", "zones-range", 1, "p50"],
    ["Median put without compactions, 1 client", "production-put", 1, "p50"],
    ["Memory of a member after 100,000 puts", "footprint", 100, "memory"],
  ],
  "Higher is better": [
    ["Gets, 10 clients", "production-range", 10, "throughput"],
    ["Gets, 100 clients", "production-range", 100, "throughput"],
    ["Puts in a steady state with compactions, 100 clients", "production-put-rounds", 100, "throughput"],
    ["Puts without compactions, 100 clients", "production-put", 100, "throughput"],
  ],
};

const text = (x: number, y: number, content: string, attributes = ""): string =>
  `<text x="${x}" y="${y}"${attributes}>${content}</text>`;
const rect = (x: number, y: number, width: number, color: string): string =>
  `<rect x="${x}" y="${y}" width="${width}" height="${BAR_HEIGHT}" fill="${color}"/>`;

/** Draws both servers' bars on a linear scale that starts at zero. */
function bars({ own, base, unit }: Measure, x: number, top: number): string[] {
  return [own, base].flatMap((value, index) => {
    const width = Math.round((BAR_WIDTH_MAX * value) / Math.max(own, base));
    const y = top + index * (BAR_HEIGHT + 2);
    return [
      rect(x, y, width, SERVERS[index]![1]),
      text(x + width + 5, y + 10, `${formatNumber(value)} ${unit}`),
    ];
  });
}

export function chartOf(run: Run): string {
  const { date, commit, cores, versions, memoryLimitMib } = run.conditions;
  const rows = etcdRowsOf(run);
  const figures = Object.entries(panels).flatMap(([heading, panel], column) => {
    const x = 20 + column * PANEL_WIDTH;
    return [
      text(x, TOP - 22, heading, ' font-size="13" font-weight="bold"'),
      ...panel.flatMap(([label, workload, clients, name], index) => {
        const title = titleOf({ workload, clients, members: defaultMembersOf(workload) });
        const row = rows.find((each) => each.title === title);
        const y = TOP + index * FIGURE_HEIGHT;
        return row === undefined ? [] : [text(x, y, label), ...bars(measureOf(row, name)!, x, y + 6)];
      }),
    ];
  });
  const notes = [
    `Three warm members with mutual TLS, authentication and ${formatNumber(memoryLimitMib)} MiB each. 256-byte values, linearizable gets.`,
    `All servers and the load generator shared ${cores} cores. ${versions}; commit ${commit}; ${date}.`,
  ];
  const bottom = TOP + Math.max(...Object.values(panels).map(({ length }) => length)) * FIGURE_HEIGHT;
  const height = bottom + notes.length * 15;
  const elements = [
    text(20, 30, "MetaStore compared with etcd", ' font-size="16" font-weight="bold"'),
    ...figures,
    ...SERVERS.flatMap(([name, color], index) => [
      rect(WIDTH - 190 + index * 100, 19, BAR_HEIGHT, color),
      text(WIDTH - 173 + index * 100, 30, name),
    ]),
    ...notes.map((note, index) => text(20, bottom + index * 15, note, NOTE_STYLE)),
  ];
  // The opaque background keeps the chart legible on dark pages.
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="Helvetica, Arial, sans-serif" font-size="12" fill="#1f2328">
<title>Benchmark results of MetaStore and etcd</title>
<rect x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="8" fill="#fff" stroke="#d0d7de"/>
${elements.join("\n")}
</svg>
`;
}
