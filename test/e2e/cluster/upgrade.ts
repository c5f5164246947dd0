/**
 * Upgrades a cluster member by member while clients use it:
 * npm test -- upgrade [--from REV | --program PATH] [--minutes 2] [--storage memory|rocksdb|mixed] [--seed 1] [--keep]
 *
 * By default the cluster starts with the working tree's build and moves to a copy that has one more cluster version. With --from
 * (a revision, which is built) or --program (a bin/run.js) it moves from that build, which must support only older cluster
 * versions, to the working tree's. Runs on both engines unless --storage is given. Requires `npm run build`.
 * Ends with "N passed, N failed, N skipped".
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { clusterVersionKnown, clusterVersionText } from "../../../src/server/state/index.ts";
import {
  buildNextVersion,
  buildRevision,
  checkBuild,
  hasRevision,
  nextVersionText,
  repositoryRoot,
} from "../../support/harness/index.ts";
import { type Storage, storageOf } from "../../support/harness/storages.ts";
import { report, resultFromError } from "./report.ts";
import { rollingUpgrade } from "./scenarios/rolling-upgrade.ts";
import type { ScenarioResult } from "./scenarios/scenario.ts";

const { values: flags } = parseArgs({
  options: {
    from: { type: "string" },
    program: { type: "string" },
    minutes: { type: "string", default: "2" },
    storage: { type: "string" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    keep: { type: "boolean", default: false },
  },
});

/** The two builds of an upgrade. */
interface Builds {
  readonly description: string;
  readonly before: string;
  readonly after: string;
  /** The name of the cluster version that the upgrade must reach. */
  readonly finalVersion: string;
  remove(): void;
}

function prepareBuilds(folder: string): Builds {
  const current = join(repositoryRoot, "bin", "run.js");
  const toCurrent = { after: current, finalVersion: clusterVersionText(clusterVersionKnown) };
  if (flags.program !== undefined) {
    return {
      ...toCurrent,
      description: `from ${flags.program} to the working tree`,
      before: flags.program,
      remove() {},
    };
  }
  if (flags.from !== undefined) {
    const { name, program, remove } = buildRevision(flags.from, folder);
    return { ...toCurrent, description: `from ${name} to the working tree`, before: program, remove };
  }
  const description = "from the working tree to a copy with one more cluster version";
  return {
    description,
    before: current,
    after: buildNextVersion(folder),
    finalVersion: nextVersionText,
    remove() {},
  };
}

async function main(): Promise<number> {
  const engines: readonly Storage[] =
    flags.storage === undefined ? ["memory", "rocksdb"] : [storageOf(flags.storage)];
  if (flags.from !== undefined && !hasRevision(flags.from))
    throw new Error(
      `revision ${flags.from} is not in this clone; check its name, or run git fetch --unshallow`,
    );
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-upgrade-"));
  const builds = prepareBuilds(folder);
  let failed = 0;
  try {
    for (const storage of engines) {
      console.log(`\n${builds.description}, ${storage}, seed ${flags.seed}`);
      const hasPassed = report(await upgrade(builds, join(folder, storage), storage));
      console.log(`  ${hasPassed ? "passed" : "FAILED"}`);
      if (!hasPassed) failed++;
    }
  } finally {
    builds.remove();
  }
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${engines.length - failed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

async function upgrade(
  { before, after, finalVersion }: Builds,
  folder: string,
  storage: Storage,
): Promise<ScenarioResult> {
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
      after,
      finalVersion,
      seed: Number(flags.seed),
      seconds: 60 * Number(flags.minutes),
    });
  } catch (error) {
    return resultFromError(error);
  }
}

// Exit explicitly. Node 20 sometimes spins forever on a request that it has lost, instead of exiting when the
// event loop is empty.
process.exit(await main());
