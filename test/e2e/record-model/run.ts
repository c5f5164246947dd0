/**
 * Entry point of `npm test -- record-model`. Compares the directory of `metastore record` with every change that three etcd
 * members have made, under faults. README.md describes the checks.
 *
 * Options: `[--seed 1] [--seeds 1 | --minutes N]`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SystemClock } from "../../../src/lib/clock.ts";
import { checkBuild, findProgram } from "../../support/harness/index.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { Site } from "./site.ts";
import { Trial } from "./trial.ts";

const { values: flags } = parseArgs({
  options: { seed: { type: "string", default: "1" }, seeds: { type: "string" }, minutes: { type: "string" } },
});
const counts = new Map<string, number>();
const results = { passed: 0, failed: 0, skipped: 0 };

async function runSeed(seed: number): Promise<void> {
  console.log(`seed ${seed}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-record-model-"));
  const site = await Site.prepare(folder);
  if (!site.hasOwnDisk) {
    console.log(`skipped: the full disk of seed ${seed}: mounting a tmpfs needs root`);
    results.skipped++;
  }
  try {
    const trial = new Trial(site, seed, (what, count = 1) =>
      counts.set(what, (counts.get(what) ?? 0) + count),
    );
    await trial.run().finally(() => site.close());
    rmSync(folder, { recursive: true, force: true });
    results.passed++;
  } catch (error) {
    console.log(`FAILED: ${(error as Error).stack}`);
    console.log(`The members' data, the recorder's files and their output are in ${folder}.`);
    console.log(`Replay: npm test -- record-model --seed ${seed}`);
    results.failed++;
  }
}

const missing = ["etcd", "etcdctl", "etcdutl", "prlimit"].find((name) => findProgram(name) === undefined);
if (missing !== undefined) process.exit(skipSuite("record-model", `${missing} is not on the PATH`));
checkBuild();
new SystemClock().holdProcess();
// The exit kills the processes of the run.
process.once("SIGTERM", () => process.exit(143));
const endMs = performance.now() + Number(flags.minutes ?? Infinity) * 60_000;
const seedCount = Number(flags.seeds ?? (flags.minutes === undefined ? 1 : Infinity));
for (let index = 0; index < seedCount && performance.now() < endMs; index++)
  await runSeed(Number(flags.seed) + index);
for (const what of [...counts.keys()].sort()) console.log(`${String(counts.get(what)).padStart(8)}  ${what}`);
process.exit(printSummary(results));
