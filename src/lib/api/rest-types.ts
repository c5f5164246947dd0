/**
 * The JSON documents of the REST API (`/v1`) that both the server and the web console use.
 *
 * Keys and values are bytes. A field such as `key` holds them as a string if they are valid UTF-8. Otherwise
 * the document has a field such as `keyB64` instead. Lease, member and cluster ids are hexadecimal.
 */

import type { Gap } from "./change-query.ts";
import type { JsonStamp } from "./stamp.ts";

/** A key in a JSON document: `key` if its bytes are valid UTF-8, otherwise `keyB64`. */
export interface JsonKey {
  readonly key?: string;
  readonly keyB64?: string;
}

/** A value in a JSON document: `value` if its bytes are valid UTF-8, otherwise `valueB64`. */
export interface JsonValue {
  readonly value?: string;
  readonly valueB64?: string;
}

/** A key with its metadata, and with its value unless the request had the option `keysOnly`. */
export interface KeyValue extends JsonKey, JsonValue {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The id of the lease that the key is attached to, if any. */
  readonly lease?: string;
}

/** One page of the keys that start with a prefix. */
export interface KeyList {
  /** The revision at which the keys were read. */
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** Groups of keys in a listing with a delimiter, like directories. Each `key` ends with the delimiter. */
  readonly prefixes: readonly (JsonKey & { readonly count: number })[];
  /** Number of keys from the start of this page to the end of the listing. */
  readonly count: number;
  readonly more: boolean;
  /** The `cursor` option that requests the next page at the same revision. Absent on the last page. */
  readonly next?: string;
}

/** The result of a transaction, as far as the console reads it. */
export interface TxnResult {
  readonly revision: number;
  readonly succeeded: boolean;
  readonly results: readonly { readonly get?: { readonly kvs: readonly KeyValue[] } }[];
}

/** The result of deleting all keys that start with a prefix. */
export interface DeleteResult {
  readonly revision: number;
  readonly deleted: number;
}

/** The data of a `put` or `delete` event of a watch. A deletion has only the key and `revision`. */
export interface WatchEvent extends Partial<KeyValue> {
  /** The revision of the change. */
  readonly revision: number;
  /** True if the event reports a key that existed when the watch started, and not a change. */
  readonly initial?: boolean;
  /** The key before the change, if the watch has the option `previous`. */
  readonly previous?: KeyValue;
}

/** One change in the history of a key. */
export interface HistoryChange extends PastValue, JsonStamp {
  readonly type: "put" | "delete";
  readonly revision: number;
  readonly version?: number;
  readonly lease?: string;
}

export interface PastValue extends JsonValue {
  /** True instead of the value if the change log has dropped it. */
  readonly isThinned?: true;
  /** True together with `isThinned` if the value has been erased. */
  readonly isErased?: true;
}

/** What a page of changes could not list. */
export interface Omissions {
  /** The revision before which the changes are no longer kept. Only the last page has it. */
  readonly compactRevision?: number;
  /** True if those changes are kept, but the user was given some of the keys only afterwards. Any page can then have both fields. */
  readonly isBeforeGrant?: boolean;
  /** Revisions within the page that the member's change log lacks, with the times around them. */
  readonly gaps?: readonly {
    readonly from: number;
    readonly to: number;
    readonly fromTime?: string | undefined;
    readonly toTime?: string | undefined;
  }[];
  /** Prefixes whose compacted changes are not kept. */
  readonly excluded?: readonly JsonKey[];
}

/** A state of an existing key. */
export interface JsonVersion extends PastValue {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease?: string;
}

/** A put or a deletion of one key. `before` is absent for a creation, and `after` for a deletion. A streak of 0 is absent. */
export interface KeyChange extends JsonKey {
  readonly revision: number;
  readonly stamp: JsonStamp;
  readonly streak?: number | undefined;
  readonly before?: (JsonVersion & Pick<KeyChange, "stamp" | "streak">) | undefined;
  readonly after?: JsonVersion | undefined;
}

/** A `ChangePage` as the response of `/v1/changes/keys`. It can be empty without being the last. */
export interface KeyChangeList extends Omissions {
  /** The revision at which the history was read. */
  readonly revision: number;
  readonly changes: readonly KeyChange[];
  readonly endsWithinRevision?: true;
  readonly gap?: Gap | undefined;
  readonly hasOtherKeys?: true;
  /** The `cursor` option that requests the next page. Absent on the last page. */
  readonly next?: string | undefined;
}

/** One page of the changes to a key, newest first. */
export interface History extends JsonKey, Omissions {
  /** The revision at which the history was read. */
  readonly revision: number;
  readonly changes: readonly HistoryChange[];
  /** The `before` option that requests the next page. Absent on the last page. */
  readonly next?: number;
}

/** A lease and its remaining time. */
export interface Lease {
  readonly id: string;
  /** The time to live that the lease was granted with. */
  readonly ttlSeconds: number;
  readonly remainingSeconds: number;
  /** The keys that are attached to the lease. A list of leases has only a few, and only on request. */
  readonly keys?: readonly JsonKey[];
  /** Number of attached keys, which can exceed the length of `keys`. */
  readonly keyCount?: number;
  /** True if further keys follow those in `keys`. The option `after` requests them. */
  readonly more?: boolean;
}

/** One page of the cluster's leases, ordered by id. */
export interface LeaseList {
  readonly leases: readonly Lease[];
  /** Number of leases in all pages. */
  readonly count: number;
  /** The `after` option that requests the next page. Absent on the last page. */
  readonly next?: string;
}

/** A range of keys that a user may read or write. */
export interface Permission extends JsonKey {
  readonly access: "read" | "write" | "readwrite";
  /** Whether the permission covers one key, all keys that start with it, or the keys from it up to `end`. */
  readonly match: "key" | "prefix" | "range";
  /** The first key after the range. Absent if the range has no upper bound. */
  readonly end?: JsonKey;
}

/** The user that sent a request, and that user's permissions. */
export interface Identity {
  readonly authEnabled: boolean;
  /** The user's name. Absent if authentication is disabled or the request had no credentials. */
  readonly user?: string;
  /** True if the request may do everything: the user has the root role, or authentication is disabled. */
  readonly isRoot: boolean;
  readonly roles: readonly string[];
  readonly permissions: readonly Permission[];
}

/** The status of all members of a cluster. `Member` is the type of one member's status and metrics. */
export interface ClusterStatus<Member> {
  readonly clusterId: string;
  /** The id of the member that responded. */
  readonly memberId: string;
  /**
   * When the status was collected, in RFC 3339 format. Requests in quick succession get the same collection, so
   * rates must be computed from this time and not from the time of the request.
   */
  readonly time: string;
  readonly alarms: readonly { readonly memberId: string; readonly type: "NOSPACE" | "CORRUPT" }[];
  readonly members: readonly Member[];
}

/** The body of an error response (RFC 9457). */
export interface Problem {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  /** A stable name of the error for programs, such as `key-not-found`. */
  readonly code: string;
  /** What the user can do about the error. */
  readonly hint: string;
  /** Present if a write failed in a way that leaves open whether it was applied. */
  readonly outcome?: "unknown";
}
