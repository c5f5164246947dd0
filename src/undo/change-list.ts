/** The documents of the routes under `/v1/changes`. */

import type { JsonKey, JsonValue, Omissions } from "../lib/api/rest-types.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ChangeType } from "./change.ts";
import type { ChangeSet } from "./change-set.ts";

export interface JsonChangeSet extends Omit<ChangeSet, "commonPrefix" | "sample"> {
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
