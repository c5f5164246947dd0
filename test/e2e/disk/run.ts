/**
 * `npm test -- disk` runs members on a file system that fails. It needs Linux, root, /dev/fuse and Go.
 *
 * - `--only REGEX`: selects groups, which are named `PART SETUP [SCENARIO]`, as in `--only '^power rocksdb'`.
 * - `--case REGEX`: selects cases by their title. `--list` prints the titles instead of running the cases.
 * - `--sample`: runs what CI runs. `--shard I/N` runs part I of N, and every part runs the controls.
 * - `--seed N`: chooses the power failures, the damage, and which operation at a site fails.
 * - `--power-failures N`, `--flips N`, `--jobs N`: the number of power failures, of bit flips in each kind of file, and of
 *   concurrent cases.
 *
 * `faultfs/` is a FUSE file system in memory, which traces every operation and knows what a sync has made durable. Each scenario
 * first runs on a healthy disk. All cases derive from these recordings, so a new file or operation is tested as soon as a scenario
 * reaches it. These are the parts:
 *
 * - `sites`: A site is an operation and a path without its numbers. Each gets one EIO, a hang, and ENOSPC if it can need space.
 *   The process must continue, or exit with code 74 and name the cause, and must restart with every acknowledged write. After a
 *   failed sync it must also survive a power failure, because Linux keeps that data readable without ever writing it. In a
 *   cluster, no write through a healthy member may take more than five election timeouts, which needs a host with idle cores.
 * - `power`: A member starts on what a power failure could leave at a random point of a recording. A follower starts alone, so
 *   that its peers cannot replace what it has lost.
 * - `damage`: One file has a bit flipped, is truncated or is removed. The member must serve the right data, report the corruption,
 *   or fail to start without changing any file.
 * - `control`: The disk ignores syncs, and the check of a power failure must report lost writes.
 */

import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/build.ts";
import { killAllPrograms } from "../../support/harness/program.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { type Case, shardOf } from "./case.ts";
import { damageCases } from "./damage.ts";
import { FaultFs, FuseUnavailable } from "./fault-fs.ts";
import { controlCase, powerFailureCases } from "./power-failures.ts";
import { Recordings } from "./recordings.ts";
import { leading, scenariosOf } from "./scenarios.ts";
import { setups } from "./setup.ts";
import { closeIdleTrios, siteCases } from "./sites.ts";

/** Cases that share a recording. The group's name is known before that recording is made. */
interface Group {
  readonly name: string;
  cases(recordings: Recordings): Promise<Case[]>;
}

/** The options of `--sample`. It has no time limit that a slow host could miss, and only sites that every run reaches. */
const sample = {
  only: "^(control memory|damage memory|sites memory serving|power (memory|rocksdb\\+wal-dir) serving)$",
  case: '^(control|power)|flip .*(wal|snap)$|EIO at "sync \\S*\\.wal"|ENOSPC at "write .*snap/|hang at "write \\S*\\.wal"',
  "power-failures": "6",
  flips: "1",
};

const { values: given } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    case: { type: "string", default: "" },
    shard: { type: "string", default: "1/1" },
    seed: { type: "string", default: process.env["METASTORE_SEED"] ?? "1" },
    "power-failures": { type: "string", default: "1000" },
    flips: { type: "string", default: "3" },
    jobs: { type: "string", default: "4" },
    sample: { type: "boolean", default: false },
    list: { type: "boolean", default: false },
  },
});
const values = given.sample ? { ...given, ...sample } : given;

function integerOf(name: string, text: string | undefined): number {
  if (!/^\d+$/.test(text ?? ""))
    throw new Error(`--${name} must consist of whole numbers, but got "${text}"`);
  return Number(text);
}

const seed = integerOf("seed", values.seed);
const [shard, shardCount] = [0, 1].map((i) => integerOf("shard", values.shard.split("/")[i])) as [
  number,
  number,
];
if (shard < 1 || shard > shardCount)
  throw new Error(`--shard must be I/N with I from 1 to N, but got "${values.shard}"`);

function selectGroups(): Group[] {
  const isSelected = ({ name }: { name: string }): boolean => new RegExp(values.only).test(name);
  const runs = setups.flatMap((setup) => scenariosOf(setup).map((scenario) => ({ setup, scenario })));
  // A leader writes the same files as a single member, whose power failures no peer can make up for.
  const powerRuns = runs
    .filter(({ scenario }) => scenario !== leading)
    .map((run) => ({ ...run, name: `power ${run.setup.name} ${run.scenario.name}` }))
    .filter(isSelected);
  const count = Math.ceil(integerOf("power-failures", values["power-failures"]) / powerRuns.length);
  const flipCount = integerOf("flips", values.flips);
  const groups: Group[] = [
    ...setups.slice(0, 2).map((setup) => ({
      name: `control ${setup.name}`,
      cases: async (recordings: Recordings) => [controlCase(recordings, setup)],
    })),
    ...powerRuns.map(({ name, scenario, setup }) => ({
      name,
      cases: (recordings: Recordings) => powerFailureCases(recordings, scenario, setup, { seed, count }),
    })),
    ...setups.map((setup) => ({
      name: `damage ${setup.name}`,
      cases: (recordings: Recordings) => damageCases(recordings, setup, { seed, flipCount }),
    })),
    ...runs.map(({ scenario, setup }) => ({
      name: `sites ${setup.name} ${scenario.name}`,
      cases: (recordings: Recordings) => siteCases(recordings, scenario, setup, seed),
    })),
  ];
  return groups.filter(isSelected);
}

let passed = 0;
const failures: string[] = [];

function fail(title: string, error: unknown): void {
  failures.push(title);
  const text = error instanceof Error ? error.message : String(error);
  console.log(`FAILED ${title}\n${text.replace(/^/gm, "    ")}`);
}

async function runGroup(group: Group, recordings: Recordings): Promise<void> {
  const startMs = performance.now();
  const queue = (await group.cases(recordings))
    // Every shard runs the controls, which prove that its checks can fail.
    .filter((each) => group.name.startsWith("control ") || shardOf(group.name, each, shardCount) === shard)
    .map((each) => ({ ...each, title: `${group.name}: ${each.title}` }))
    .filter(({ title }) => new RegExp(values.case).test(title));
  if (values.list) return queue.forEach(({ title }) => void console.log(title));
  const outcomes = new Map<string, number>();
  const work = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      let outcome = "FAILED";
      try {
        outcome = await next.run();
        passed++;
      } catch (error) {
        fail(next.title, error);
      }
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: integerOf("jobs", values.jobs) }, work));
  await closeIdleTrios();
  const totals = [...outcomes].map(([outcome, count]) => `${count} ${outcome}`).join("; ");
  console.log(
    `${group.name} (${((performance.now() - startMs) / 1_000).toFixed(0)} s): ${totals || "no cases"}`,
  );
}

async function main(): Promise<void> {
  checkBuild();
  const fs = await FaultFs.mount();
  const abort = (): void => {
    killAllPrograms();
    void fs.close().finally(() => process.exit(1));
  };
  process.once("SIGINT", abort).once("SIGTERM", abort);
  console.log(`seed ${seed}`);
  try {
    const recordings = new Recordings(fs);
    for (const group of selectGroups())
      await runGroup(group, recordings).catch((error) => fail(group.name, error));
  } finally {
    await fs.close();
  }
  if (values.list) return;
  for (const title of failures) console.log(`failed with --seed ${seed}: ${title}`);
  process.exitCode = printSummary({ passed, failed: failures.length });
}

await main().catch((error) => {
  if (!(error instanceof FuseUnavailable)) throw error;
  skipSuite("disk", error.message);
});
