/**
 * Entry point of `npm test -- record-model`. Compares the directory of `metastore record` with every change that three etcd
 * members have made, under faults. README.md describes the checks.
 *
 * Options: `[--seed 1] [--seeds 1 | --minutes N] [--thinning]`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SystemClock } from "../../../src/lib/clock.ts";
import { checkBuild, findProgram } from "../../support/harness/index.ts";
import { seedOptions, seedsOf, Tally } from "../../support/harness/seeds.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { mountOrSkip } from "../disk/thinning-crash.ts";
import { Site } from "./site.ts";
import { Trial } from "./trial.ts";

const { values: flags } = parseArgs({ options: { ...seedOptions, thinning: { type: "boolean" } } });
const tally = new Tally();
const results = { passed: 0, failed: 0, skipped: 0 };

async function runSeed(seed: number): Promise<void> {
  console.log(`seed ${seed}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-record-model-"));
  const site = await Site.prepare(folder, faultFs);
  if (!site.hasOwnDisk) {
    console.log(`skipped: the full disk of seed ${seed}: mounting a tmpfs needs root`);
    results.skipped++;
  }
  try {
    const trial = new Trial(site, seed, tally.count);
    await trial.run().finally(() => site.close());
    rmSync(folder, { recursive: true, force: true });
    results.passed++;
  } catch (error) {
    console.log(`FAILED: ${(error as Error).stack}`);
    console.log(`The members' data, the recorder's files and their output are in ${folder}.`);
    console.log(`Replay: npm test -- record-model --seed ${seed}${flags.thinning ? " --thinning" : ""}`);
    results.failed++;
  }
}

const missing = ["etcd", "etcdctl", "etcdutl", "prlimit"].find((name) => findProgram(name) === undefined);
if (missing !== undefined) process.exit(skipSuite("record-model", `${missing} is not on the PATH`));
checkBuild();
new SystemClock().holdProcess();
const faultFs = flags.thinning ? await mountOrSkip("record-model") : undefined;
for (const seed of seedsOf(flags)) await runSeed(seed);
await faultFs?.close();
tally.print();
process.exit(printSummary(results));
