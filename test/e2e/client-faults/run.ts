/**
 * Entry point of `npm test -- client-faults`. Runs clients with each kind of address against three members of
 * MetaStore and three of etcd, under faults. README.md describes the faults and the checks.
 *
 * Options: `[--minutes 10] [--seed 1] [--server metastore|etcd|both] [--only paused,isolated] [--control]`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { report } from "../cluster/report.ts";
import { resolveClusterName } from "./client-host.ts";
import { expectedViolations, hiddenOutage, injectBugs } from "./control.ts";
import { faults } from "./faults.ts";
import { Trial } from "./trial.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    server: { type: "string", default: "both" },
    only: { type: "string", default: "" },
    control: { type: "boolean", default: false },
  },
});
const seed = Number(flags.seed);
const durationMs = Number(flags.minutes) * 60_000;
if (!Number.isSafeInteger(seed) || !(durationMs > 0))
  throw new Error("--seed must be an integer, and --minutes must be a positive number");
const kinds = (["metastore", "etcd"] as const).filter((kind) => [kind, "both"].includes(flags.server));
if (kinds.length === 0) throw new Error("--server must be metastore, etcd or both");
const chosenFaults = Object.entries(faults).filter(([name]) =>
  flags.only.split(",").some((part) => name.includes(part)),
);
if (chosenFaults.length === 0)
  throw new Error(`--only must match one of these faults: ${Object.keys(faults).join(", ")}`);

const plan = flags.control
  ? { durationMs: 1, faults: { "hidden outage": hiddenOutage }, onClient: injectBugs }
  : { durationMs, faults: Object.fromEntries(chosenFaults), onClient: () => {} };

/** Returns a violation for each injected bug that the checks have not reported. */
function findUndetectedBugs(violations: readonly string[]): string[] {
  return expectedViolations
    .filter((pattern) => !violations.some((violation) => pattern.test(violation)))
    .map((pattern) => `the control has caused no violation that matches ${pattern}`);
}

const seconds = (timeMs: number): string => (timeMs / 1_000).toFixed(1);

function printOutages({ workloads, witness }: Trial): void {
  const columns = [...workloads.values()];
  const printRow = (title: string, cells: readonly string[]): void =>
    console.log(`  ${title.padEnd(20)}${cells.map((cell) => cell.padStart(10)).join("")}`);
  printRow(
    "longest outage (s)",
    columns.map(({ name }) => name),
  );
  for (const operation of columns[0]?.meters.keys() ?? [])
    printRow(
      operation,
      columns.map((workload) => seconds(workload.meter(operation).longestMs)),
    );
  console.log(
    `  longest time in which no member served a write: ${seconds(witness.meter("write").longestMs)} s`,
  );
}

checkBuild();
resolveClusterName();
console.log(
  `seed ${seed}, ${flags.control ? "control" : `${flags.minutes} minutes`} on ${kinds.join(" and ")}`,
);
const folder = mkdtempSync(join(tmpdir(), "metastore-client-faults-"));
const loopDelay = monitorEventLoopDelay({ resolution: 50 });
loopDelay.enable();
const results = await Promise.all(
  kinds.map(async (kind) => {
    const trial = new Trial({ kind, folder: join(folder, kind), seed, ...plan });
    const violations = await trial.run();
    return { kind, trial, violations: flags.control ? findUndetectedBugs(violations) : violations };
  }),
);

for (const { kind, trial, violations } of results) {
  console.log(`\n${kind}`);
  printOutages(trial);
  report({ stats: Object.fromEntries([...trial.counts].sort()), violations });
}
console.log(
  `\nlongest delay of the event loop: ${seconds(loopDelay.max / 1e6)} s; load average: ${loadavg()[1]?.toFixed(1)}`,
);
const violationCount = results.flatMap(({ violations }) => violations).length;
if (violationCount === 0) rmSync(folder, { recursive: true, force: true });
console.log(
  violationCount === 0
    ? "PASS"
    : `FAIL: ${violationCount} violations with seed ${seed}; the logs are in ${folder}`,
);
process.exit(violationCount === 0 ? 0 : 1);
