/** Derives from the members' metrics how far back undo reaches, and how large the change log is. */

import type { MemberMetrics } from "../../lib/api/member-sample.ts";
import { formatAge, formatSize } from "./format.ts";

export interface UndoReach {
  /** The revision after which every change can be listed and undone. */
  readonly revision: number;
  /** The Unix time from which on that holds. Undefined if it is unknown, as in an empty store. */
  readonly timeMs: number | undefined;
  /** The size of the change log. Undefined if the log is off. */
  readonly logBytes: number | undefined;
  /** Why the reach is shorter than the retention: a lack of space, or another loss. */
  readonly cause?: "full" | "gap";
}

/**
 * Returns the shortest reach and the largest log among the members, because any member may serve an undo. Returns undefined if
 * no member reports a reach, as with etcd.
 */
export function undoReachOf(members: readonly (MemberMetrics | undefined)[]): UndoReach | undefined {
  const reporting = members.flatMap((each) => (each?.undoOldestRevision === undefined ? [] : [each]));
  if (reporting.length === 0) return undefined;
  const sizes = reporting.flatMap((each) =>
    each.changeLogRetentionSeconds ? [each.changeLogBytes ?? 0] : [],
  );
  return {
    revision: Math.max(...reporting.map((each) => each.undoOldestRevision ?? 0)),
    timeMs: 1_000 * Math.max(...reporting.map((each) => each.undoOldestSeconds ?? 0)) || undefined,
    logBytes: sizes.length === 0 ? undefined : Math.max(...sizes),
    ...(reporting.some((each) => each.changeLogGaps) && {
      cause: reporting.some((each) => each.changeLogCutShort) ? "full" : "gap",
    }),
  };
}

/** Formats the reach as an age such as "12 d". Without a time, it returns the revision, or "all" if no change is missing. */
export function formatReach({ revision, timeMs, cause }: UndoReach, nowMs: number): string {
  const suffix = cause === undefined ? "" : ` (${cause})`;
  if (timeMs !== undefined) return formatAge(nowMs - timeMs) + suffix;
  return revision <= 1 ? "all" : `rev ${revision}${suffix}`;
}

export function formatLogSize({ logBytes }: UndoReach): string {
  return logBytes === undefined ? "off" : formatSize(logBytes);
}
