/**
 * Upgrades a cluster member by member while clients use it:
 * npm test -- upgrade [--from REV | --program PATH] [--minutes 2] [--storage memory|rocksdb|mixed] [--seed 1] [--keep]
 *
 * The cluster moves from the previous release to the working tree. --from names another revision, which is built from the Git
 * history, and --program the bin/run.js of an existing build. Runs on both engines unless --storage is given. Requires `npm run build`.
 * Ends with "N passed, N failed, N skipped".
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { releases } from "../../support/fixtures/release/fixtures.ts";
import { buildRevision, checkBuild } from "../../support/harness/index.ts";
import { type Storage, storageOf } from "../../support/harness/storages.ts";
import { report, resultFromError } from "./report.ts";
import { rollingUpgrade } from "./scenarios/rolling-upgrade.ts";
import type { ScenarioResult } from "./scenarios/scenario.ts";

const { values: flags } = parseArgs({
  options: {
    from: { type: "string", default: releases.at(-1)! },
    program: { type: "string" },
    minutes: { type: "string", default: "2" },
    storage: { type: "string" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    keep: { type: "boolean", default: false },
  },
});

async function main(): Promise<number> {
  const engines: readonly Storage[] =
    flags.storage === undefined ? ["memory", "rocksdb"] : [storageOf(flags.storage)];
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-upgrade-"));
  const old =
    flags.program === undefined
      ? buildRevision(flags.from, folder)
      : { name: flags.program, program: flags.program, remove() {} };
  let failed = 0;
  try {
    for (const storage of engines) {
      console.log(`\nfrom ${old.name} to the working tree, ${storage}, seed ${flags.seed}`);
      const hasPassed = report(await upgrade(old.program, join(folder, storage), storage));
      console.log(`  ${hasPassed ? "passed" : "FAILED"}`);
      if (!hasPassed) failed++;
    }
  } finally {
    old.remove();
  }
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${engines.length - failed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

async function upgrade(before: string, folder: string, storage: Storage): Promise<ScenarioResult> {
  mkdirSync(folder, { recursive: true });
  const beganMs = performance.now();
  const log = (text: string): void =>
    console.log(`  ${((performance.now() - beganMs) / 1_000).toFixed(1)} s: ${text}`);
  try {
    return await rollingUpgrade({
      kind: "metastore",
      folder,
      storage,
      log,
      before,
      seed: Number(flags.seed),
      seconds: 60 * Number(flags.minutes),
    });
  } catch (error) {
    return resultFromError(error);
  }
}

process.exit(await main());
