/** The changes and versions that undo works with. They are plain JSON, and keys and values have one byte per character. */

import type { JsonStamp } from "../lib/api/stamp.ts";

/** The `lease` of a version that has none. */
export const NO_LEASE = "0";

/** A state of an existing key. */
export interface Version {
  readonly value: string;
  /** The ID of the lease in hexadecimal, or {@link NO_LEASE}. */
  readonly lease: string;
  readonly createRevision: number;
  readonly modRevision: number;
}

/** A put or a deletion of one key. */
export interface Change {
  readonly key: string;
  readonly revision: number;
  /** Undefined if the change created the key. */
  readonly before: Version | undefined;
  /** Undefined if the change deleted the key. */
  readonly after: Version | undefined;
  readonly stamp: JsonStamp;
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
 * the same value again counts as unchanged.
 */
export function isSameState(left: Version | undefined, right: Version | undefined): boolean {
  return left?.value === right?.value && left?.lease === right?.lease;
}
