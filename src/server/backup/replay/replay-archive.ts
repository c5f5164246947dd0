/**
 * Rebuilds a past state of a cluster from one chain of an archive: it loads the base, and applies the log entries that
 * follow with the members' own state machine. See ../DESIGN.md.
 */

import { type ArchivedEntry, type Checkpoint, UnknownFieldError } from "../../../codec/index.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { SystemClock } from "../../../lib/clock.ts";
import { StorageFailure, UsageError } from "../../../lib/errors.ts";
import { upgradeBase } from "../../../migrations/backup/index.ts";
import { applyEarlierEntries } from "../../../migrations/state/index.ts";
import type { Entry } from "../../raft/index.ts";
import { decodeStateChunk, type StateMachine } from "../../state/index.ts";
import { readSnapshot } from "../../storage/index.ts";
import { encodeStateBackup } from "../offline-backup.ts";
import { type HistoryOptions, ReplayedHistory } from "./replayed-history.ts";
import { type ScratchOptions, ScratchState } from "./scratch-state.ts";
import { commitTimeOf, mayJump, TimeCut } from "./time-cut.ts";

/** Maximum number of entries that are applied between two checks of the memory and of cancellation. */
const BATCH_ENTRIES_MAX = 1_000;
/** The time by which a restored point may precede the target without a check that the clock has not skipped it. */
const PRECISION_MS = 1_000;
/** If an archive shows no time for this long before the target, that check also reads the rest of the chain. */
const SILENCE_MS_MAX = 10_000;

/** What follows a base. The `entries` and `checkpoint` events of Archive.Follow have this form. */
export type ArchiveRecord =
  | { readonly kind: "entries"; readonly entries: readonly ArchivedEntry[] }
  | ({ readonly kind: "checkpoint" } & Checkpoint);

/** One chain of an archive. `base` is read to its end before `records` is started. Errors of both propagate. */
export interface ReplaySource {
  /** Identifies the chain in messages. */
  readonly name: string;
  /** The bytes of the `baseData` events. */
  readonly base: AsyncIterable<Uint8Array>;
  /** The time of the `baseStart` event. */
  readonly baseTimeMs: number;
  readonly records: AsyncIterable<ArchiveRecord>;
}

export type ReplayTarget =
  | {
      readonly kind: "latest";
      /** Ends the replay at this revision, or at the base if that is later. */
      readonly revisionMax?: number;
    }
  | {
      readonly kind: "time";
      readonly timeMs: number;
      /** Points of any chain that may show that the clock had jumped over the target. */
      readonly returns?: readonly Pick<ReplayPoint, "index" | "timeMs">[];
    }
  | { readonly kind: "revision"; readonly revision: number };

/** How far a replay has come. */
export interface ReplayPoint {
  readonly index: number;
  readonly revision: number;
  /** The latest time that the archive shows up to this point. */
  readonly timeMs: number;
}

/** The result of a replay. It can be used only until the callback that receives it has finished. */
export interface ReplayedState {
  readonly clusterId: bigint;
  readonly point: ReplayPoint;
  readonly state: StateMachine;
  /** Yields an ordinary backup of the state, for `saveBackup`. */
  backup(): AsyncIterable<Uint8Array>;
  /**
   * Compacts the state up to `compactRevision`, and returns its hash as HashKV computes it. Returns undefined if the
   * state is already compacted further, or ends before that revision.
   */
  hashKv(compactRevision: number): Promise<number | undefined>;
}

export interface ReplayOptions extends ScratchOptions {
  readonly source: ReplaySource;
  readonly target: ReplayTarget;
  /** If set, the backup also has the changes that were compacted since the base, and no value that an erasure covers. */
  readonly history?: HistoryOptions;
  /** Called after each batch of entries. */
  readonly onProgress?: (point: ReplayPoint) => void;
}

/**
 * Replays a chain up to the target, and passes the result to `use`. Temporary files are removed in any case.
 *
 * @throws UsageError if the chain does not contain the target, is from a newer release or does not fit in memory.
 * @throws StorageFailure if the chain is corrupt or has a gap.
 */
export async function replayArchive<Result>(
  options: ReplayOptions,
  use: (replayed: ReplayedState) => Promise<Result>,
): Promise<Result> {
  const { source, clock } = options;
  const history = options.history && new ReplayedHistory(options.history, clock);
  let excluded: readonly ByteString[] = [];
  const scratch = new ScratchState(options, history && ((state) => history.attach(state, excluded)));
  const hold = clock instanceof SystemClock ? clock.holdProcess() : undefined;
  try {
    const { header, chunks } = await readSnapshot(source.base, `the base of ${source.name}`);
    const base = withFirstSeen(upgradeBase(chunks), (first) => {
      excluded = decodeStateChunk(first).meta?.excluded?.prefixes ?? [];
    });
    await scratch.load(base, header.metadata).finally(() => chunks.return());
    const point = await new Replay(scratch, options).run();
    const { state } = scratch;
    const kept = (await history?.finish()) ?? { excluded, files: [] };
    async function* backup(): AsyncGenerator<Uint8Array> {
      for await (const piece of encodeStateBackup(state, header, clock, point.timeMs, kept)) {
        scratch.assertIntact();
        yield piece;
      }
      scratch.assertIntact();
    }
    const hashKv = async (compactRevision: number): Promise<number | undefined> => {
      const { store } = state;
      if (compactRevision < store.compactRevision || compactRevision > point.revision) return undefined;
      if (compactRevision > store.compactRevision) store.compact(compactRevision);
      await store.compactionFinished();
      const { hash } = await store.hashKv(0);
      scratch.assertIntact();
      return hash;
    };
    return await use({ clusterId: header.clusterId, point, state, backup, hashKv });
  } catch (error) {
    if (!(error instanceof UnknownFieldError)) throw error;
    throw new UsageError(
      `${source.name} contains a command from a newer MetaStore release: ${error.message}`,
      "Use the release that the cluster ran, or a later one.",
    );
  } finally {
    await scratch
      .close()
      .finally(() => history?.close())
      .finally(() => hold?.cancel());
  }
}

async function* withFirstSeen<T>(items: AsyncIterable<T>, onFirst: (item: T) => void): AsyncGenerator<T> {
  let isFirst = true;
  for await (const item of items) {
    if (isFirst) onFirst(item);
    isFirst = false;
    yield item;
  }
}

/** Applies the records that follow a loaded base. */
class Replay {
  readonly #scratch: ScratchState;
  readonly #options: ReplayOptions;
  readonly #revisionMax: number;
  readonly #cut: TimeCut | undefined;
  /** The index of the last entry that has been read. It may not be applied yet. */
  #readIndex: number;
  #timeMs: number;

  constructor(scratch: ScratchState, options: ReplayOptions) {
    const { target, source } = options;
    const { appliedIndex, commitTimes } = scratch.state;
    this.#scratch = scratch;
    this.#options = options;
    this.#revisionMax =
      target.kind === "revision"
        ? target.revision
        : ((target.kind === "latest" ? target.revisionMax : undefined) ?? Number.POSITIVE_INFINITY);
    this.#cut =
      target.kind === "time"
        ? new TimeCut(target.timeMs, source.baseTimeMs, commitTimes.latestTimeMs)
        : undefined;
    this.#readIndex = appliedIndex;
    this.#timeMs = source.baseTimeMs;
  }

  async run(): Promise<ReplayPoint> {
    const { target, source } = this.#options;
    const isEarlier =
      target.kind === "time" ? target.timeMs < source.baseTimeMs : this.#revision > this.#revisionMax;
    if (isEarlier && target.kind !== "latest") throw this.#outOfRange("starts");
    if (this.#revision >= this.#revisionMax) return this.#point;
    const records = source.records[Symbol.asyncIterator]();
    try {
      while (this.#revision < this.#revisionMax && this.#cut?.passedMs === undefined) {
        const { done, value: record } = await records.next();
        this.#scratch.assertIntact();
        if (done === true) {
          if (target.kind === "latest") break;
          throw this.#outOfRange("ends");
        }
        if (record.kind === "entries") await this.#applyEntries(record.entries);
        else this.#verifyCheckpoint(record);
      }
      if (target.kind === "time" && target.timeMs - this.#point.timeMs > PRECISION_MS)
        await this.#assertNotSkipped(records, target);
    } finally {
      await records.return?.();
    }
    return this.#point;
  }

  get #revision(): number {
    return this.#scratch.state.store.currentRevision;
  }

  get #point(): ReplayPoint {
    const timeMs = this.#cut?.reachedMs ?? this.#timeMs;
    return { index: this.#scratch.state.appliedIndex, revision: this.#revision, timeMs };
  }

  async #applyEntries(entries: readonly ArchivedEntry[]): Promise<void> {
    for (const { index } of entries) {
      if (index !== ++this.#readIndex)
        throw this.#corrupt(`entry ${index} follows entry ${this.#readIndex - 1}`);
    }
    const selected = this.#cut?.select(entries) ?? entries;
    for (let at = 0; at < selected.length && this.#revision < this.#revisionMax;) {
      // An entry that may jump is applied alone. Any other creates at most one revision, so a batch cannot pass the target.
      const before = this.#revision;
      const batch = selected.slice(at, at + Math.min(BATCH_ENTRIES_MAX, this.#revisionMax - before));
      const jumpAt = batch.findIndex(mayJump);
      if (jumpAt >= 0) batch.length = Math.max(1, jumpAt);
      await applyEarlierEntries(this.#scratch, batch as readonly Entry[]);
      if (this.#revision > this.#revisionMax) throw this.#skipped(before);
      at += batch.length;
      this.#timeMs = batch.at(-1)!.timeMs;
      this.#options.onProgress?.(this.#point);
    }
  }

  #verifyCheckpoint({ index, revision, timeMs }: Checkpoint): void {
    if (index !== this.#readIndex)
      throw this.#corrupt(`the checkpoint of entry ${index} follows entry ${this.#readIndex}`);
    if (index === this.#scratch.state.appliedIndex && revision !== this.#revision)
      throw this.#corrupt(
        `entry ${index} gives revision ${this.#revision}, but the member had revision ${revision}`,
      );
    this.#cut?.onCheckpoint(timeMs);
    this.#timeMs = timeMs;
  }

  /**
   * Throws if the clock returns to before the target later in the log. The replay has then stopped where the clock
   * jumped ahead, which can be hours before the time that the user means.
   */
  async #assertNotSkipped(
    records: AsyncIterator<ArchiveRecord>,
    { timeMs: targetMs, returns = [] }: Extract<ReplayTarget, { kind: "time" }>,
  ): Promise<void> {
    const reached = this.#point;
    const passedMs = this.#cut!.passedMs!;
    // Two clocks may differ slightly without having jumped.
    const isReturn = (timeMs: number | undefined) =>
      timeMs !== undefined && timeMs < passedMs - SILENCE_MS_MAX;
    // A later time before the one reached means that the clock went back, which does not affect the target.
    let earlierMs = returns.find(
      ({ index, timeMs }) => index > reached.index && timeMs >= reached.timeMs && isReturn(timeMs),
    )?.timeMs;
    while (earlierMs === undefined && targetMs - reached.timeMs > SILENCE_MS_MAX) {
      const { done, value: record } = await records.next();
      if (done === true) break;
      this.#scratch.assertIntact();
      const timesMs = record.kind === "entries" ? record.entries.map(commitTimeOf) : [record.timeMs];
      earlierMs = timesMs.find((timeMs) => isReturn(timeMs) && timeMs! < targetMs);
    }
    if (earlierMs === undefined) return;
    throw new UsageError(
      `the time ${timeText(targetMs)} is ambiguous in ${this.#options.source.name}: after revision ${reached.revision}, the cluster's clock jumped from ${timeText(reached.timeMs)} to ${timeText(passedMs)}, and later back to ${timeText(earlierMs)}`,
      "Select the state with --rev instead, or a chain from after the correction with --chain.",
    );
  }

  #outOfRange(edge: "starts" | "ends"): UsageError {
    const { target, source } = this.#options;
    const wanted = target.kind === "time" ? timeText(target.timeMs) : `revision ${this.#revisionMax}`;
    return new UsageError(
      `cannot restore ${wanted}: ${source.name} ${edge} at revision ${this.#revision} (${timeText(this.#point.timeMs)})`,
      edge === "starts"
        ? "Select a later point."
        : "Select an earlier point, or omit --at and --rev for the latest one.",
    );
  }

  #skipped(before: number): UsageError {
    return new UsageError(
      `cannot restore revision ${this.#revisionMax}: in ${this.#options.source.name}, a forced recovery advanced the revision from ${before} to ${this.#revision}`,
      `Select revision ${before} for the state that was recovered. Only an earlier chain can contain writes that were lost.`,
    );
  }

  #corrupt(what: string): StorageFailure {
    return new StorageFailure(
      `${this.#options.source.name} is corrupt: ${what}`,
      `Restore an earlier point, or use another chain.`,
    );
  }
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
