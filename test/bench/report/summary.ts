/** Derives the summary at the top of docs/reports/benchmarks.md from the text of its main section. */

/** Returns the summary and the conditions of the run, or no lines if the section has no comparison with etcd. */
export function summaryLines(section: string): string[] {
  const lines = section.split("\n");
  const [head = [], , ...rows] = lines
    .filter((line) => line.startsWith("|"))
    .map((line) => line.split("|").map((cell) => cell.trim()));
  if (!head.includes("etcd ops/s")) return [];
  const cell = (row: readonly string[], name: string): string => row[head.indexOf(name)] ?? "";
  // At a fixed rate, both servers have the same throughput by design.
  const unthrottled = rows.filter((row) => !cell(row, "workload").includes("fixed rate"));
  const range = (name: string): string => {
    const medians = unthrottled.map((row) => Number.parseFloat(cell(row, name)));
    return `${Math.min(...medians).toFixed(2)} to ${Math.max(...medians).toFixed(2)}`;
  };
  const metCount = rows.filter((row) => cell(row, "target met").startsWith("yes")).length;
  const ratios = [
    `With the memory engine and unthrottled clients, MetaStore reached ${range("throughput ratio")} times the throughput of etcd,`,
    `depending on the workload, and used ${range("CPU ratio")} times as much CPU per request.`,
  ];
  return [
    ...(unthrottled.length === 0 ? [] : ratios),
    `${metCount} of the ${rows.length} rows under [Workloads](#workloads) meet the project's targets. That run had these conditions:`,
    "",
    ...lines.filter((line) => /^- (date|commit|machine|versions):/.test(line)),
    "",
  ];
}
