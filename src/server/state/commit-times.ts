/**
 * The replicated table that maps revisions to the times at which they were committed. The leader adds times
 * through the Raft log (`node/leader/commit-time-proposer.ts`). See
 * "Commit times" in state/DESIGN.md.
 */

import type { TimeRow } from "../../history/change-files/index.ts";
import { grpcCode, StatusError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";

/**
 * Size of one encoded pair of a revision and its commit time, in bytes. Each is a little-endian 64-bit float.
 */
export const commitTimeRowBytes = 16;
/**
 * Number of (revision, commit time) pairs that the disk storage engine stores as one record. When the list of
 * pairs exceeds its limit, this many of the oldest are dropped at once.
 */
const BLOCK_ROWS = 256;
/** The largest step back that is ordinary. Two leaders can each be two seconds from the median of the clocks. */
export const CLOCK_STEP_MS_MAX = 5_000;
/** The error of a clock beyond which its jumps can be distinguished from periods without writes. */
const GROSS_ERROR_MS = 86_400_000;
/** Maximum number of revisions that the error for an ambiguous time lists. */
const CANDIDATES_MAX = 10;

/**
 * Part of a member's list of (revision, commit time) pairs. The disk storage engine saves that list in blocks
 * of consecutive pairs, one record per block.
 */
export interface CommitTimeBlock {
  /**
   * Position of this block's first entry in the member's list of revisions and their commit times. Entries
   * that were dropped from the front of the list still count. Positions can differ between members.
   */
  readonly position: number;
  /**
   * The block's encoded (revision, commit time) pairs, or undefined if the block must be deleted from disk.
   */
  readonly rows: Buffer | undefined;
}

/**
 * The methods that convert between revisions and their commit times, in milliseconds since the Unix epoch.
 */
export type CommitTimeReader = Pick<CommitTimes, "earliestTimeMs" | "timeOf" | "revisionAt">;

/**
 * A table that maps revisions to the wall-clock times at which they were committed. It is sparse: each row
 * gives the time for its own revision and all later ones, until the next row.
 *
 * The times come from the leader's clock, which can go backwards. `timeOf` therefore returns the highest time
 * among a row and the earlier rows that are still in the table, and `revisionAt` rejects the times that are ambiguous.
 */
export class CommitTimes {
  /** Called at each compaction with the rows up to the compact revision. They have the times that the stamps of those revisions have. */
  onCompact: ((rows: readonly TimeRow[]) => void) | undefined = undefined;
  readonly #store: { readonly currentRevision: number; readonly compactRevision: number };
  #revisions: number[] = [];
  #reportedMs: number[] = [];
  /**
   * The commit times that are returned to clients. If a leader's clock went backwards, the highest earlier
   * time is used instead, so the times never decrease from one revision to the next.
   */
  #timesMs: number[] = [];
  /** The number of the oldest (revision, commit time) pair that is kept. Pairs are numbered consecutively. */
  #start = 0;
  /**
   * Tracks which part of the table of commit times is already saved on disk, so that only the changes need to
   * be written.
   */
  #saved = { start: 0, end: 0, changedFrom: 0 };

  constructor(store: { readonly currentRevision: number; readonly compactRevision: number }) {
    this.#store = store;
  }

  /** Number of (revision, commit time) pairs that are kept. */
  get size(): number {
    return this.#revisions.length;
  }

  /** The earliest time that can be converted to a revision, or undefined if no commit time is recorded. */
  get earliestTimeMs(): number | undefined {
    return this.#timesMs[0];
  }

  /**
   * The time for the stamp of the next revision, or undefined if no commit time is recorded. It goes back if a clock
   * is corrected, because a stamp would otherwise keep a time in the future for good.
   */
  get latestTimeMs(): number | undefined {
    return this.size === 0 ? undefined : this.#stampTimeOf(this.size - 1);
  }

  #stampTimeOf(row: number): number {
    return ignoreSmallStep(this.#timesMs[row]!, this.#reportedMs[row]!);
  }

  /** Returns the commit time of a revision, or undefined if it is unknown or the revision is not readable. */
  timeOf(revision: number): number | undefined {
    const { compactRevision, currentRevision } = this.#store;
    if (revision < compactRevision || revision > currentRevision) return undefined;
    return this.#timesMs[countUpTo(this.#revisions, revision) - 1];
  }

  /**
   * Returns the latest revision committed at or before a time, or undefined if no recorded commit time is
   * that early.
   *
   * @param nowMs - The cluster's current time. It reveals a correction that no write has followed yet.
   * @throws StatusError if the time is ambiguous, because a clock was corrected.
   */
  revisionAt(timeMs: number, nowMs?: number): number | undefined {
    if (this.size === 0) return undefined;
    const counts = findCandidates(this.#reportedMs.concat(nowMs ?? []), timeMs);
    if (counts.length === 1 && counts[0] === 0) return undefined;
    const { currentRevision } = this.#store;
    const revisions = [
      ...new Set(counts.map((count) => (count < this.size ? this.#revisions[count]! - 1 : currentRevision))),
    ];
    if (revisions.length === 1) return revisions[0];
    throw ambiguousTimeError(timeMs, revisions);
  }

  /** Records `timeMs` as the commit time of the revisions that follow the store's current revision. */
  record(timeMs: number): void {
    const revision = this.#store.currentRevision + 1;
    // A row that applies to no revision is replaced. The first row stays, because it marks the earliest time.
    if (this.size > 1 && this.#revisions.at(-1) === revision) {
      for (const column of [this.#revisions, this.#reportedMs, this.#timesMs]) column.pop();
      this.#saved.changedFrom = Math.min(this.#saved.changedFrom, this.#end);
    }
    this.#append(revision, timeMs);
    if (this.size > limits.commitTimeRowsMax) this.#drop(BLOCK_ROWS);
  }

  /**
   * Drops the recorded commit times of revisions that have been compacted. Call this after each compaction.
   */
  compact(): void {
    const count = countUpTo(this.#revisions, this.#store.compactRevision);
    this.onCompact?.(
      this.#revisions.slice(0, count).map((revision, row) => [revision, this.#stampTimeOf(row)]),
    );
    this.#drop(count - 1);
  }

  /** Encodes the (revision, commit time) pairs from index `from` up to, but not including, index `to`. */
  encode(from = 0, to = this.size): Buffer {
    const bytes = Buffer.alloc((to - from) * commitTimeRowBytes);
    for (let i = from, at = 0; i < to; i++, at += commitTimeRowBytes) {
      bytes.writeDoubleLE(this.#revisions[i]!, at);
      bytes.writeDoubleLE(this.#reportedMs[i]!, at + 8);
    }
    return bytes;
  }

  /** Replaces the whole table of revisions and their commit times with an encoded table from a snapshot. */
  restore(rows: Buffer): void {
    this.#load(rows, this.#end);
  }

  /**
   * Loads the commit times of revisions at startup, from the blocks that the disk storage engine has saved.
   */
  recover(blocks: readonly { readonly position: number; readonly rows: Buffer }[]): void {
    const sorted = blocks.toSorted((left, right) => left.position - right.position);
    this.#load(Buffer.concat(sorted.map(({ rows }) => rows)), sorted[0]?.position ?? 0);
    this.#markSaved();
  }

  /**
   * Returns the blocks of (revision, commit time) pairs that were removed, changed or added since the last
   * call, so that the disk storage engine can save them.
   */
  takeChanges(): CommitTimeBlock[] {
    const { start, end, changedFrom } = this.#saved;
    const changes: CommitTimeBlock[] = [];
    for (let position = start; position < Math.min(this.#start, end); position = nextBlock(position))
      changes.push({ position, rows: undefined });
    const changedBlock = Math.max(this.#start, changedFrom - (changedFrom % BLOCK_ROWS));
    // A block that has lost its first rows is stored again under its new position.
    if (this.#start > start && this.#start < changedBlock) changes.push(this.#blockAt(this.#start));
    if (this.#start > start || changedFrom < this.#end) {
      for (let position = changedBlock; position < this.#end; position = nextBlock(position))
        changes.push(this.#blockAt(position));
    }
    this.#markSaved();
    return changes;
  }

  /** The number that the next (revision, commit time) pair will get. Pairs are numbered consecutively. */
  get #end(): number {
    return this.#start + this.size;
  }

  #markSaved(): void {
    this.#saved = { start: this.#start, end: this.#end, changedFrom: this.#end };
  }

  #blockAt(position: number): CommitTimeBlock {
    const end = Math.min(nextBlock(position), this.#end);
    return { position, rows: this.encode(position - this.#start, end - this.#start) };
  }

  #load(rows: Buffer, start: number): void {
    this.#start = start;
    this.#revisions = [];
    this.#reportedMs = [];
    this.#timesMs = [];
    for (let at = 0; at < rows.length; at += commitTimeRowBytes)
      this.#append(rows.readDoubleLE(at), rows.readDoubleLE(at + 8));
  }

  #append(revision: number, reportedMs: number): void {
    this.#revisions.push(revision);
    this.#reportedMs.push(reportedMs);
    this.#timesMs.push(Math.max(reportedMs, this.#timesMs.at(-1) ?? 0));
  }

  /**
   * Removes the oldest `count` (revision, commit time) pairs, and recomputes the later times that depended on
   * them.
   */
  #drop(count: number): void {
    if (count <= 0) return;
    this.#start += count;
    for (const column of [this.#revisions, this.#reportedMs, this.#timesMs]) column.splice(0, count);
    let timeMs = 0;
    for (const [i, reportedMs] of this.#reportedMs.entries()) {
      timeMs = Math.max(timeMs, reportedMs);
      if (this.#timesMs[i] === timeMs) return;
      this.#timesMs[i] = timeMs;
    }
  }
}

/**
 * The table of commit times is saved in blocks with a fixed number of rows. Given the number of a row,
 * returns the number of the first row in the following block.
 */
function nextBlock(position: number): number {
  return position - (position % BLOCK_ROWS) + BLOCK_ROWS;
}

/** Returns the error for a time that may mean any of several revisions. */
export function ambiguousTimeError(timeMs: number, revisions: readonly number[]): StatusError {
  return new StatusError(
    grpcCode.failedPrecondition,
    `the time ${new Date(timeMs).toISOString()} is ambiguous, because the cluster's clock was set back: it may mean revision ${revisions.slice(0, CANDIDATES_MAX).join(" or ")}, or one in between; specify a revision instead`,
  );
}

/** Returns `timeMs`, or `previousMs` if that is only a little later. */
function ignoreSmallStep(previousMs: number, timeMs: number): number {
  return timeMs < previousMs - CLOCK_STEP_MS_MAX ? timeMs : Math.max(previousMs, timeMs);
}

/**
 * Returns the numbers of rows that may have been recorded by `timeMs`, in ascending order. There is one, unless a clock
 * was set back near that time. DESIGN.md explains the rules.
 */
function findCandidates(reportedMs: readonly number[], timeMs: number): number[] {
  /** Each place between two rows at which the clock passed `timeMs`. */
  const passes: { count: number; gapMs: number; countBeforeStep: number }[] = [];
  let previousMs = Math.min(timeMs, reportedMs[0]!);
  let highestMs = 0;
  let errorMs = 0;
  let countBeforeStep = 0;
  for (let count = 0; count < reportedMs.length; count++) {
    const rowMs = ignoreSmallStep(previousMs, reportedMs[count]!);
    if (previousMs <= timeMs && timeMs < rowMs)
      passes.push({ count, gapMs: rowMs - previousMs, countBeforeStep });
    highestMs = Math.max(highestMs, rowMs);
    errorMs = Math.max(errorMs, highestMs - rowMs);
    if (rowMs >= highestMs - CLOCK_STEP_MS_MAX) countBeforeStep = count + 1;
    previousMs = rowMs;
  }
  if (previousMs <= timeMs)
    passes.push({ count: reportedMs.length, gapMs: timeMs - previousMs, countBeforeStep });
  if (passes.length > 1) {
    // A clock that is wrong by years passes many times in one jump, although they are far from the incident.
    const gradual = passes.filter(({ gapMs }) => errorMs <= GROSS_ERROR_MS || gapMs < errorMs / 2);
    return (gradual.length > 0 ? gradual : passes).map(({ count }) => count);
  }
  const pass = passes[0]!;
  const { count } = pass;
  if (count === 0) return [0];
  // The rows just before the pass may be from a clock that was behind, and those after it from one that was ahead.
  const corrected = reportedMs.findIndex(
    (each, row) => row > count && each < reportedMs[count]! - CLOCK_STEP_MS_MAX,
  );
  return [...new Set([pass.countBeforeStep, count, Math.max(count, corrected)])];
}

/** Returns how many elements of an ascending array are less than or equal to `value`. */
function countUpTo(ascending: readonly number[], value: number): number {
  let low = 0;
  let high = ascending.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ascending[middle]! <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}
