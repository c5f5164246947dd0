/**
 * Defines busy keys, such as heartbeats, counters and status keys.
 *
 * A **run** is a sequence of puts of one key that have the same author, note, operation and lease, without a long pause. From its
 * tenth overwrite on, the key is **busy**, and the run's writes are **routine** unless they belong to an operation. If clients that
 * have nothing but an address keep taking turns, as the replicas of a service do on a counter, the address no longer matters.
 *
 * Each put stores a number, its **streak**, that says how it continues the puts before it. Members derive it when they apply the
 * write, and the recorder when it receives the write. Readers therefore agree on what is routine, whichever part of the history
 * they have.
 */

import { authorKinds, splitAuthor } from "../lib/api/stamp.ts";

/** Number of overwrites from which a run is routine. */
export const ROUTINE_OVERWRITES = 10;
/** The longest pause within a run. It admits a job that runs every quarter of an hour. */
export const RUN_PAUSE_MS_MAX = 16 * 60_000;
/** Number of changes of address from which a key is shared. The count starts again if one address makes the key busy before that. */
const SHARED_TURNS = 20;
/** A streak has the changes of address in its low bits, and the overwrites in the others. It stays below 2^30. */
const TURN_BITS = 5;
const TURN_MASK = 2 ** TURN_BITS - 1;
const OVERWRITES_MAX = 2 ** 25 - 1;
/** The start of a Kubernetes object in protobuf, encrypted, in CBOR or in JSON. */
const OBJECT_START = /^(?:k8s|\xd9\xd9\xf7|\{"(?:apiVersion|kind)")/;

interface StreakStamp {
  readonly authorKind: number;
  readonly author: string;
  readonly timeMs: number;
  readonly note: string;
  readonly operation?: string | undefined;
}

/** What a put has to know about the version that it replaces. */
export interface StreakSource {
  readonly lease: bigint;
  readonly stamp?: StreakStamp | undefined;
  readonly streak?: number | undefined;
}

/** Returns the streak of a put. `previous` is undefined if the put creates its key. */
export function streakAfter(
  previous: StreakSource | undefined,
  put: { readonly key: string; readonly value: string; readonly lease: bigint },
  stamp: StreakStamp | undefined,
): number {
  if (previous?.stamp === undefined || stamp === undefined || previous.lease !== put.lease) return 0;
  if (!continues(previous.stamp, stamp) || isKubernetesObject(put.key, put.value)) return 0;
  const { streak = 0 } = previous;
  const turns = streak & TURN_MASK;
  const overwrites = Math.min(overwriteCountOf(streak) + 1, OVERWRITES_MAX);
  if (turns === SHARED_TURNS) return (overwrites << TURN_BITS) | turns;
  if (previous.stamp.author !== stamp.author) return turns + 1;
  return (overwrites << TURN_BITS) | (overwrites < ROUTINE_OVERWRITES ? turns : 0);
}

/**
 * Returns whether a key holds an object that a person may have changed. Leases are only renewed. The result determines stored state,
 * so changing it needs a new cluster version. Undo therefore has its own test, which is free to change.
 */
function isKubernetesObject(key: string, value: string): boolean {
  return key.startsWith("/") && OBJECT_START.test(value) && !/\/(?:master)?leases\//.test(key);
}

function continues(earlier: StreakStamp, later: StreakStamp): boolean {
  return (
    later.timeMs > 0 &&
    Math.abs(later.timeMs - earlier.timeMs) <= RUN_PAUSE_MS_MAX &&
    (earlier.author === later.author || (isNameless(earlier) && isNameless(later))) &&
    earlier.note === later.note &&
    (earlier.operation ?? "") === (later.operation ?? "")
  );
}

function isNameless({ authorKind, author }: StreakStamp): boolean {
  const kind = authorKinds[authorKind - 1];
  return kind === "address" && splitAuthor(kind, author).unverifiedName === undefined;
}

/** Returns the number of puts that precede a put in its run. */
export function overwriteCountOf(streak = 0): number {
  return streak >>> TURN_BITS;
}

export function isRoutine(write: {
  readonly streak?: number | undefined;
  readonly stamp?: { readonly operation?: string | undefined } | undefined;
}): boolean {
  return overwriteCountOf(write.streak) >= ROUTINE_OVERWRITES && !write.stamp?.operation;
}
