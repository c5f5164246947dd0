/**
 * Entry point of `npm test -- undo-intent`. Judges undo in the CLI, the Node client and the web console by what the actors know
 * about their own work. README.md describes the checks.
 *
 * Options: `[--seed 1] [--seeds 1 | --minutes N] [--storage memory|rocksdb|etcd] [--members 1] [--stories PATTERN]`, or
 * `--injected-bugs`.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild, findProgram } from "../../support/harness/index.ts";
import { seedOptions, seedsOf, Tally } from "../../support/harness/seeds.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { launchChromium } from "../browser/chromium.ts";
import { runInjectedBugs } from "../undo/injected-bugs.ts";
import { textOf } from "./ledger.ts";
import { Site, type Store, stores } from "./site.ts";
import { Trial } from "./trial.ts";
import { WebConsole } from "./web-console.ts";

const { values: flags } = parseArgs({
  options: {
    ...seedOptions,
    storage: { type: "string" },
    members: { type: "string", default: "1" },
    stories: { type: "string", default: "" },
    "injected-bugs": { type: "boolean" },
  },
});
const selected = stores.filter((store) => store === (flags.storage ?? store));
assert.ok(selected.length > 0, `--storage must be one of ${stores.join(", ")}`);
const programs = selected.map((store) => (store === "etcd" ? "etcd" : "chromium"));
const missing = programs.find((name) => findProgram(name) === undefined);
if (missing !== undefined) process.exit(skipSuite("undo-intent", `${missing} is not on the PATH`));
if (flags["injected-bugs"]) process.exit(await runInjectedBugs("undo-intent"));
checkBuild();
const browser = programs.includes("chromium") ? await launchChromium() : undefined;
const tally = new Tally();

/** Returns whether the seed has passed. */
async function runSeed(seed: number, store: Store): Promise<boolean> {
  console.log(`seed ${seed} on ${store}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-undo-intent-"));
  const site = await Site.start(folder, store, Number(flags.members));
  const webConsole = site.isEtcd ? undefined : await WebConsole.open(site, browser!);
  const trial = new Trial({ site, webConsole, seed, only: new RegExp(flags.stories), count: tally.count });
  const hasPassed = await trial.run().finally(() => Promise.all([webConsole?.close(), site.close()]));
  if (hasPassed) rmSync(folder, { recursive: true, force: true });
  else {
    writeFileSync(
      join(folder, "trial.log"),
      [...site.log, ...site.ledger.changes.map(textOf), ""].join("\n"),
    );
    console.log(`The members' data, their output and trial.log are in ${folder}.`);
    console.log(
      `Replay: npm test -- undo-intent --seed ${seed} --storage ${store} --members ${flags.members}`,
    );
  }
  return hasPassed;
}

const results = { passed: 0, failed: 0 };
for (const seed of seedsOf(flags))
  results[(await runSeed(seed, selected[seed % selected.length]!)) ? "passed" : "failed"]++;
await browser?.close();
tally.print();
process.exit(printSummary(results));
