/** Decides which writes of a busy key a query with `skipsRoutine` can leave out. src/history/streak.ts defines the terms. */

import type { ByteString } from "../../lib/bytes.ts";
import { earlierPutCountOf, isRoutine, isUnchanged, overwriteCountOf, ROUTINE_OVERWRITES } from "../index.ts";
import { RecentKeys } from "./recent-keys.ts";
import type { ChangeRecord } from "./types.ts";

type RunMember = Pick<ChangeRecord, "createRevision" | "version" | "streak">;

/** Returns whether a write is routine, and not the first such write of its run. */
export function isRepeatedRoutine(record: ChangeRecord): boolean {
  return overwriteCountOf(record.streak) > ROUTINE_OVERWRITES && isRoutine(record);
}

/**
 * Returns whether a put is `later` itself, or precedes it in its run. If `later` is unchanged, the unchanged puts directly before it
 * take the place of the run. Both must have the same key.
 */
export function isInRunUpTo(put: RunMember, later: RunMember): boolean {
  const distance = later.version - put.version;
  return (
    put.createRevision === later.createRevision &&
    distance >= 0 &&
    distance <= earlierPutCountOf(later.streak)
  );
}

/** Remembers the newest known write of one run of each key. A forgotten key only makes a result longer. */
export class RunEnds {
  readonly #ends = new RecentKeys<RunMember>();

  set(key: ByteString, { createRevision, version, streak }: RunMember): void {
    this.#ends.set(key, { createRevision, version, streak });
  }

  /** Returns the version of the newest known write of a put's run, unless that write precedes the put. */
  endVersionOf(record: ChangeRecord): number | undefined {
    const end = this.#ends.get(record.key);
    return end !== undefined && isInRunUpTo(record, end) ? end.version : undefined;
  }

  /** Returns whether a write can be left out, and remembers it otherwise. Pass the writes of a key newest first. */
  skips(record: ChangeRecord): boolean {
    if (isUnchanged(record)) return true;
    if (!isRepeatedRoutine(record)) return false;
    if (record.version < (this.endVersionOf(record) ?? 0)) return true;
    this.set(record.key, record);
    return false;
  }
}
