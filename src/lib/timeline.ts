/**
 * The identity of a cluster's timeline. Every bootstrap, restore and forced recovery begins a new timeline, whose revisions need not
 * mean what they meant before. Whatever keeps a revision for later also keeps the ID of its timeline, and compares the two with
 * `findDiscontinuity`. See "Timelines" in docs/internals/architecture.md.
 */

import type { Prng } from "./prng.ts";

/** The gRPC response metadata, and the HTTP header, in which a member sends the ID of its timeline. */
export const timelineHeader = "metastore-timeline";

/** How and when one timeline began. */
export interface TimelineRecord {
  /** 16 random hexadecimal digits. */
  readonly id: string;
  /** One of `timelineReason`. */
  readonly reason: string;
  /** Milliseconds since the Unix epoch. It is always later than the parent's time, so the newest timeline has the highest. */
  readonly timeMs: number;
  /** The revision at which the timeline began. */
  readonly firstRevision: number;
  /** Empty after a bootstrap or an import from etcd. */
  readonly parentId: string;
  /** The revision up to which this timeline is known to contain its parent's changes, or 0 after a bootstrap. */
  readonly forkRevision: number;
}

export const timelineReason = {
  bootstrap: "bootstrap",
  restore: "restore",
  forced: "forced recovery",
  import: "import from etcd",
} as const;

export function newTimelineId(prng: Prng): string {
  const half = (): string =>
    prng
      .below(2 ** 32)
      .toString(16)
      .padStart(8, "0");
  return half() + half();
}

export const isTimelineId = (text: string): boolean => /^[\da-f]{16}$/.test(text);

/** No cluster sustains this rate, so every timeline stays below the first revision of any later one. */
const REVISIONS_PER_MS = 100;
const FLOOR_EPOCH_MS = Date.UTC(2026, 0, 1);
/** The number of revisions that a recovery skips if the clock is of no use. */
const FALLBACK_REVISIONS = 1_000_000_000;

/** Returns the revision that every timeline that begins before `timeMs` stays below. */
export const revisionFloorAt = (timeMs: number): number =>
  Math.floor(timeMs - FLOOR_EPOCH_MS) * REVISIONS_PER_MS;

/**
 * Returns the first revision of a timeline that a recovery begins at `timeMs`. It follows from the clock, so it exceeds the revisions
 * of every earlier timeline, including those of which the recovery knows nothing.
 *
 * @param revisionKnown - The highest revision that is known to have been used. It matters only if a clock is or was wrong. The maximum
 *   of both rules would accumulate over quick restores, and would then exceed the first revision of a later timeline.
 */
export function firstRevisionAt(timeMs: number, revisionKnown: number): number {
  const floor = revisionFloorAt(timeMs);
  return floor > revisionKnown ? floor : revisionKnown + FALLBACK_REVISIONS;
}

/** No cluster sustains this rate of elections. */
const MS_PER_TERM = 100;

/**
 * Returns the lowest Raft term of a cluster that is recovered at `timeMs`. A recovery can keep or repeat a cluster ID, and clients such as
 * Patroni reject responses whose term is below one that they have seen with that ID.
 */
export const termFloorAt = (timeMs: number): number => Math.floor((timeMs - FLOOR_EPOCH_MS) / MS_PER_TERM);

/** A point in a cluster's timeline, from a linearizable response, a backup or an archive. */
export interface TimelinePoint<Id = bigint> {
  readonly clusterId: Id;
  /** Undefined or empty if the point is from etcd. */
  readonly timelineId?: string | undefined;
  readonly revision: number;
}

/**
 * Returns why `later` does not continue `earlier`, or undefined if it does.
 *
 * etcd has no timelines, so for its points undefined is no proof. An etcd cluster that is restored or created again with the same flags
 * has the same ID, and can reach a higher revision.
 *
 * @param ancestry - The timeline of `later` and its ancestors, newest first. With it, `later` also continues the points of an ancestor
 *   up to the fork. Omit it if the revisions between the two points must still be readable.
 */
export function findDiscontinuity<Id>(
  earlier: TimelinePoint<Id>,
  later: TimelinePoint<Id>,
  ancestry: readonly Pick<TimelineRecord, "parentId" | "forkRevision">[] = [],
): "clusterId" | "timeline" | "revision" | undefined {
  if (earlier.timelineId && later.timelineId && earlier.timelineId !== later.timelineId) {
    const fork = ancestry.find(({ parentId }) => parentId === earlier.timelineId);
    return fork !== undefined && earlier.revision <= fork.forkRevision ? undefined : "timeline";
  }
  if (later.clusterId !== earlier.clusterId) return "clusterId";
  return later.revision < earlier.revision ? "revision" : undefined;
}

/** The end of a copy of a cluster's data, such as a data directory, a backup or a timeline in an archive. */
export interface DataEnd {
  /** The data's timeline and its known ancestors, newest first. Empty for etcd's data. A file name has only an ID and a time. */
  readonly timelines: readonly (Pick<TimelineRecord, "id" | "timeMs"> & Partial<TimelineRecord>)[];
  readonly revision: number;
  /** The last time at which the data is known to have been in use, which is that of the last write or of the copy. */
  readonly timeMs?: number | undefined;
}

/**
 * Compares the revisions that two copies contain. `left` is newer if it has all writes of `right` and more. The copies have diverged if
 * each has writes that the other lacks, or if their records do not show how they are related.
 */
export function compareData(left: DataEnd, right: DataEnd): "older" | "same" | "newer" | "diverged" {
  const common = findCommonTimeline(left, right);
  if (common === undefined) return "diverged";
  const [own, other] = common;
  const isAhead = own.hasLaterWrites || own.revision > other.revision;
  const isBehind = other.hasLaterWrites || other.revision > own.revision;
  if (isAhead) return isBehind ? "diverged" : "newer";
  return isBehind ? "older" : "same";
}

/** The part of one timeline that a copy contains. */
interface Share {
  /** Empty for what precedes the first timeline, which is etcd's data or nothing. */
  readonly id: string;
  readonly revision: number;
  /** Whether the copy also has writes from descendants of that timeline. */
  readonly hasLaterWrites: boolean;
}

function sharesOf({ timelines, revision }: DataEnd): Share[] {
  const shares = [{ id: timelines[0]?.id ?? "", revision, hasLaterWrites: false }];
  for (const { parentId, forkRevision = 0, firstRevision = 0 } of timelines) {
    if (parentId === undefined) break;
    const child = shares.at(-1)!;
    const hasLaterWrites = child.hasLaterWrites || child.revision > firstRevision;
    shares.push({ id: parentId, revision: forkRevision, hasLaterWrites });
  }
  return shares;
}

/** Returns the share that each copy has of the newest timeline that is common to both. */
function findCommonTimeline(left: DataEnd, right: DataEnd): [Share, Share] | undefined {
  const others = sharesOf(right);
  for (const own of sharesOf(left)) {
    const other = others.find(({ id }) => id === own.id);
    if (other !== undefined) return [own, other];
  }
  return undefined;
}

/** Returns the time at which the timeline of a copy began, or 0 for etcd's data. */
export const timelineStartMs = ({ timelines }: DataEnd): number => timelines[0]?.timeMs ?? 0;

/** Returns whether `data` was last in use before the timeline of `other` began. That is true after a recovery, but not after cloning. */
export const isReplacedBy = (data: DataEnd, other: DataEnd): boolean =>
  Math.max(timelineStartMs(data), data.timeMs ?? 0) < timelineStartMs(other);

/** Returns whether `left` is the better copy to recover from. Of diverged copies, the later timeline is better only if it replaced the other. */
export function isPreferred(left: DataEnd, right: DataEnd): boolean {
  const order = compareData(left, right);
  if (order !== "diverged") return order === "newer";
  return timelineStartMs(left) > timelineStartMs(right)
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
  const [own, other] = findCommonTimeline(left, right) ?? [];
  if (!own?.id) return "They have no known timeline in common, so each may have writes that the other lacks";
  const revision = Math.min(own.revision, other!.revision);
  return `They forked at revision ${revision} of timeline ${own.id}, and each has writes that the other lacks`;
}

/** Returns a line such as "1f3a… (restore at 2026-03-01T04:05:06Z, from 9bc2… at revision 42)". */
export function describeTimeline({ id, reason, timeMs, parentId, forkRevision }: TimelineRecord): string {
  // The first releases did not record when a cluster began.
  const time = timeMs === 0 ? "" : ` at ${new Date(timeMs).toISOString().replace(/\.\d+Z$/, "Z")}`;
  const parent = parentId === "" ? "" : `, from ${parentId}`;
  return `${id} (${reason}${time}${parent}${forkRevision > 0 ? ` at revision ${forkRevision}` : ""})`;
}
