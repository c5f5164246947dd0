/** The changes and versions that undo works with. They are plain JSON, and keys and values have one byte per character. */

import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { earlierPutCountOf, isUnchanged } from "./streak.ts";

/** The `lease` of a version that has none. */
export const NO_LEASE = "0";

/** A state of an existing key. */
export interface Version {
  readonly value: ByteString;
  /** The ID of the lease in hexadecimal, or {@link NO_LEASE}. */
  readonly lease: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** True if the change log has dropped the value, which is then empty. */
  readonly isThinned?: boolean;
  /** True together with `isThinned` if the value is missing because of `compact --forget --match`. */
  readonly isErased?: boolean;
}

/** A put or a deletion of one key. */
export interface Change {
  readonly key: ByteString;
  readonly revision: number;
  /** Undefined for a creation, for etcd's compaction revision, and if the query did not ask for it. */
  readonly before: Version | undefined;
  /** Undefined if the change deleted the key. */
  readonly after: Version | undefined;
  readonly stamp: JsonStamp;
  /** The stamp of `before`, if it is known. A query without values has it only for the deletion of a leased key. */
  readonly beforeStamp?: JsonStamp | undefined;
  /** The streak of `before`. */
  readonly beforeStreak?: number | undefined;
  /** See streak.ts. */
  readonly streak?: number | undefined;
}

export const changeTypes = ["created", "changed", "deleted"] as const;
export type ChangeType = (typeof changeTypes)[number];

/** Returns what a change did. It does not need `before`, which a query can leave out. */
export function typeOf({ after }: Pick<Change, "after">): ChangeType {
  if (after === undefined) return "deleted";
  return after.createRevision === after.modRevision ? "created" : "changed";
}

export function hasLease(version: Version | undefined): boolean {
  return version !== undefined && version.lease !== NO_LEASE;
}

/**
 * Returns whether two states of a key are the same to its readers. Revisions are not compared, so a key that has been given
 * the same value again counts as unchanged. A thinned version equals only itself.
 */
export function isSameState(left: Version | undefined, right: Version | undefined): boolean {
  if (left?.isThinned || right?.isThinned) return left?.modRevision === right?.modRevision;
  return left?.value === right?.value && left?.lease === right?.lease;
}

/** Returns a text that is equal for the real changes of one run, or "" for a deletion and for an unchanged put. */
export function runIdOf(change: Change): string {
  const { key, after, streak } = change;
  if (after === undefined || isUnchanged(change)) return "";
  return `${after.createRevision} ${after.version - earlierPutCountOf(streak)} ${key}`;
}

/** Stands for the author of a change that has none recorded, as on etcd. */
export const UNKNOWN_AUTHOR = "another client";

/** Returns the author as a user should see it. Clients choose their names, so escape the result for display. */
export function authorOf({ author, authorKind, unverifiedName }: JsonStamp): string | undefined {
  if (authorKind === undefined) return undefined;
  if (author === undefined) return `(${authorKind})`;
  return unverifiedName === undefined ? author : `${unverifiedName} (unverified, ${author})`;
}
