/** Crashes a member or a recorder while it thins its change log, for the suites that compare the log with a model. */

import {
  closeSync,
  cpSync,
  fsyncSync,
  openSync,
  readdirSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  watch,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../src/lib/prng.ts";
import { until } from "../../support/harness/polling.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { FaultFs, FuseUnavailable, type PowerFailure } from "./fault-fs.ts";

/** The unsynced changes that survive each kind of crash. */
export const crashes = {
  kill: "all",
  "power failure without unsynced changes": "none",
  "power failure with unsynced names": "names",
  "power failure with torn writes": "random",
} as const satisfies Record<string, PowerFailure["survivors"]>;

export interface Victim {
  /** The folder with the change files. */
  readonly folder: string;
  start(): Promise<unknown>;
  kill(): Promise<unknown>;
  /** Adds versions that can be thinned to the log. It is called until thinning begins. */
  load(): Promise<unknown>;
}

const THINNED_NAME = /\.\d+\.changes$/;
/** Slow syncs make it likely that the crash falls between an operation and its sync. */
const SYNC_DELAY_MS = 10;
const WAIT_MS = 300_000;

/** Mounts the file system for the crashes, or exits and reports the suite as skipped. */
export function mountOrSkip(suite: string): Promise<FaultFs> {
  return FaultFs.mount().catch((error) => {
    if (error instanceof FuseUnavailable) process.exit(skipSuite(suite, error.message));
    throw error;
  });
}

/**
 * Restarts the victim with its folder on `fs`, and kills it within a few syncs after a thinned file has appeared. Then starts it on
 * what survives. Returns a description of the last operation before the crash.
 */
export async function crashWhileThinning(
  fs: FaultFs,
  victim: Victim,
  survivors: PowerFailure["survivors"],
  prng: Prng,
): Promise<string> {
  const { folder } = victim;
  await victim.kill();
  const disk = await fs.createDisk({ keepsHistory: true, syncDelayMs: SYNC_DELAY_MS });
  copyDurably(folder, disk.path);
  rmSync(folder, { recursive: true });
  symlinkSync(disk.path, folder);
  await victim.start();
  await killWhileThinning(victim, prng.below(4 * SYNC_DELAY_MS));
  const trace = await disk.trace();
  const remains = await fs.createDisk({}, disk, {
    position: trace.length,
    survivors,
    seed: prng.below(2 ** 32),
  });
  unlinkSync(folder);
  cpSync(remains.path, folder, { recursive: true });
  for (const each of [remains, disk]) await each.remove();
  await victim.start();
  return String(trace.at(-1));
}

async function killWhileThinning(victim: Victim, delayMs: number): Promise<void> {
  const oldNames = readdirSync(victim.folder);
  let killed: Promise<unknown> | undefined;
  const watcher = watch(victim.folder, (_, name) => {
    if (name !== null && THINNED_NAME.test(name) && !oldNames.includes(name))
      killed ??= sleep(delayMs).then(() => victim.kill());
  });
  try {
    await until(() => victim.load().then(() => killed !== undefined), "a file is thinned", WAIT_MS);
    await killed;
  } finally {
    watcher.close();
  }
}

function copyDurably(source: string, target: string): void {
  cpSync(source, target, { recursive: true });
  for (const name of [...readdirSync(target), "."]) {
    const descriptor = openSync(join(target, name), "r");
    fsyncSync(descriptor);
    closeSync(descriptor);
  }
}
