/**
 * Fixtures for the tests of the write-ahead log and of snapshots: a log on a simulated file system, and a
 * seeded workload with a model of what the log must contain after each step.
 */

import { StorageFailure } from "../../../../../src/lib/errors.ts";
import type { Fs } from "../../../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import {
  type ConfState,
  type Entry,
  emptyHardState,
  type HardState,
  type SnapshotMetadata,
} from "../../../../../src/server/raft/index.ts";
import {
  createWal,
  FileSnapshotStore,
  openWal,
  type Wal,
  type WalBatch,
  type WalOptions,
} from "../../../../../src/server/storage/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { SimFs, SimFsError } from "../../../../simulation/environment/disk.ts";

export const walDirectory = "/data/wal";
export const snapshotDirectory = "/data/snap";
export const identity = { clusterId: 0xc1n, memberId: 0xabcn };
export const salt = 0x5eed_5a17;

const confState: ConfState = {
  voters: [identity.memberId, 7n],
  learners: [9n],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/** The options for a log on a given file system, and the failures that the log has reported. */
export interface LogFixture {
  readonly fs: Fs;
  readonly clock: SimClock;
  readonly options: WalOptions;
  readonly failures: StorageFailure[];
  /** Rejects with the log's failure. */
  readonly failed: Promise<never>;
  readonly snapshots: FileSnapshotStore;
}

export function logFixture(fs: Fs, overrides: Partial<WalOptions> = {}): LogFixture {
  const clock = new SimClock();
  const failures: StorageFailure[] = [];
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => undefined);
  const options: WalOptions = {
    fs,
    clock,
    log: silentLogger,
    directory: walDirectory,
    ...identity,
    segmentBytes: 16_384,
    onFailure: (reported) => {
      failures.push(reported);
      failure.reject(reported);
    },
    ...overrides,
  };
  const snapshots = new FileSnapshotStore({ fs, directory: snapshotDirectory, ...identity });
  return { fs, clock, options, failures, failed: failure.promise, snapshots };
}

/** Creates and opens an empty log. */
export async function newLog(
  fs = new SimFs({ seed: 1 }),
  overrides: Partial<WalOptions> = {},
): Promise<LogFixture & { wal: Wal; fs: SimFs }> {
  const fixture = logFixture(fs, overrides);
  await fs.createDirectory(walDirectory);
  await fs.syncDirectory("/data");
  await fs.syncDirectory("/");
  await createWal(fixture.options, salt);
  const { wal } = await openWal(fixture.options);
  return { ...fixture, fs, wal };
}

export function entry(index: number, term: number, data: Uint8Array | string = `entry ${index}`): Entry {
  return { index, term, type: 0, data: typeof data === "string" ? Buffer.from(data) : data };
}

export function entries(from: number, to: number, term = 1): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, term));
}

export function metadata(index: number, term = 1): SnapshotMetadata {
  return { index, term, confState };
}

export function appended(wal: Wal, batch: Partial<WalBatch>): Promise<void> {
  return new Promise((resolve) => wal.append({ hardState: undefined, entries: [], ...batch }, resolve));
}

/** Waits for the pending operations of a SimFs to finish. */
export async function settled(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Converts entries to strings that can be compared and printed. */
export function plain(list: readonly Entry[]): string[] {
  return list.map(
    ({ index, term, type, data }) => `${index}@${term}/${type}:${Buffer.from(data).toString("latin1")}`,
  );
}

/** Returns the chunks of the workload's snapshot at `index`. */
export function snapshotChunks(index: number): Uint8Array[] {
  return [Buffer.from(`state at ${index}`), Buffer.alloc(700, index & 0xff)];
}

/** One step of a workload, and what the log must hold once it is durable. */
export type Step =
  | {
      readonly kind: "append";
      readonly batch: WalBatch;
      readonly isWaitedFor: boolean;
      readonly after: LogModel;
    }
  | { readonly kind: "snapshot"; readonly metadata: SnapshotMetadata; readonly after: LogModel }
  | { readonly kind: "idle"; readonly after: LogModel };

export interface LogModel {
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  readonly snapshot: SnapshotMetadata | undefined;
}

/**
 * Generates a reproducible workload: batches of varied sizes, overwritten tails, votes, commits, snapshots
 * and idle periods.
 */
export function createWorkload(seed: number, steps: number): Step[] {
  const prng = createPrng(seed);
  const workload: Step[] = [];
  let model: LogModel = { entries: [], hardState: emptyHardState, snapshot: undefined };
  const base = (): number => model.snapshot?.index ?? 0;
  const last = (): number => base() + model.entries.length;
  const data = (): Uint8Array => {
    const choice = prng.below(40);
    if (choice === 0) return Buffer.alloc(3000);
    if (choice === 1) return Buffer.alloc(20_000, prng.below(256));
    if (choice < 5) return Buffer.alloc(600 + prng.below(1200), prng.below(2) * prng.below(256));
    return Buffer.from(`value ${prng.below(1e9)}`.repeat(1 + prng.below(6)));
  };
  while (workload.length < steps) {
    const choice = prng.below(100);
    if (choice < 4) {
      workload.push({ kind: "idle", after: model });
    } else if (choice < 7 && model.hardState.commit > base()) {
      const index = model.hardState.commit;
      const term = model.entries[index - base() - 1]!.term;
      model = { ...model, entries: model.entries.slice(index - base()), snapshot: metadata(index, term) };
      workload.push({ kind: "snapshot", metadata: model.snapshot!, after: model });
    } else {
      let { term, vote, commit } = model.hardState;
      let from = last() + 1;
      if (choice < 12) {
        term += 1 + prng.below(2);
        vote = BigInt(prng.below(3));
        from = commit + 1 + prng.below(last() - commit + 1);
      }
      if (term === 0) term = 1;
      const count = choice < 18 ? 0 : 1 + prng.below(4);
      const added = Array.from({ length: count }, (_, i) => entry(from + i, term, data()));
      const kept = count === 0 ? model.entries : [...model.entries.slice(0, from - base() - 1), ...added];
      if (prng.below(3) > 0) commit += prng.below(base() + kept.length - commit + 1);
      const hardState = prng.below(5) > 0 || choice < 12 ? { term, vote, commit } : undefined;
      model = { ...model, entries: kept, hardState: hardState ?? model.hardState };
      const isWaitedFor = prng.below(5) < 3;
      workload.push({ kind: "append", batch: { hardState, entries: added }, isWaitedFor, after: model });
    }
  }
  return workload;
}

export interface WorkloadRun {
  /** Number of steps, counted from the first, that have been acknowledged as durable. */
  acknowledged: number;
  isFinished: boolean;
  readonly fixture: LogFixture;
}

/** Runs the workload until it ends, the file system crashes or something fails. */
export async function runWorkload(fs: SimFs, workload: readonly Step[]): Promise<WorkloadRun> {
  const fixture = logFixture(fs);
  const run: WorkloadRun = { acknowledged: 0, isFinished: false, fixture };
  const work = drive(run, fs, workload).catch((error: unknown) => {
    if (!(error instanceof StorageFailure || error instanceof SimFsError)) throw error;
  });
  await Promise.race([work, fs.crashed]);
  return run;
}

async function drive(run: WorkloadRun, fs: SimFs, workload: readonly Step[]): Promise<void> {
  const { options, clock, snapshots } = run.fixture;
  await fs.createDirectory(walDirectory);
  await fs.createDirectory(snapshotDirectory);
  await fs.syncDirectory("/data");
  await fs.syncDirectory("/");
  await createWal(options, salt);
  const { wal } = await openWal(options);
  for (const [i, step] of workload.entries()) {
    const acknowledge = (): void => {
      run.acknowledged = i + 1;
    };
    if (step.kind === "idle") {
      await settled();
      clock.advance(60);
      await settled();
    } else if (step.kind === "snapshot") {
      await snapshots.write(step.metadata, snapshotChunks(step.metadata.index));
      await wal.appendSnapshotRecord(step.metadata);
      acknowledge();
      wal.release(step.metadata.index);
      await snapshots.removeBefore(step.metadata.index);
    } else if (step.isWaitedFor) {
      const isDone = new Promise<void>((resolve) => wal.append(step.batch, resolve));
      clock.runDeferred();
      await Promise.race([isDone, run.fixture.failed]);
      acknowledge();
    } else {
      wal.append(step.batch, acknowledge);
    }
  }
  await wal.close();
  run.isFinished = true;
}
