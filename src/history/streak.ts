/**
 * Defines unchanged puts, and busy keys such as heartbeats, counters and status keys.
 *
 * A put is **unchanged** if it leaves the value and the lease as they were. Any other write is a **real change**.
 *
 * A **run** is a sequence of real changes of one key that have the same author, note, operation and lease, without a long pause.
 * Unchanged puts neither extend nor interrupt it. From its tenth overwrite on, the key is **busy**, and the run's writes are
 * **routine** unless they belong to an operation. If clients that have nothing but an address keep taking turns, as the replicas of a
 * service do on a counter, the address no longer matters.
 *
 * Each put stores a number, its **streak**, that says how it continues the puts before it. Members derive it when they apply the
 * write, and the recorder when it receives the write. Readers therefore agree on what is routine, whichever part of the history
 * they have.
 *
 * | Bits | Real change | Unchanged put |
 * |---|---|---|
 * | 0 to 4 | The changes of address | All set |
 * | 5 to 29 | The overwrites in the run | The unchanged puts directly before it |
 * | 32 to 52 | The unchanged puts in the run | 0 |
 *
 * A deletion is in no run. If its key had a lease, a member stores its **cause** in place of a streak.
 */

import { authorKinds, splitAuthor } from "../lib/api/stamp.ts";
import { hashOf } from "./hash.ts";

/** Number of overwrites from which a run is routine. */
export const ROUTINE_OVERWRITES = 10;
/** The longest pause within a run. It admits a job that runs every quarter of an hour. */
export const RUN_PAUSE_MS_MAX = 16 * 60_000;
/** Number of changes of address from which a key is shared. The count starts again if one address makes the key busy before that. */
const SHARED_TURNS = 20;
const TURN_BITS = 5;
const TURN_MASK = 2 ** TURN_BITS - 1;
const OVERWRITES_MAX = 2 ** 25 - 1;
const UNCHANGED_UNIT = 2 ** 32;
/** The streak of an unchanged put that follows a real change, or whose predecessor is unknown. */
export const UNCHANGED_STREAK = TURN_MASK;
/** The start of a Kubernetes object in protobuf, encrypted, in CBOR or in JSON. */
const OBJECT_START = /^(?:k8s|\xd9\xd9\xf7|\{"(?:apiVersion|kind)")/;

/** Why a key with a lease was deleted. Any other deletion has 0, as have those of a recorder and before cluster version 8. */
export const deletionCauses = { range: 1, leaseEnd: 2 } as const;

interface StreakStamp {
  readonly authorKind: number;
  readonly author: string;
  readonly timeMs: number;
  readonly note: string;
  readonly operation?: string | undefined;
}

interface StreakPut {
  readonly key: string;
  readonly value: string;
  readonly lease: bigint;
}

/** What an unchanged put keeps of its key's last real change. It has hashes, so that it is small and keeps no forgotten note. */
export interface LastChange {
  readonly streak: number;
  readonly timeMs: number;
  /** Equal for the stamps of one run. */
  readonly originHash: number;
  readonly authorHash: number;
}

/** What a put has to know about the version that it replaces. */
export interface StreakSource {
  readonly value: string;
  readonly lease: bigint;
  readonly stamp?: StreakStamp | undefined;
  readonly streak?: number | undefined;
  readonly lastChange?: LastChange | undefined;
}

/** Returns the streak of a put. `previous` is undefined if the put creates its key. */
export function streakAfter(
  previous: StreakSource | undefined,
  put: StreakPut,
  stamp: StreakStamp | undefined,
): number {
  if (previous === undefined || stamp === undefined || previous.lease !== put.lease) return 0;
  if (previous.value === put.value) return unchangedStreakAfter(previous);
  if (!isUnchanged(previous)) return overwriteStreakAfter(previous, put, stamp);
  const last = previous.lastChange;
  if (last === undefined || !isSoonAfter(last, stamp) || last.originHash !== originHashOf(stamp)) return 0;
  if (isKubernetesObject(put.key, put.value)) return 0;
  const streak = nextStreak(last.streak, last.authorHash === hashOf(stamp.author));
  return withUnchangedPuts(streak, earlierPutCountOf(previous.streak) + 1);
}

/** Returns the streak of a put that is taken for a real change, as `previous` is. Before cluster version 8, every put was. */
export function overwriteStreakAfter(
  previous: Omit<StreakSource, "value"> | undefined,
  put: StreakPut,
  stamp: StreakStamp | undefined,
): number {
  if (previous?.stamp === undefined || stamp === undefined || previous.lease !== put.lease) return 0;
  if (!continues(previous.stamp, stamp) || isKubernetesObject(put.key, put.value)) return 0;
  return nextStreak(previous.streak ?? 0, previous.stamp.author === stamp.author);
}

/** Returns the streak of a put that is known to be unchanged. */
export function unchangedStreakAfter(previous: Pick<StreakSource, "streak">): number {
  if (!isUnchanged(previous)) return UNCHANGED_STREAK;
  return (Math.min(earlierPutCountOf(previous.streak) + 1, OVERWRITES_MAX) << TURN_BITS) | UNCHANGED_STREAK;
}

/** Returns what an unchanged put has to keep. That is nothing once the pause has ended the run. */
export function lastChangeOf(previous: StreakSource, stamp: StreakStamp): LastChange | undefined {
  const { lastChange, stamp: earlier, streak = 0 } = previous;
  if (isUnchanged(previous)) return lastChange && isSoonAfter(lastChange, stamp) ? lastChange : undefined;
  if (earlier === undefined || !isSoonAfter(earlier, stamp)) return undefined;
  const { timeMs, author } = earlier;
  return { streak, timeMs, originHash: originHashOf(earlier), authorHash: hashOf(author) };
}

/** Returns the streak of a real change without an author, whose run has `putCount` earlier puts and `overwrites` real ones among them. */
export function streakOf(overwrites: number, putCount: number): number {
  const counted = Math.min(overwrites, OVERWRITES_MAX);
  return withUnchangedPuts(counted << TURN_BITS, putCount - counted);
}

function nextStreak(streak: number, isSameAuthor: boolean): number {
  const turns = streak & TURN_MASK;
  if (turns !== SHARED_TURNS && !isSameAuthor) return turns + 1;
  const overwrites = Math.min(overwriteCountOf(streak) + 1, OVERWRITES_MAX);
  const keptTurns = turns === SHARED_TURNS || overwrites < ROUTINE_OVERWRITES ? turns : 0;
  return streak - (streak >>> 0) + ((overwrites << TURN_BITS) | keptTurns);
}

/** Adds to the unchanged puts in a run. If their number no longer fits, a new run starts. */
function withUnchangedPuts(streak: number, count: number): number {
  if (overwriteCountOf(streak) === 0) return streak;
  const sum = streak + count * UNCHANGED_UNIT;
  return Number.isSafeInteger(sum) ? sum : 0;
}

/**
 * Returns whether a key holds an object that a person may have changed. Leases are only renewed. The result determines stored state,
 * so changing it needs a new cluster version. Undo therefore has its own test, which is free to change.
 */
export function isKubernetesObject(key: string, value: string): boolean {
  return key.startsWith("/") && OBJECT_START.test(value) && !/\/(?:master)?leases\//.test(key);
}

function continues(earlier: StreakStamp, later: StreakStamp): boolean {
  return (
    isSoonAfter(earlier, later) &&
    (earlier.author === later.author || (isNameless(earlier) && isNameless(later))) &&
    earlier.note === later.note &&
    (earlier.operation ?? "") === (later.operation ?? "")
  );
}

function isSoonAfter(earlier: { readonly timeMs: number }, { timeMs }: StreakStamp): boolean {
  return timeMs > 0 && Math.abs(timeMs - earlier.timeMs) <= RUN_PAUSE_MS_MAX;
}

/** Covers the texts that `continues` compares. */
function originHashOf(stamp: StreakStamp): number {
  return hashOf(JSON.stringify([isNameless(stamp) ? null : stamp.author, stamp.note, stamp.operation ?? ""]));
}

function isNameless({ authorKind, author }: StreakStamp): boolean {
  const kind = authorKinds[authorKind - 1];
  return kind === "address" && splitAuthor(kind, author).unverifiedName === undefined;
}

/** Returns whether a put is recorded to have left the value and the lease as they were. */
export function isUnchanged({ streak = 0 }: { readonly streak?: number | undefined }): boolean {
  return (streak & TURN_MASK) === UNCHANGED_STREAK;
}

/** Returns the number of real changes that precede a real change in its run. An unchanged put is in no run, and gets 0. */
export function overwriteCountOf(streak = 0): number {
  return (streak & TURN_MASK) === UNCHANGED_STREAK ? 0 : streak >>> TURN_BITS;
}

/** Returns the number of puts of any kind since a real change's run began, or of the unchanged puts directly before an unchanged one. */
export function earlierPutCountOf(streak = 0): number {
  return (streak >>> TURN_BITS) + Math.floor(streak / UNCHANGED_UNIT);
}

export function isRoutine(write: {
  readonly streak?: number | undefined;
  readonly stamp?: { readonly operation?: string | undefined } | undefined;
}): boolean {
  return overwriteCountOf(write.streak) >= ROUTINE_OVERWRITES && !write.stamp?.operation;
}
