/**
 * Updates docs/reports/benchmarks.md. The file has a fixed introduction and one section per kind of run, each
 * starting with a `<!-- part NAME -->` marker.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/index.ts";

const head = [
  "# Benchmarks",
  "",
  "Written by `npm run bench -- --write`, each part by a run of its own; do not edit. Compare the columns of one run with",
  "each other: absolute figures belong to the machine, which also runs the load generator.",
  "",
  "- A ratio is the median over the repetitions, with the least and the most; each repetition's is that of two runs",
  "  beside each other. Whether an aim is reached is told by the medians.",
  "- CPU is user and system time of the server process, or of all members together, per call (per event, for watch).",
  "- How late the event loop ran and the pauses of the garbage collector are MetaStore's over the measured periods;",
  "  with several members the worst of them. The p99.9 is the median of the repetitions, the longest that of all.",
  "- A paced put's latency counts from the moment when it was to be sent.",
  "",
].join("\n");

/** The order of the sections in the file. */
const order = ["table", "members", "rocksdb", "both", "tls", "bare", "store", "growth"];

/** Replaces or adds one section of docs/reports/benchmarks.md, and keeps the other sections. */
export function writeSection(name: string, title: string, lines: readonly string[]): void {
  const file = join(repositoryRoot, "docs/reports/benchmarks.md");
  const sections = parseSections(existsSync(file) ? readFileSync(file, "utf8") : "");
  sections.set(name, ["", `## ${title}`, "", ...lines].join("\n").trimEnd());
  const position = (part: string): number => (order.includes(part) ? order.indexOf(part) : order.length);
  const sorted = [...sections].sort(([a], [b]) => position(a) - position(b) || (a < b ? -1 : 1));
  const text = sorted.map(([part, body]) => `<!-- part ${part} -->\n${body}\n`).join("\n");
  writeFileSync(file, `${head}\n${text}`);
  console.log("written to docs/reports/benchmarks.md");
}

function parseSections(text: string): Map<string, string> {
  const [, ...rest] = text.split(/^<!-- part (\S+) -->\n/m);
  const sections = new Map<string, string>();
  for (let index = 0; index < rest.length; index += 2) {
    sections.set(rest[index] ?? "", (rest[index + 1] ?? "").trimEnd());
  }
  return sections;
}
