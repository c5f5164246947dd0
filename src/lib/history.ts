/**
 * The identity of a cluster's history. Every bootstrap, restore and forced recovery begins a new history, whose revisions need not
 * mean what they meant before. Whatever keeps a revision for later also keeps the ID of its history, and compares the two with
 * `findDiscontinuity`. See docs/internals/adr/0015-histories.md.
 */

import type { Prng } from "./prng.ts";

/** The gRPC response metadata, and the HTTP header, in which a member sends the ID of its history. */
export const historyHeader = "metastore-history";

/** How and when one history began. */
export interface HistoryRecord {
  /** 16 random hexadecimal digits. */
  readonly id: string;
  /** One of `historyReason`. */
  readonly reason: string;
  /** Milliseconds since the Unix epoch. It is always later than the parent's time, so the newest history has the highest. */
  readonly timeMs: number;
  /** The revision at which the history began. */
  readonly firstRevision: number;
  /** Empty after a bootstrap or an import from etcd. */
  readonly parentId: string;
  /** The revision up to which this history is known to contain its parent's changes, or 0 after a bootstrap. */
  readonly forkRevision: number;
}

export const historyReason = {
  bootstrap: "bootstrap",
  restore: "restore",
  forced: "forced recovery",
  import: "import from etcd",
} as const;

export function newHistoryId(prng: Prng): string {
  const half = (): string =>
    prng
      .below(2 ** 32)
      .toString(16)
      .padStart(8, "0");
  return half() + half();
}

export const isHistoryId = (text: string): boolean => /^[\da-f]{16}$/.test(text);

/** No cluster sustains this rate, so every history stays below the first revision of any later one. */
const REVISIONS_PER_MS = 100;
const FLOOR_EPOCH_MS = Date.UTC(2026, 0, 1);
/** The number of revisions that a recovery skips if the clock is of no use. */
const FALLBACK_REVISIONS = 1_000_000_000;

/** Returns the revision that every history that begins before `timeMs` stays below. */
export const revisionFloorAt = (timeMs: number): number =>
  Math.floor(timeMs - FLOOR_EPOCH_MS) * REVISIONS_PER_MS;

/**
 * Returns the first revision of a history that a recovery begins at `timeMs`. It follows from the clock, so it exceeds the revisions
 * of every earlier history, including those of which the recovery knows nothing.
 *
 * @param revisionKnown - The highest revision that is known to have been used. It matters only if a clock is or was wrong. The maximum
 *   of both rules would accumulate over quick restores, and would then exceed the first revision of a later history.
 */
export function firstRevisionAt(timeMs: number, revisionKnown: number): number {
  const floor = revisionFloorAt(timeMs);
  return floor > revisionKnown ? floor : revisionKnown + FALLBACK_REVISIONS;
}

/** A point in a cluster's history, from a linearizable response, a backup or an archive. */
export interface HistoryPoint<Id = bigint> {
  readonly clusterId: Id;
  /** Undefined or empty if the point is from etcd. */
  readonly historyId?: string | undefined;
  readonly revision: number;
}

/**
 * Returns why `later` does not continue `earlier`, or undefined if it does.
 *
 * etcd has no histories, so for its points undefined is no proof. An etcd cluster that is restored or created again with the same flags
 * has the same ID, and can reach a higher revision.
 *
 * @param ancestry - The history of `later` and its ancestors, newest first. With it, `later` also continues the points of an ancestor
 *   up to the fork. Omit it if the revisions between the two points must still be readable.
 */
export function findDiscontinuity<Id>(
  earlier: HistoryPoint<Id>,
  later: HistoryPoint<Id>,
  ancestry: readonly Pick<HistoryRecord, "parentId" | "forkRevision">[] = [],
): "clusterId" | "history" | "revision" | undefined {
  if (earlier.historyId && later.historyId && earlier.historyId !== later.historyId) {
    const fork = ancestry.find(({ parentId }) => parentId === earlier.historyId);
    return fork !== undefined && earlier.revision <= fork.forkRevision ? undefined : "history";
  }
  if (later.clusterId !== earlier.clusterId) return "clusterId";
  return later.revision < earlier.revision ? "revision" : undefined;
}

/** The end of a copy of a cluster's data, such as a data directory, a backup or a history in an archive. */
export interface DataEnd {
  /** The data's history and its known ancestors, newest first. Empty for etcd's data. A file name has only an ID and a time. */
  readonly histories: readonly (Pick<HistoryRecord, "id" | "timeMs"> & Partial<HistoryRecord>)[];
  readonly revision: number;
  /** The last time at which the data is known to have been in use, which is that of the last write or of the copy. */
  readonly timeMs?: number | undefined;
}

/**
 * Compares the revisions that two copies contain. `left` is newer if it has all writes of `right` and more. The copies have diverged if
 * each has writes that the other lacks, or if their records do not show how they are related.
 */
export function compareData(left: DataEnd, right: DataEnd): "older" | "same" | "newer" | "diverged" {
  const common = findCommonHistory(left, right);
  if (common === undefined) return "diverged";
  const [own, other] = common;
  const isAhead = own.hasLaterWrites || own.revision > other.revision;
  const isBehind = other.hasLaterWrites || other.revision > own.revision;
  if (isAhead) return isBehind ? "diverged" : "newer";
  return isBehind ? "older" : "same";
}

/** The part of one history that a copy contains. */
interface Share {
  /** Empty for what precedes the first history, which is etcd's data or nothing. */
  readonly id: string;
  readonly revision: number;
  /** Whether the copy also has writes from descendants of that history. */
  readonly hasLaterWrites: boolean;
}

function sharesOf({ histories, revision }: DataEnd): Share[] {
  const shares = [{ id: histories[0]?.id ?? "", revision, hasLaterWrites: false }];
  for (const { parentId, forkRevision = 0, firstRevision = 0 } of histories) {
    if (parentId === undefined) break;
    const child = shares.at(-1)!;
    const hasLaterWrites = child.hasLaterWrites || child.revision > firstRevision;
    shares.push({ id: parentId, revision: forkRevision, hasLaterWrites });
  }
  return shares;
}

/** Returns the share that each copy has of the newest history that is common to both. */
function findCommonHistory(left: DataEnd, right: DataEnd): [Share, Share] | undefined {
  const others = sharesOf(right);
  for (const own of sharesOf(left)) {
    const other = others.find(({ id }) => id === own.id);
    if (other !== undefined) return [own, other];
  }
  return undefined;
}

/** Returns the time at which the history of a copy began, or 0 for etcd's data. */
export const historyStartMs = ({ histories }: DataEnd): number => histories[0]?.timeMs ?? 0;

/** Returns whether `data` was last in use before the history of `other` began. That is true after a recovery, but not after cloning. */
export const isReplacedBy = (data: DataEnd, other: DataEnd): boolean =>
  Math.max(historyStartMs(data), data.timeMs ?? 0) < historyStartMs(other);

/** Returns whether `left` is the better copy to recover from. Of diverged copies, the later history is better only if it replaced the other. */
export function isPreferred(left: DataEnd, right: DataEnd): boolean {
  const order = compareData(left, right);
  if (order !== "diverged") return order === "newer";
  return historyStartMs(left) > historyStartMs(right)
    ? isReplacedBy(right, left)
    : !isReplacedBy(left, right);
}

/** Returns whether a restore of `restored` should warn about `other`. Writes that an earlier recovery has discarded do not count. */
export function isMissedBy(other: DataEnd, restored: DataEnd): boolean {
  const order = compareData(other, restored);
  return order === "newer" || (order === "diverged" && !isReplacedBy(other, restored));
}

/** Returns a sentence, without a full stop, that says where two diverged copies forked. */
export function describeFork(left: DataEnd, right: DataEnd): string {
  const [own, other] = findCommonHistory(left, right) ?? [];
  if (!own?.id) return "They have no known history in common, so each may have writes that the other lacks";
  const revision = Math.min(own.revision, other!.revision);
  return `They forked at revision ${revision} of history ${own.id}, and each has writes that the other lacks`;
}

/** Returns a line such as "1f3a… (restore at 2026-03-01T04:05:06Z, from 9bc2… at revision 42)". */
export function describeHistory({ id, reason, timeMs, parentId, forkRevision }: HistoryRecord): string {
  const time = new Date(timeMs).toISOString().replace(/\.\d+Z$/, "Z");
  const parent = parentId === "" ? "" : `, from ${parentId}`;
  return `${id} (${reason} at ${time}${parent}${forkRevision > 0 ? ` at revision ${forkRevision}` : ""})`;
}
