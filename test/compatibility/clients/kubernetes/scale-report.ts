/** The results of the Kubernetes scale test, and their tables. */

import { formatNumber, markdownTable } from "../../../../bench/report/table.ts";
import type { Latency } from "./store-requests.ts";

const MIB = 1_048_576;

/** The column titles, by value of `--server`. */
export const serverTitles = { metastore: "memory engine", rocksdb: "RocksDB engine", etcd: "etcd" } as const;
export type ServerName = keyof typeof serverTitles;

export interface Phase {
  readonly title: string;
  readonly elapsedMs: number;
  readonly storeCpuMs: number;
}

export interface ScaleResult {
  readonly server: ServerName;
  readonly phases: readonly Phase[];
  readonly kubernetesCpuMs: number;
  readonly residentBytesMax: number;
  /** The largest size that the store reported at the end of a phase. */
  readonly sizeBytesMax: number;
  readonly revisions: number;
  readonly latencies: readonly Latency[];
}

/** Returns the tables of the report, with a column for each result. */
export function tablesOf(results: readonly ScaleResult[]): string[] {
  const [first] = results;
  if (first === undefined) return [];
  const table = (title: string, rows: readonly string[][]): string[] => [
    ...markdownTable([title, ...results.map(({ server }) => serverTitles[server])], rows),
    "",
  ];
  const row = (title: string, cell: (result: ScaleResult) => number | string): string[] => [
    title,
    ...results.map(cell).map((value) => (typeof value === "number" ? formatNumber(value) : value)),
  ];
  const seconds = (phases: readonly Phase[], field: "elapsedMs" | "storeCpuMs"): number =>
    phases.reduce((sum, phase) => sum + phase[field], 0) / 1_000;
  return [
    ...table("Whole run", [
      row("Store: CPU, s", ({ phases }) => seconds(phases, "storeCpuMs")),
      row("Store: peak resident memory, MiB", ({ residentBytesMax }) => residentBytesMax / MIB),
      row("Store: use of the quota, MiB", ({ sizeBytesMax }) => sizeBytesMax / MIB),
      row("Store: revisions", ({ revisions }) => revisions),
      row("Kubernetes: CPU, s", ({ kubernetesCpuMs }) => kubernetesCpuMs / 1_000),
      row("Elapsed, s", ({ phases }) => seconds(phases, "elapsedMs")),
    ]),
    ...table(
      "Phase: the store's CPU / elapsed, s",
      first.phases.map(({ title }) =>
        row(title, ({ phases }) => {
          const phase = phases.filter((each) => each.title === title);
          return `${seconds(phase, "storeCpuMs").toFixed(2)} / ${seconds(phase, "elapsedMs").toFixed(1)}`;
        }),
      ),
    ),
    ...table(
      "Request: mean / p99, ms (count)",
      first.latencies.map(({ operation }) =>
        row(operation, ({ latencies }) => {
          const latency = latencies.find((each) => each.operation === operation);
          if (latency === undefined) return "none";
          const { meanMs, p99Ms, count } = latency;
          return `${formatNumber(meanMs)} / ${formatNumber(p99Ms)} (${count.toLocaleString("en-US")})`;
        }),
      ),
    ),
  ];
}
