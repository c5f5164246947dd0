/**
 * `npm test -- procedures` runs random operating procedures on three real members with TLS, authentication and an archiver. It
 * judges exit codes, JSON and data, so it also runs against another build.
 *
 * - `--seed N`: the first seed. `--seeds N` or `--minutes N` ends the run.
 * - `--steps N`: the steps of each seed. Fewer steps give the beginning of the same sequence.
 * - `--storage memory|rocksdb|mixed`: the members' engines.
 * - `--program PATH`: the bin/run.js of the build to test. The client library comes from that build too.
 *
 * Backups, data directories, spools, tokens, plans and exports are kept, and later steps bring them back. These rules must hold
 * after each step:
 *
 * - Each member has every acknowledged write, and nothing else. After a recovery, that refers to the chosen backup, point or
 *   survivor.
 * - Each member lists the operator's mistakes with their authors and notes, and can undo them, also after restores. It lists none
 *   that a recovery has discarded.
 * - Revisions and fencing tokens only grow, except in a wipe. Each recovery has a new timeline ID.
 * - Watches and mirrors have the cluster's keys, and elections, sessions and locks know their state.
 * - No token works after a change of its user's password, whichever timeline issued it.
 * - The archiver catches up under the same URL, except after a wipe. The archiver of a restored copy is rejected.
 * - A backup has every acknowledged write. Neither `mirror` nor `snapshot save --keep` deletes the only copy of a lost write.
 * - `doctor` and `cluster health` report a stopped member and mixed clusters, and `doctor` names the survivor with the newest
 *   data.
 *
 * A failed seed keeps its folder. `operator.log` there has each step, and each command with its output.
 */

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { createPrng } from "../../../src/lib/prng.ts";
import { checkBuild } from "../../support/harness/build.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { printSummary } from "../../support/harness/summary.ts";
import { pick, Scenario } from "./scenario.ts";
import { LIMIT_MS, Site } from "./site.ts";
import { runSteps } from "./steps.ts";

const { values: flags } = parseArgs({
  options: {
    seed: { type: "string", default: process.env["METASTORE_SEED"] ?? String(randomInt(1_000_000)) },
    seeds: { type: "string" },
    minutes: { type: "string" },
    steps: { type: "string" },
    storage: { type: "string", default: "mixed" },
    program: { type: "string" },
  },
});

const engines = ["memory", "rocksdb"];
assert.ok([...engines, "mixed"].includes(flags.storage), "--storage must be memory, rocksdb or mixed");
if (flags.program === undefined) checkBuild();
const root = flags.program === undefined ? repositoryRoot : resolve(flags.program, "../..");
const library = await import(pathToFileURL(join(root, "dist/index.js")).href);
const endMs = performance.now() + Number(flags.minutes ?? Infinity) * 60_000;
const isTimeOver = (): boolean => performance.now() > endMs;

/** Returns whether the seed has passed. */
async function runSeed(seed: number): Promise<boolean> {
  const prng = createPrng(seed);
  const drawnCount = 10 + prng.below(11);
  const count = Number(flags.steps ?? drawnCount);
  const drawn = Array.from({ length: 4 }, () => pick(prng, engines));
  const options = {
    engines: drawn.map((engine) => (flags.storage === "mixed" ? engine : flags.storage)),
    hasJwt: prng.below(3) > 0,
    isRejoining: prng.below(5) === 0,
  };
  console.log(`seed ${seed}: ${count} steps, ${JSON.stringify(options)}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-procedures-"));
  const scenario = new Scenario(new Site({ ...options, folder, root, library }));
  try {
    // Each wait has its own limit. This one is for a process or a call that ignores a signal or its timeout.
    const hung = sleep((count + 2) * 2 * LIMIT_MS, undefined, { ref: false }).then(() =>
      assert.fail("the run hangs"),
    );
    await Promise.race([runSteps(scenario, prng, count, isTimeOver), hung]).finally(() => scenario.close());
    rmSync(folder, { recursive: true, force: true });
    return true;
  } catch (error) {
    const program = flags.program === undefined ? "" : ` --program ${flags.program}`;
    console.log(`FAILED: seed ${seed}: ${(error as Error).stack}`);
    console.log(`The logs are in ${folder}; start with operator.log.`);
    console.log(
      `Replay: npm test -- procedures --seed ${seed} --steps ${count} --storage ${flags.storage}${program}`,
    );
    return false;
  }
}

// The exit kills the processes of the run.
process.once("SIGTERM", () => process.exit(143));
const seedCount = Number(flags.seeds ?? (flags.minutes === undefined ? 1 : Infinity));
const counts = { passed: 0, failed: 0 };
for (let i = 0; i < seedCount && !isTimeOver(); i++)
  counts[(await runSeed(Number(flags.seed) + i)) ? "passed" : "failed"]++;
process.exit(printSummary(counts));
