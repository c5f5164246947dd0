/**
 * Entry point of `npm test -- client-faults`. Runs clients with each kind of address against three members of
 * MetaStore and three of etcd, under faults.
 *
 * Options: `[--minutes 10] [--seed 1] [--server metastore|etcd|both] [--address list,balancer,dns]
 * [--only paused,isolated] [--control]`.
 *
 * Each group of clients is behind its own TCP proxies, and has one kind of address:
 *
 * - `list` is one address for each member.
 * - `balancer` passes new connections to the members in turn. It skips dead members, but not paused or isolated ones.
 * - `dns` is one name with a record for each member, always in the same order.
 *
 * A separate client records every change of the store, and `checks.ts` compares the clients' reports with that history. Reads must
 * not be stale, every error must be one that a fault explains, locks must pass the checks of `../locks/checks.ts`, and `close`
 * must leave no key or connection. `--control` gives the clients the bugs of `control.ts`, each of which must be reported.
 *
 * No operation may be unavailable for more than 10 s while its client can reach a quorum, including the time of an election. The
 * faults that leave a quorum mostly last 12 to 14 s, so a client that only waits for their end fails. The test's event loop also
 * carries the traffic between the members, so the outages mean nothing if the report shows that it was busy most of the time.
 *
 * A `balancer` client can exceed the limit by chance. It needs about 4 s to detect a paused member, and then connects after 0, 1,
 * 2, 4 and 8 s. If the balancer passes the first four connections to the paused member, the outage lasts about 12 s.
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { printSummary } from "../../support/harness/summary.ts";
import type { ClusterKind } from "../cluster/harness/index.ts";
import { report } from "../cluster/report.ts";
import { addressKinds as allAddressKinds, resolveClusterName } from "./client-host.ts";
import { expectedViolations, hiddenOutage, injectBugs } from "./control.ts";
import { faults } from "./faults.ts";
import { Trial } from "./trial.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    server: { type: "string", default: "both" },
    address: { type: "string", default: allAddressKinds.join() },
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
const addressKinds = allAddressKinds.filter((kind) => flags.address.split(",").includes(kind));
if (addressKinds.length === 0) throw new Error(`--address must be one of ${allAddressKinds.join(", ")}`);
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
  printRow(
    "connections opened",
    [...workloads.keys()].map(({ connectionCount }) => String(connectionCount)),
  );
  console.log(
    `  longest time in which no member served a write: ${seconds(witness.meter("write").longestMs)} s`,
  );
}

/** Returns true if the run has passed. */
async function runOn(kind: ClusterKind): Promise<boolean> {
  console.log(`seed ${seed}, ${flags.control ? "control" : `${flags.minutes} minutes`} on ${kind}`);
  resolveClusterName();
  const folder = mkdtempSync(join(tmpdir(), "metastore-client-faults-"));
  const loopDelay = monitorEventLoopDelay({ resolution: 50 });
  loopDelay.enable();
  const trial = new Trial({ kind, addressKinds, folder, seed, ...plan });
  const found = await trial.run();
  const violations = flags.control ? findUndetectedBugs(found) : found;
  console.log(`\n${kind}`);
  printOutages(trial);
  const { active, utilization } = performance.eventLoopUtilization();
  const load = {
    "longest delay of the event loop": `${seconds(loopDelay.max / 1e6)} s`,
    "event loop busy": `${seconds(active)} s (${Math.round(100 * utilization)} %)`,
    "load average": loadavg()[1]!.toFixed(1),
  };
  const hasPassed = report({
    stats: { ...load, ...Object.fromEntries([...trial.counts].sort()) },
    violations,
  });
  if (hasPassed) rmSync(folder, { recursive: true, force: true });
  else console.log(`  ${violations.length} violations; the data and logs are in ${folder}`);
  return hasPassed;
}

/** Gives a cluster its own process, because one event loop carries the clients and all traffic between the members. */
async function runInChild(kind: ClusterKind): Promise<boolean> {
  const child = fork(process.argv[1]!, [...process.argv.slice(2), `--server=${kind}`, `--seed=${seed}`]);
  const [exitCode] = await once(child, "exit");
  return exitCode === 0;
}

checkBuild();
// The handlers of "exit" kill the members. A child also exits if its parent does.
for (const event of ["SIGINT", "SIGTERM", "disconnect"]) process.once(event, () => process.exit(1));
const results = await Promise.all(kinds.map(kinds.length > 1 ? runInChild : runOn));
const failed = results.filter((hasPassed) => !hasPassed).length;
console.log(`${failed === 0 ? "PASS" : "FAIL"}: ${kinds.join(" and ")}, seed ${seed}`);
process.exit(printSummary({ passed: kinds.length - failed, failed }));
