/**
 * The documents of the routes under `/v1/changes`, and the two rules that depend on where a page ends. The server applies these
 * rules to one page, and the web console applies them again after it has joined the change sets of several pages.
 */

import type { JsonKey, JsonValue, Omissions } from "../lib/api/rest-types.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import { type ChangeSet, type ChangeType, PAUSE_MS_MAX } from "./index.ts";

export interface JsonChangeSet extends Omit<ChangeSet, "commonPrefix" | "sample"> {
  readonly id: string;
  readonly commonPrefix: JsonKey;
  readonly sample: readonly (JsonKey & { readonly type: ChangeType })[];
}

/** One page of change sets, newest first. It can be empty without being the last. */
export interface ChangeList extends Omissions {
  /** The revision at which the history was read. */
  readonly revision: number;
  readonly sets: readonly JsonChangeSet[];
  /** The number of changes that are in no set, because their revisions changed only keys with leases. */
  readonly leasedCount: number;
  /** The time back to which the history has been searched. */
  readonly searchedTime?: string | undefined;
  /** The time at which the readable history starts, if the search has reached it. */
  readonly startTime?: string | undefined;
  /** The `before` option that requests the next page. Absent on the last page. */
  readonly next?: number | undefined;
}

/** A state of an existing key. */
export interface JsonVersion extends JsonValue {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease?: string;
}

/** A put or a deletion of one key. `before` is absent for a creation, and `after` for a deletion. */
export interface KeyChange extends JsonKey {
  readonly revision: number;
  readonly stamp: JsonStamp;
  readonly before?: (JsonVersion & { readonly stamp: JsonStamp }) | undefined;
  readonly after?: JsonVersion | undefined;
}

/** One page of changes, oldest first. It can be empty without being the last. */
export interface KeyChangeList extends Omissions {
  /** The revision at which the history was read. */
  readonly revision: number;
  readonly changes: readonly KeyChange[];
  /** The `cursor` option that requests the next page. Absent on the last page. */
  readonly next?: string | undefined;
}

/** The options that select whole sets. The times are in RFC 3339 format. */
export interface SetConditions {
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  readonly filter?: "all" | "deletions" | undefined;
}

/** Returns whether a set overlaps the period and passes the filter. A set whose times are unknown is in every period. */
export function meetsConditions(set: ChangeSet, { since, until, filter }: SetConditions): boolean {
  const isOutside = millisBetween(set.endTime, since) > 0 || millisBetween(until, set.stamp.time) > 0;
  return !isOutside && (filter !== "deletions" || set.counts.deleted > 0);
}

/** Returns whether one set can have changes at both times. It can if either time is unknown. */
export function isWithinPause(earlier: string | undefined, later: string | undefined): boolean {
  return !(millisBetween(earlier, later) > PAUSE_MS_MAX);
}

/** Returns NaN if either time is unknown. */
function millisBetween(earlier = "", later = ""): number {
  return Date.parse(later) - Date.parse(earlier);
}
