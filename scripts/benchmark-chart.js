// Draws docs/images/benchmark.svg from the tables in docs/reports/: `node scripts/benchmark-chart.js`. Run it after `npm run bench -- --write`.
import { readFileSync, writeFileSync } from "node:fs";

const readReport = (name) => readFileSync(new URL(`../docs/reports/${name}`, import.meta.url), "utf8");
const report = readReport("benchmarks.md");
const diskReport = readReport("benchmarks-disk.md");

/** Returns the first match of `pattern` in `text`, or its first group. Throws if the report's format has changed. */
function extract(text, pattern) {
  const match = pattern.exec(text);
  if (match === null) throw new Error(`the benchmark report has nothing that matches ${pattern}`);
  return match[1] ?? match[0];
}

/** Returns the cells of the first table row that starts with the regular expression `start`. */
const cellsOf = (text, start) =>
  extract(text, new RegExp(`^\\| ${start}.*`, "im"))
    .split("|")
    .slice(1)
    .map((cell) => cell.trim());

/** Returns a chart row for a workload. Columns 2 and 6 of the report hold the throughput of MetaStore and etcd. */
function throughput(label, workload, clients = 100) {
  const cells = cellsOf(report, `${workload} *\\| +${clients} \\|`);
  return { label, values: [cells[2], cells[6]] };
}

const loadTimes = cellsOf(diskReport, "(?:bulk )?load")
  .slice(1, 3)
  .map((cell) => extract(cell, /[\d,]+ s\b/));

const panels = [
  {
    title: "Operations per second with 100 clients (higher is better)",
    rows: [
      throughput("Put, 1 client only", "put", 1),
      throughput("Put", "put"),
      throughput("Put, 3 members", "put, 3 members"),
      throughput("Transaction", "txn[^|]*"),
      throughput("Linearizable get", "get, linearizable"),
      throughput("List of 1,000 keys", "list[^|]*"),
      throughput("Lease grant", "lease grant"),
      throughput("Watch events", "watch[^|]*"),
    ],
  },
  {
    title: "Large stores (lower is better)",
    rows: [
      { label: "Restart, 1M keys", values: cellsOf(report, "(?:start|time)[^|]*ready").slice(1, 3) },
      { label: "Memory after that restart", values: cellsOf(report, "resident[^|]*start").slice(1, 3) },
      { label: "Loading 10M keys *", values: loadTimes },
    ],
  },
];

const etcdVersion = extract(report, /etcd (?:Version: )?(\d+\.\d+\.\d+)/);
const conditions = [
  "One member with the memory engine and no TLS, unless stated otherwise. Each row has its own scale.",
  `Throughput: ${extract(report, /(\d[\d,]*) keys, values of/).replace(/\B(?=\d{3}$)/, ",")} keys, ${extract(report, /values of (\d+) B/)}-byte values, median of ${extract(report, /--repeat (\d+)/)} runs of ${extract(report, /(\d+) s (?:a|per) run/)} s. The load generator shares the machine.`,
  `${extract(report, /machine: (.*)/i)
    .replaceAll("(R)", "")
    .replace(
      " × ",
      " cores of an ",
    )}; Node ${extract(report, /Node v([\d.]+)/)}; ${extract(report, /date: ([\d-]+)/i)}.`,
  `* MetaStore with RocksDB against etcd ${extract(diskReport, /etcd (\d+\.\d+\.\d+)/)}, measured separately.`,
];

const WIDTH = 780;
const BAR_LEFT = 210;
const BAR_WIDTH_MAX = 470;
const series = [
  { name: "MetaStore", color: "#0b6bcb" },
  { name: `etcd ${etcdVersion}`, color: "#d98a1f" },
];
const text = (x, y, content, attributes = "") => `<text x="${x}" y="${y}"${attributes}>${content}</text>`;
const bar = (x, y, width, color) => `<rect x="${x}" y="${y}" width="${width}" height="13" fill="${color}"/>`;

const elements = series.flatMap(({ name, color }, i) => [
  bar(550 + i * 110, 19, 13, color),
  text(569 + i * 110, 30, name),
]);
let y = 30;
for (const { title, rows } of panels) {
  elements.push(text(20, y, title, ' font-size="15" font-weight="bold"'));
  y += 16;
  for (const { label, values } of rows) {
    const numbers = values.map((value) => Number.parseFloat(value.replaceAll(",", "")));
    elements.push(text(BAR_LEFT - 12, y + 18, label, ' text-anchor="end"'));
    for (const [i, { color }] of series.entries()) {
      const width = Math.round((BAR_WIDTH_MAX * numbers[i]) / Math.max(...numbers));
      elements.push(
        bar(BAR_LEFT, y + i * 15, width, color),
        text(BAR_LEFT + width + 6, y + i * 15 + 11, values[i], ' font-size="12"'),
      );
    }
    y += 38;
  }
  y += 20;
}
elements.push(...conditions.map((line, i) => text(20, y + i * 17, line, ' font-size="12" fill="#57606a"')));

const height = y + conditions.length * 17 + 4;
// The opaque background keeps the chart legible on dark pages.
const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">
<title>Benchmark results of MetaStore and etcd</title>
<rect x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="8" fill="#fff" stroke="#d0d7de"/>
${elements.join("\n")}
</svg>
`;
writeFileSync(new URL("../docs/images/benchmark.svg", import.meta.url), svg);
