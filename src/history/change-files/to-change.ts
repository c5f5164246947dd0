/** Converts stored changes to the form of the undo engine. It is an entry point of its own, so that the client loads no file code. */

import type { ChangeQuery } from "../../lib/api/change-query.ts";
import { authorKinds, type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import { type Change, NO_LEASE, type Version } from "../index.ts";
import type { ChangeRecord, ChangeStamp, StoredChange } from "./types.ts";

export function toChanges(
  changes: readonly StoredChange[],
  { keysOnly }: Pick<ChangeQuery, "keysOnly">,
): Change[] {
  const [ownStampOf, previousStampOf] = [stampConverter(), stampConverter()];
  return changes.map(({ record, previous }) => ({
    key: record.key,
    revision: record.modRevision,
    before: toVersion(previous),
    after: record.tombstone ? undefined : toVersion(record),
    stamp: ownStampOf(record.stamp),
    beforeStamp:
      previous?.stamp && (!keysOnly || (record.tombstone && previous.lease !== 0n))
        ? previousStampOf(previous.stamp)
        : undefined,
    beforeStreak: previous?.streak,
    streak: record.streak,
  }));
}

export function toVersion(record: Pick<ChangeRecord, keyof Version> | undefined): Version | undefined {
  if (record === undefined) return undefined;
  const { value, lease, createRevision, modRevision, version, isThinned, isErased } = record;
  return {
    value,
    lease: lease === 0n ? NO_LEASE : hexId(lease),
    createRevision,
    modRevision,
    version,
    ...(isThinned && { isThinned }),
    ...(isErased && { isErased }),
  };
}

export function stampOf(stamp: ChangeStamp | undefined): JsonStamp {
  if (stamp === undefined) return {};
  const { author, timeMs, note, operation, isTimeUpperBound } = stamp;
  const authorKind = authorKinds[stamp.authorKind - 1];
  const time = timeMs === 0 ? undefined : new Date(timeMs);
  if (authorKind !== undefined)
    return toJsonStamp({ author: toUtf8(author), authorKind, time, note: toUtf8(note), operation });
  // A recorder knows only the time.
  return time ? { time: time.toISOString(), ...(isTimeUpperBound && { isTimeUpperBound }) } : {};
}

/** Returns a {@link stampOf} that reuses its last result, because formatting a time is slow and neighbours usually have equal stamps. */
function stampConverter(): typeof stampOf {
  let last: ChangeStamp | undefined;
  let converted: JsonStamp = {};
  return (stamp) => {
    if (
      stamp?.timeMs !== last?.timeMs ||
      stamp?.author !== last?.author ||
      stamp?.authorKind !== last?.authorKind ||
      stamp?.note !== last?.note ||
      stamp?.operation !== last?.operation ||
      stamp?.isTimeUpperBound !== last?.isTimeUpperBound
    )
      converted = stampOf(stamp);
    last = stamp;
    return converted;
  };
}
