/** Injects EIO, ENOSPC and a hang at every site in the recording of a scenario. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { type Case, randomFor } from "./case.ts";
import type { Disk, Fault } from "./fault-fs.ts";
import { assertBackup, assertRecovers } from "./power-failures.ts";
import { type Command, Member, STORAGE_FAILURE_EXIT_CODE, WAIT_LIMIT_MS } from "./program.ts";
import { type PreparedRun, type Recordings, SETTLE_MS } from "./recordings.ts";
import {
  backingUp,
  type FaultWindow,
  restore,
  type Scenario,
  type SingleScenario,
  type TrioScenario,
} from "./scenarios.ts";
import { type Setup, setups, startRestore, startSingle } from "./setup.ts";
import { ELECTION_TIMEOUT_MS, Trio } from "./trio.ts";
import { persist } from "./workload.ts";

/** The longest time that a write may take while one disk of three is sick. */
const RESUME_LIMIT_MS = 5 * ELECTION_TIMEOUT_MS;
/** How long the fault of a single member lasts. */
const SINGLE_FAULT_MS = 1_000;
/** Number of election timeouts that a fault in a cluster lasts. A hang outlasts the time within which writes must resume. */
const trioFaultTimeouts = { EIO: 1, ENOSPC: 1, hang: 6 } as const;
const PROBE_INTERVAL_MS = 100;
/** Number of runs in which a fault may fail to fire, because the order of background operations varies. */
const ATTEMPTS_MAX = 4;
/** How long the last run waits for its fault. A recording can include the change log's scan, which a timer starts every 10 s. */
const LAST_SETTLE_MS = 12_000;

/** Clusters that have passed a case and can serve for the next, which saves three starts. */
const idleTrios: Trio[] = [];

export async function closeIdleTrios(): Promise<void> {
  await Promise.all(idleTrios.splice(0).map((trio) => trio.close()));
}

/** Returns the site at which the same code works if the log is in the data directory. */
const withoutWalDir = (site: string): string => site.replace(/^(\w+) wal\b/, "$1 data/member/wal");

/** Returns the cases for the sites that no earlier setup has in the same scenario. */
export async function siteCases(
  recordings: Recordings,
  scenario: Scenario,
  setup: Setup,
  seed: number,
): Promise<Case[]> {
  const counts = await countSites(recordings, scenario, setup);
  for (const earlier of setups.slice(0, setups.indexOf(setup))) {
    if (scenario.hasSitesPerEngine && earlier.engine !== setup.engine) continue;
    const covered = new Set([...(await countSites(recordings, scenario, earlier)).keys()].map(withoutWalDir));
    for (const site of counts.keys()) if (covered.has(withoutWalDir(site))) counts.delete(site);
  }
  return [...counts].flatMap(([site, count]) => {
    const needsSpace = !/^(read|list|remove) /.test(site);
    return (needsSpace ? (["EIO", "ENOSPC", "hang"] as const) : (["EIO", "hang"] as const)).map((kind) => {
      const title = `${kind} at "${site}"`;
      const run = async (): Promise<string> => {
        let skip = randomFor(seed, title).below(count);
        for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++, skip = 0) {
          const fault = { site, kind, skip, from: scenario.from ?? "" };
          const settleMs = attempt === ATTEMPTS_MAX - 1 ? LAST_SETTLE_MS : SETTLE_MS;
          const outcome = await ("run" in scenario
            ? checkSingle(recordings, scenario, setup, fault, settleMs)
            : checkTrio(recordings, scenario, setup, fault, settleMs, attempt > 0));
          if (outcome !== undefined) return outcome;
        }
        throw new Error(`the fault never fired in ${ATTEMPTS_MAX} runs`);
      };
      return { title, run };
    });
  });
}

async function countSites(
  recordings: Recordings,
  scenario: Scenario,
  setup: Setup,
): Promise<Map<string, number>> {
  const { trace, window } = await recordings.of(scenario, setup);
  const counts = new Map<string, number>();
  for (const site of trace.slice(window.start, window.end)) {
    if (!scenario.foreignSites?.test(site)) counts.set(site, (counts.get(site) ?? 0) + 1);
  }
  return counts;
}

/** Injects a fault when a scenario opens the window. Once the fault fires, it lasts until `whileSick` has finished. */
class Injection implements FaultWindow {
  hasFired = false;
  readonly #disk: Disk;
  readonly #fault: Fault;
  readonly #whileSick: () => Promise<unknown>;
  #ended: Promise<unknown> = Promise.resolve();

  constructor(disk: Disk, fault: Fault, whileSick: () => Promise<unknown>) {
    this.#disk = disk;
    this.#fault = fault;
    this.#whileSick = whileSick;
  }

  async open(): Promise<void> {
    this.#ended = this.#disk.inject(this.#fault).then((hasFired) => {
      this.hasFired = hasFired;
      return hasFired && this.#whileSick().finally(() => this.#disk.heal());
    });
    // `close` reports the error.
    this.#ended.catch(() => undefined);
    // Requests are handled in order, so the fault is in place when this one has its response.
    await this.#disk.position();
  }

  async close(): Promise<void> {
    if (!this.hasFired) await this.#disk.heal();
    await this.#ended;
  }

  /** Runs a scenario and closes the window. Returns false if the scenario failed in a way that the fault explains. */
  async completes(scenario: () => Promise<void>): Promise<boolean> {
    const error = await scenario().catch((caught: Error) => caught);
    await this.close();
    if (error !== undefined && (!this.hasFired || error instanceof assert.AssertionError)) throw error;
    return error === undefined;
  }
}

/** Checks that a process that has failed reports a storage failure with its real cause. */
function assertFailedProperly(program: Command, { kind }: Fault): void {
  assert.notEqual(kind, "hang", `a disk that was only slow made a process fail: ${program.describe()}`);
  assert.equal(program.status, STORAGE_FAILURE_EXIT_CODE, `wrong exit code: ${program.describe()}`);
  const cause = kind === "EIO" ? /EIO|i\/o error|input\/output error/i : /ENOSPC|no space|disk is full/i;
  assert.match(program.output, cause, `the output does not name the cause: ${program.describe()}`);
}

/** Returns the outcome, or undefined if the fault did not fire. */
async function checkSingle(
  recordings: Recordings,
  scenario: SingleScenario,
  setup: Setup,
  fault: Fault,
  settleMs: number,
): Promise<string | undefined> {
  const isFailedSync = fault.site.startsWith("sync ") && fault.kind === "EIO";
  const injectInto = (disk: Disk): Injection => new Injection(disk, fault, () => sleep(SINGLE_FAULT_MS));
  const run = await recordings.prepare(scenario, setup, { keepsHistory: isFailedSync }, injectInto);
  const { disk, workload } = run;
  const injection = run.window as Injection;
  try {
    const isComplete = await injection.completes(async () => {
      const member = await scenario.run(run);
      if (!injection.hasFired) await sleep(settleMs);
      await member.stop();
    });
    if (!injection.hasFired) return undefined;
    if (isComplete && fault.kind === "hang") return "continued";
    const hasFailed = await hasLastProcessFailed(run, fault);
    await run.killAll();
    if (scenario === backingUp) await assertBackup(disk, !hasFailed);
    if (scenario === restore && run.programs.length === 1)
      await startRestore(setup, disk, run.backup).succeed();
    await assertRecovers(startSingle(setup, disk), workload);
    if (isFailedSync) {
      // The data of a failed sync is readable but not durable. A member that has relied on it loses writes now.
      const copy = await recordings.fs.createDisk({}, disk, {
        position: await disk.position(),
        survivors: "none",
      });
      await assertRecovers(startSingle(setup, copy), workload).finally(() => copy.remove());
    }
    return hasFailed ? "exited and recovered" : "continued";
  } finally {
    await run.killAll();
    await disk.remove();
  }
}

/** Checks that the process that met the fault has either failed properly, or works now that the disk is healthy. */
async function hasLastProcessFailed({ programs, workload }: PreparedRun, fault: Fault): Promise<boolean> {
  const program = programs.at(-1)!;
  if (program instanceof Member) {
    await persist(WAIT_LIMIT_MS, async () => program.isRunning && (await workload.write(program.client, 1)));
  }
  if (program.isRunning || program.status === 0) return false;
  assertFailedProperly(program, fault);
  return true;
}

/** Returns the outcome, or undefined if the fault did not fire. */
async function checkTrio(
  recordings: Recordings,
  scenario: TrioScenario,
  setup: Setup,
  fault: Fault,
  settleMs: number,
  isRetry: boolean,
): Promise<string | undefined> {
  // Some sites occur only once in a data directory, such as those of the change log's first file. A retry therefore begins as the
  // recording did, with a new cluster whose subject has been restarted.
  const idle = isRetry ? -1 : idleTrios.findIndex((trio) => trio.setup === setup);
  const trio = idle < 0 ? await Trio.start(recordings.fs, setup, {}) : idleTrios.splice(idle, 1)[0]!;
  try {
    if (isRetry) {
      await trio.subject.stop();
      await trio.restartSubject().ready();
    }
    let slowestMs = 0;
    const injection = new Injection(trio.disk, fault, async () => {
      slowestMs = await probeWrites(trio, trioFaultTimeouts[fault.kind] * ELECTION_TIMEOUT_MS);
    });
    await injection.completes(async () => {
      await scenario.runInTrio(trio, injection);
      if (!injection.hasFired) await sleep(settleMs);
    });
    const { workload, subject, healthy } = trio;
    await persist(WAIT_LIMIT_MS, () => workload.write(healthy[0].client, 1));
    await persist(WAIT_LIMIT_MS, async () => subject.isRunning && (await workload.verify(subject.client)));
    const hasExited = !subject.isRunning;
    if (hasExited) {
      assertFailedProperly(subject, fault);
      await trio.restartSubject().ready();
    }
    for (const member of [trio.subject, ...healthy])
      await persist(WAIT_LIMIT_MS, () => workload.verify(member.client));
    await persist(WAIT_LIMIT_MS, () => workload.compact(healthy[0].client));
    if (!injection.hasFired) {
      await trio.close();
      return undefined;
    }
    // After a lack of space, a member postpones its snapshots, which the next case may need.
    if (!hasExited && fault.kind !== "hang") {
      await subject.kill();
      await trio.restartSubject().ready();
    }
    idleTrios.push(trio);
    const timeouts = Math.ceil(slowestMs / ELECTION_TIMEOUT_MS);
    return `${hasExited ? "exited and recovered" : "continued"}, writes within ${timeouts} election timeouts`;
  } catch (error) {
    await trio.close();
    throw error;
  }
}

/** Writes through a healthy member for `durationMs`, and returns the longest time that a write took, with its retries. */
async function probeWrites(trio: Trio, durationMs: number): Promise<number> {
  let slowestMs = 0;
  for (
    const endMs = performance.now() + durationMs;
    performance.now() < endMs;
    await sleep(PROBE_INTERVAL_MS)
  ) {
    const startMs = performance.now();
    // The key is outside the workload's range. Deleting it goes through the log, but does not change the revision.
    const write = (): Promise<unknown> =>
      trio.healthy[1].client.kv.delete("~probe", { timeoutMs: RESUME_LIMIT_MS });
    const error = await persist(RESUME_LIMIT_MS, write).catch((caught: Error) => caught);
    slowestMs = Math.max(slowestMs, performance.now() - startMs);
    assert.ok(
      error === undefined && slowestMs <= RESUME_LIMIT_MS,
      `writes did not resume within ${RESUME_LIMIT_MS} ms (${error?.message ?? "too slow"}); ${trio.subject.describe()}`,
    );
  }
  return slowestMs;
}
