/**
 * Entry point of `npm test -- locks`. Five processes compete for a lock and an election on a cluster of three
 * members under faults.
 *
 * Options: `[--minutes 5] [--seed 1] [--control]`.
 *
 * Three contenders use MetaStore's client, two of them with clocks that run 8 % slow, and two use Go's `concurrency` package.
 * Contenders are paused for longer than their TTL. Periods with and without faults of the members alternate, because a new leader
 * extends leases and would hide a signal that is aborted too late.
 *
 * - No holder may see an unaborted signal after a contender with a higher token has acquired. Go's holders have no such signal, so
 *   only their acquisitions count.
 * - Each applied fenced write must carry the token of the key that was first in the queue at that revision.
 * - At least one write of a former holder must reach the server and be rejected.
 * - After the faults, every contender must acquire both the lock and the leadership again.
 *
 * With `--control`, the Node contenders pass `marginMs: 0`. The first check must then find an overlap, and all others must pass,
 * because fencing does not depend on clocks. The control ends soon after the first overlap, so `--minutes` is only its limit.
 */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { checkBuild, repositoryRoot } from "../../support/harness/index.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { printVerdict } from "../../support/harness/summary.ts";
import { Cluster } from "../cluster/harness/index.ts";
import { Nemesis } from "../cluster/nemesis/nemesis.ts";
import { between } from "../cluster/nemesis/targets.ts";
import { findOverlaps, History, type Hold, hostNowMs, queues } from "./checks.ts";
import type { ContenderOptions } from "./contender.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "5" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    control: { type: "boolean", default: false },
  },
});
const seed = Number(flags.seed);
const durationMs = Number(flags.minutes) * 60_000;
if (!Number.isSafeInteger(seed) || !(durationMs > 0))
  throw new Error("--seed must be an integer, and --minutes must be a positive number");

const ttl = 4;
/**
 * A clock at this rate is 348 ms late after one TTL, which the default margin of 400 ms covers. A much smaller
 * error would rarely show in the control, because the leader looks for expired leases only every 500 ms.
 */
const slowClockRate = 0.92;
/** Length of each period with faults of the members, and of each period without. */
const periodMs = 20_000;
const faultNames = ["kill -9, one member", "SIGSTOP", "partition", "compact"];

interface Contender {
  readonly name: string;
  readonly child: ChildProcess;
}

function startContenders(goProgram: string, endpoints: string, holds: Hold[]): Contender[] {
  const start = (name: string, program: string, args: string[]): Contender => {
    const child = spawn(program, args, { cwd: repositoryRoot, stdio: ["pipe", "pipe", "inherit"] });
    // Go's contenders report no time. The time of receipt is later than the acquisition, which is safe to assume.
    createInterface(child.stdout).on("line", (line) =>
      holds.push({ contender: name, fromMs: hostNowMs(), ...JSON.parse(line) }),
    );
    return { name, child };
  };
  const startNode = (number: number, clockRate: number, sharesLease: boolean): Contender => {
    const lease = flags.control ? { ttl, marginMs: 0 } : { ttl };
    const options: ContenderOptions = { endpoints, seed: seed + number, lease, clockRate, sharesLease };
    const args = ["test/e2e/locks/contender.ts", JSON.stringify(options)];
    return start(`node-${number}`, process.execPath, args);
  };
  return [
    startNode(1, 1, false),
    startNode(2, slowClockRate, false),
    startNode(3, slowClockRate, true),
    ...["go-1", "go-2"].map((name) => start(name, goProgram, [endpoints, String(ttl)])),
  ];
}

/** Suspends a random contender from time to time, often for longer than the TTL. Returns the number of pauses. */
async function pauseContenders(contenders: readonly Contender[], leftMs: () => number): Promise<number> {
  const prng = createPrng(seed);
  for (let count = 0; ; count++) {
    await sleep(Math.min(between(prng, 5_000, 15_000), leftMs()));
    if (leftMs() === 0) return count;
    const { child } = contenders[prng.below(contenders.length)]!;
    child.kill("SIGSTOP");
    await sleep(between(prng, ttl * 500, ttl * 1_500));
    child.kill("SIGCONT");
  }
}

/**
 * Alternates between periods with and without faults of the members. A new leader extends leases, so only a
 * stable cluster expires them as early as it may.
 */
async function disturbMembers(
  cluster: Cluster,
  client: MetaStoreClient,
  history: History,
  leftMs: () => number,
): Promise<void> {
  const nextPeriodMs = (): number => Math.min(periodMs, leftMs());
  const counts = new Map<string, number>();
  for (let round = 0; leftMs() > 0; round++) {
    const nemesis = new Nemesis({
      cluster,
      seed: seed * 1_000 + round,
      only: faultNames,
      loggedRevision: () => history.revision,
      compact: (_, revision) => client.kv.compact(revision).then(Boolean, () => false),
    });
    await nemesis.run(nextPeriodMs());
    for (const [name, count] of nemesis.counts) counts.set(name, (counts.get(name) ?? 0) + count);
    await cluster.heal(120_000);
    await sleep(nextPeriodMs());
  }
  for (const [name, count] of counts) console.log(`${count} x ${name}`);
}

/** Waits until every contender has acquired both the lock and the leadership again, which no leftover key may prevent. */
async function untilAllAcquire(contenders: readonly Contender[], holds: readonly Hold[]): Promise<void> {
  const sinceMs = hostNowMs();
  for (const { name } of contenders) {
    for (const queue of queues) {
      await until(
        () => holds.some((hold) => hold.contender === name && hold.queue === queue && hold.fromMs > sinceMs),
        `${name} has acquired the ${queue} without faults`,
        120_000,
      );
    }
  }
}

/** Stops a contender, and throws unless it exits by itself and without an error. */
async function stop({ name, child }: Contender): Promise<void> {
  child.stdin?.end();
  if (child.exitCode === null) await once(child, "close", { signal: AbortSignal.timeout(60_000) });
  if (child.exitCode !== 0) throw new Error(`${name} exited with ${child.exitCode ?? child.signalCode}`);
}

async function compete(folder: string, holds: Hold[], history: History): Promise<void> {
  const goProgram = join(folder, "contender");
  const cwd = join(repositoryRoot, "test/compatibility/clients/go");
  execFileSync("go", ["build", "-o", goProgram, "./contender"], { cwd, stdio: "inherit" });
  const cluster = await Cluster.start({ kind: "metastore", size: 3, folder, seed });
  const endpoints = cluster.members.map(({ endpoint }) => endpoint).join(",");
  const client = connect(endpoints);
  const contenders = startContenders(goProgram, endpoints, holds);
  try {
    client
      .watch(allKeys, { startRevision: 1 })
      .on("event", (event) => history.add(event))
      .on("error", (error) => history.violations.push(`the history is incomplete: ${error.message}`));
    await untilAllAcquire(contenders, holds);
    const endMs = performance.now() + durationMs;
    // The control ends as soon as it has shown both an overlap and a rejected write.
    const isShown = (): boolean => findOverlaps(holds).length > 0 && holds.some(({ fencedOut }) => fencedOut);
    const leftMs = (): number => (flags.control && isShown() ? 0 : Math.max(endMs - performance.now(), 0));
    const [pauses] = await Promise.all([
      pauseContenders(contenders, leftMs),
      disturbMembers(cluster, client, history, leftMs),
    ]);
    console.log(`${pauses} x paused contender`);
    await untilAllAcquire(contenders, holds);
    await Promise.all(contenders.map(stop));
    const { header } = await untilSucceeds(() => client.kv.put("end", ""), 60_000);
    await until(() => history.revision >= header.revision, "the history is complete", 60_000);
  } finally {
    for (const { child } of contenders) child.kill("SIGKILL");
    client.destroy();
    await cluster.close();
  }
}

checkBuild();
console.log(`seed ${seed}, ${flags.minutes} minutes${flags.control ? ", control with marginMs: 0" : ""}`);
const folder = mkdtempSync(join(tmpdir(), "metastore-locks-"));
const holds: Hold[] = [];
const history = new History();
await compete(folder, holds, history).catch((error) =>
  history.violations.push(`the run failed: ${error.stack}`),
);

for (const name of [...new Set(holds.map(({ contender }) => contender))].sort())
  console.log(`${name}: ${holds.filter(({ contender }) => contender === name).length} acquisitions`);
const lost = holds.filter(({ wasLost }) => wasLost).length;
const fencedOut = holds.reduce((sum, hold) => sum + (hold.fencedOut ?? 0), 0);
console.log(
  `${lost} lost while held; ${history.fencedWrites} fenced writes applied, ${fencedOut} rejected by the server`,
);

const overlaps = findOverlaps(holds);
const others = [...history.violations, ...history.findFalseHolds(holds)];
if (fencedOut === 0)
  others.push("no former holder tried to write, so fencing was not tested; raise --minutes");
for (const violation of [...overlaps, ...others]) console.log(`VIOLATION ${violation}`);
// Without the margin, signals must overlap, but fencing must still work.
const hasPassed = others.length === 0 && overlaps.length > 0 === flags.control;
const verdict = flags.control
  ? "the control expects overlaps and no other violation"
  : "no violation is allowed";
console.log(
  `${hasPassed ? "PASS" : "FAIL"}: ${overlaps.length} overlaps, ${others.length} other violations (${verdict})`,
);
if (hasPassed) rmSync(folder, { recursive: true, force: true });
else {
  writeFileSync(join(folder, "holds.json"), JSON.stringify(holds));
  console.log(`data, logs and acquisitions are kept in ${folder}`);
}
process.exit(printVerdict(hasPassed));
