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

/** Returns a line such as "1f3a… (restore at 2026-03-01T04:05:06Z, from 9bc2… at revision 42)". */
export function describeHistory({ id, reason, timeMs, parentId, forkRevision }: HistoryRecord): string {
  const time = new Date(timeMs).toISOString().replace(/\.\d+Z$/, "Z");
  const parent = parentId === "" ? "" : `, from ${parentId}`;
  return `${id} (${reason} at ${time}${parent}${forkRevision > 0 ? ` at revision ${forkRevision}` : ""})`;
}
