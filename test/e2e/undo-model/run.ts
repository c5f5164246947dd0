/**
 * Entry point of `npm test -- undo-model`. Compares `log`, `history`, `get`, `diff` and `undo --all` on three members
 * with a model that forgets nothing. README.md describes the checks.
 *
 * Options: `[--seed 1] [--seeds 1 | --minutes N] [--storage memory|rocksdb|mixed] [--rounds 5] [--thinning]`, or
 * `--injected-bugs`.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { seedOptions, seedsOf, Tally } from "../../support/harness/seeds.ts";
import { storageOf } from "../../support/harness/storages.ts";
import { printSummary } from "../../support/harness/summary.ts";
import { mountOrSkip } from "../disk/thinning-crash.ts";
import { runInjectedBugs } from "../undo/injected-bugs.ts";
import { Site } from "./site.ts";
import { Trial } from "./trial.ts";

const { values: flags } = parseArgs({
  options: {
    ...seedOptions,
    storage: { type: "string", default: "mixed" },
    rounds: { type: "string", default: "5" },
    thinning: { type: "boolean" },
    "injected-bugs": { type: "boolean" },
  },
});
if (flags["injected-bugs"]) process.exit(await runInjectedBugs("undo-model"));
const [storage, rounds] = [storageOf(flags.storage), Number(flags.rounds)];
assert.ok(rounds >= 1, "--rounds must be at least 1");
const tally = new Tally();

/** Returns whether the seed has passed. */
async function runSeed(seed: number): Promise<boolean> {
  const engine = storage === "mixed" ? (["memory", "rocksdb"] as const)[seed % 2]! : storage;
  const folder = mkdtempSync(join(tmpdir(), "metastore-undo-model-"));
  const site = await Site.start(folder, engine, faultFs);
  try {
    const trial = new Trial(site, seed, tally.count);
    await trial.run(rounds).finally(() => site.close());
    console.log(`seed ${seed} on ${engine}: ${site.model.changes.length} changes`);
    rmSync(folder, { recursive: true, force: true });
    return true;
  } catch (error) {
    const changes = site.model.changes.map((change) =>
      JSON.stringify({ ...change, ...site.model.originOf(change) }),
    );
    writeFileSync(join(folder, "model.log"), [...site.log, ...changes, ""].join("\n"));
    console.log(`FAILED: ${site.log.findLast((line) => line.startsWith("$"))}\n${(error as Error).stack}`);
    console.log(`The members' data, their output and model.log are in ${folder}.`);
    console.log(
      `Replay: npm test -- undo-model --seed ${seed} --storage ${engine} --rounds ${rounds}${flags.thinning ? " --thinning" : ""}`,
    );
    return false;
  }
}

checkBuild();
const faultFs = flags.thinning ? await mountOrSkip("undo-model") : undefined;
const results = { passed: 0, failed: 0 };
for (const seed of seedsOf(flags)) results[(await runSeed(seed)) ? "passed" : "failed"]++;
await faultFs?.close();
tally.print();
process.exit(printSummary(results));
