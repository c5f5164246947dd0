/**
 * Decides which values thinning may drop, and in which order.
 *
 * Only an **inner** version can lose its value. That is a real change that the next change of its run has replaced, unless it began
 * the run, or an unchanged put that another one has replaced. Its **rank** grows with the time for which it stands, and falls with
 * its size. The lowest ranks go first, so the runs that take the most space become samples at ever longer
 * intervals while the others are still complete. The samples of all keys are taken at the same times, so those times can be read
 * and restored as a whole.
 */

import { EMPTY } from "../../lib/bytes.ts";
import {
  earlierPutCountOf,
  isUnchanged,
  overwriteCountOf,
  ROUTINE_OVERWRITES,
  streakOf,
  unchangedStreakAfter,
} from "../index.ts";
import { isSameVersion } from "./block.ts";
import { isInRunUpTo } from "./run-ends.ts";
import type { ChangeRecord, StoredChange } from "./types.ts";

/** Each is a multiple of the one before. A version that was current at a multiple of the last one is never dropped. */
const SAMPLE_INTERVALS_MS = [1_000, 10_000, 60_000, 600_000, 3_600_000];
/** The time for which a version stands if it was replaced within a second. Commit times do not show that. */
const BRIEF_MS = 50;
/** Added to the rank of a version from before its key was busy. Each rank stands for a factor of 8. */
const EARLY_RANKS = 2;
/** The rank of an early version of one byte that stands for the longest time. */
export const RANK_MAX = 13;

/** What thinning has to know about the change that replaced a version. */
export interface Successor {
  readonly streak?: number | undefined;
  readonly stamp?: { readonly timeMs: number } | undefined;
}

/** What one pass over a file drops. */
export interface Threshold {
  readonly rank: number;
  /** Whether it includes the versions from before their keys were busy. */
  readonly hasEarly: boolean;
}

/** The size of the values that a file could drop, by rank and before compression. */
export interface Thinnable {
  readonly busy: number[];
  readonly early: number[];
}

/** Returns whether the version before a put can be an inner one. */
export function followsInnerVersion(successor: Successor): boolean {
  return overwritesBefore(successor) >= 1;
}

/** Returns whether a version can be an inner one, as far as that is known without its successor. */
export function mayBeInner(version: ChangeRecord): boolean {
  return overwritesOf(version) >= 1;
}

/**
 * Infers the successor of a version from a later version of its key. Returns undefined unless all puts between the two are of one kind
 * and one run. The result has the later time, which can only raise the rank.
 */
export function successorBefore(
  later: ChangeRecord | undefined,
  version: ChangeRecord,
): Successor | undefined {
  if (later === undefined || later.version <= version.version || !isInRunUpTo(version, later))
    return undefined;
  const isOfOneKind =
    isUnchanged(later) === isUnchanged(version) &&
    overwritesOf(later) - overwritesOf(version) === later.version - version.version;
  if (!isOfOneKind) return undefined;
  const streak = isUnchanged(version)
    ? unchangedStreakAfter(version)
    : streakOf(overwritesOf(version) + 1, earlierPutCountOf(version.streak) + 1);
  return { streak, stamp: later.stamp };
}

/** Unchanged puts are ranked as if they were a run. */
function overwritesOf(put: Successor): number {
  return isUnchanged(put) ? earlierPutCountOf(put.streak) + 1 : overwriteCountOf(put.streak);
}

function overwritesBefore(successor: Successor): number {
  return overwritesOf(successor) - 1;
}

/** Returns whether a version is an unchanged put that a real change has replaced. A recorder has no streak for a previous version. */
function endsUnchangedPuts(version: ChangeRecord, successor: Successor): boolean {
  if (isUnchanged(successor)) return false;
  if (version.stamp !== undefined) return isUnchanged(version);
  return earlierPutCountOf(successor.streak) > overwriteCountOf(successor.streak);
}

/** Applies a threshold to the versions of one file. */
export class ThinningPass {
  /** What a higher threshold would drop. */
  readonly remaining = newThinnable();
  readonly #threshold: Threshold;

  constructor(threshold: Threshold) {
    this.#threshold = threshold;
  }

  /** @param timeMs - The commit time of the version, or 0 if that is unknown. */
  thin(
    version: ChangeRecord,
    successor: Successor | undefined,
    timeMs = version.stamp?.timeMs ?? 0,
  ): ChangeRecord {
    if (successor === undefined || endsUnchangedPuts(version, successor)) return version;
    const overwrites = overwritesBefore(successor);
    const rank = rankOf(version.value.length, overwrites, timeMs, successor.stamp?.timeMs ?? 0);
    if (rank === undefined) return version;
    if (rank <= this.#threshold.rank && (overwrites >= ROUTINE_OVERWRITES || this.#threshold.hasEarly))
      return { ...version, value: EMPTY, isThinned: true };
    addTo(this.remaining, overwrites, rank, version.value.length);
    return version;
  }

  /**
   * Thins consecutive changes of one key.
   * @param successor - What has replaced the last of them, if that is known.
   */
  thinChanges(changes: readonly StoredChange[], successor: Successor | undefined): StoredChange[] {
    const thinned: StoredChange[] = [];
    for (const [index, { record, previous }] of changes.entries()) {
      const before = thinned.at(-1)?.record;
      const next = changes[index + 1];
      const replacement = next && isSameVersion(record, next.previous) ? next.record : undefined;
      thinned.push({
        record: this.thin(record, next === undefined ? successor : replacement),
        previous: isSameVersion(before, previous) ? before : previous && this.thin(previous, record),
      });
    }
    return thinned;
  }
}

export function newThinnable(): Thinnable {
  return { busy: [], early: [] };
}

function addTo({ busy, early }: Thinnable, overwrites: number, rank: number, sizeBytes: number): void {
  const sizes = overwrites < ROUTINE_OVERWRITES ? early : busy;
  while (sizes.length <= rank) sizes.push(0);
  sizes[rank] = (sizes[rank] ?? 0) + sizeBytes;
}

export function bytesUpTo({ busy, early }: Thinnable, { rank, hasEarly }: Threshold): number {
  const sumOf = (sizes: readonly number[]) =>
    sizes.reduce((sum, size, index) => sum + (index <= rank ? size : 0), 0);
  return sumOf(busy) + (hasEarly ? sumOf(early) : 0);
}

/** Returns undefined for a version that is always kept. */
function rankOf(sizeBytes: number, overwrites: number, fromMs: number, toMs: number): number | undefined {
  if (overwrites < 1 || sizeBytes === 0) return undefined;
  let standsForMs = BRIEF_MS;
  for (const intervalMs of SAMPLE_INTERVALS_MS) {
    if (Math.ceil(fromMs / intervalMs) === Math.ceil(toMs / intervalMs)) {
      const bits = Math.clz32(sizeBytes) - Math.clz32(standsForMs) + 15;
      return Math.floor(Math.max(0, bits) / 3) + (overwrites < ROUTINE_OVERWRITES ? EARLY_RANKS : 0);
    }
    standsForMs = intervalMs;
  }
  return undefined;
}

/** Estimates what a file could drop while it is written. A version at the edge of the file is assumed to be short-lived. */
export class ThinnableCounter {
  readonly #sizes = newThinnable();
  #last: ChangeRecord | undefined;

  add({ record, previous }: StoredChange): void {
    const last = this.#last;
    const isAdjacent = isSameVersion(last, previous);
    if (!isAdjacent) this.#endKey();
    this.#last = record;
    if (previous === undefined || !followsInnerVersion(record)) return;
    const version = isAdjacent && last ? last : previous;
    if (endsUnchangedPuts(version, record)) return;
    const timeMs = record.stamp?.timeMs ?? 0;
    const sizeBytes = Math.max(version.value.length, previous.value.length);
    this.#count(sizeBytes, overwritesBefore(record), version.stamp?.timeMs ?? timeMs, timeMs);
  }

  finish(): Thinnable {
    this.#endKey();
    return this.#sizes;
  }

  #endKey(): void {
    if (this.#last) this.#count(this.#last.value.length, overwritesOf(this.#last), 0, 0);
  }

  #count(sizeBytes: number, overwrites: number, fromMs: number, toMs: number): void {
    const rank = rankOf(sizeBytes, overwrites, fromMs, toMs);
    if (rank !== undefined) addTo(this.#sizes, overwrites, rank, sizeBytes);
  }
}
