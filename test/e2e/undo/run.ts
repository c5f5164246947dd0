/**
 * Entry point of `npm test -- undo`. Runs imports, rollbacks and reverts against other clients and faults, on
 * three members of MetaStore and three of etcd. README.md describes the checks.
 *
 * Options: `[--seeds 40] [--seed 1] [--server metastore|etcd] [--jobs 3] [--verbose]`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { connect } from "../../../src/client/index.ts";
import { checkBuild } from "../../support/harness/index.ts";
import { printVerdict } from "../../support/harness/summary.ts";
import { Cluster, type ClusterKind } from "../cluster/harness/index.ts";
import { drawScenario, type Scenario } from "./scenario.ts";
import { type Arena, Trial } from "./trial.ts";

/** Maximum number of violations that are printed for one seed. */
const PRINTED_VIOLATIONS_MAX = 5;

const { values: flags } = parseArgs({
  options: {
    seeds: { type: "string", default: "40" },
    seed: { type: "string", default: "1" },
    server: { type: "string" },
    jobs: { type: "string", default: "3" },
    verbose: { type: "boolean", default: false },
  },
});
const [seedCount, firstSeed, jobs] = [Number(flags.seeds), Number(flags.seed), Number(flags.jobs)];
if (![seedCount, firstSeed + 1, jobs].every((number) => Number.isSafeInteger(number) && number > 0))
  throw new Error("--seeds and --jobs must be positive integers, and --seed must not be negative");
const kinds = (["metastore", "etcd"] as const).filter((kind) => kind === (flags.server ?? kind));
if (kinds.length === 0) throw new Error("--server must be metastore or etcd");

const scenarios = Array.from({ length: seedCount }, (_, index) => drawScenario(firstSeed + index));
const counts = new Map<string, Partial<Record<ClusterKind, number>>>();
let failedCount = 0;

async function runSeed(arena: Arena, scenario: Scenario): Promise<void> {
  const trial = new Trial(arena, scenario);
  const violations = await trial.run().catch((error: Error) => [`the seed could not be run: ${error.stack}`]);
  arena.count("seeds");
  if (violations.length > 0) failedCount++;
  else if (!flags.verbose) return;
  const lines = [
    ...trial.log,
    ...violations.slice(0, PRINTED_VIOLATIONS_MAX).map((each) => `VIOLATION ${each}`),
  ];
  console.log(`npm test -- undo --server ${arena.cluster.kind} --seed ${scenario.seed} --seeds 1`);
  console.log(lines.map((line) => `  ${line}\n`).join(""));
}

async function runOn(kind: ClusterKind, folder: string): Promise<void> {
  const storage = kind === "metastore" ? { storage: "mixed" as const } : {};
  const cluster = await Cluster.start({ kind, size: 3, folder, isProxied: false, ...storage });
  const client = connect({ endpoints: cluster.members.map(({ endpoint }) => endpoint), timeoutMs: 30_000 });
  const count = (what: string, times = 1): void =>
    void counts.set(what, { ...counts.get(what), [kind]: (counts.get(what)?.[kind] ?? 0) + times });
  const arena = { cluster, client, folder, count };
  try {
    const shared = scenarios.filter(({ isExclusive }) => !isExclusive).values();
    const work = async (): Promise<void> => {
      for (const scenario of shared) await runSeed(arena, scenario);
    };
    await Promise.all(Array.from({ length: jobs }, work));
    for (const scenario of scenarios) if (scenario.isExclusive) await runSeed(arena, scenario);
  } finally {
    client.destroy();
    await cluster.close();
  }
}

checkBuild();
console.log(`seeds ${firstSeed} to ${firstSeed + seedCount - 1} on ${kinds.join(" and ")}`);
const folder = mkdtempSync(join(tmpdir(), "metastore-undo-"));
const runs = await Promise.allSettled(kinds.map((kind) => runOn(kind, join(folder, kind))));
for (const run of runs) if (run.status === "rejected") throw run.reason;

const row = (cells: readonly (string | number)[], what: string): string =>
  `${cells.map((cell) => String(cell).padStart(10)).join("")}  ${what}`;
console.log(row(kinds, ""));
for (const what of [...counts.keys()].sort())
  console.log(
    row(
      kinds.map((kind) => counts.get(what)?.[kind] ?? 0),
      what,
    ),
  );
if (failedCount === 0) rmSync(folder, { recursive: true, force: true });
else console.log(`FAIL: ${failedCount} runs of a seed; the logs are in ${folder}`);
process.exit(printVerdict(failedCount === 0));
