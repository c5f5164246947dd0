/** The interface through which every command reads the past. The cluster and the archive implement it. See DESIGN.md. */

import type { KeyRange, KeyValue } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";

/** A state of an existing key. It is plain JSON, so that lists of changes can be kept on disk. */
export interface Version {
  readonly value: ByteString;
  /** The ID of the lease in hexadecimal, or {@link NO_LEASE}. */
  readonly lease: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
}

export const NO_LEASE = "0";

/** A put or a deletion of one key. */
export interface Change {
  readonly key: ByteString;
  readonly revision: number;
  /** Undefined for a creation, and where {@link ChangeQuery.isPreviousOptional} permits it. */
  readonly before: Version | undefined;
  readonly after: Version | undefined;
  readonly stamp: JsonStamp;
}

/** Some keys. */
export interface KeySet {
  /** Ranges that contain the keys, and do not overlap. A user needs permission to read only these. */
  readonly ranges: readonly KeyRange[];
  has(key: ByteString): boolean;
}

/** The revisions from `from` to `to`, inclusive. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** Revisions whose changes a source cannot read. */
export interface Gap extends Span {
  /** True if the source has nothing older either. */
  readonly isStart: boolean;
}

export interface ChangeQuery extends Span {
  readonly keys: KeySet;
  readonly isDeletionRequired?: boolean | undefined;
  /** If set, a gap that is known to end before this time is not reported. */
  readonly sinceMs?: number | undefined;
  /** Also reads the compaction revision, whose previous values are gone. */
  readonly isPreviousOptional?: boolean | undefined;
  readonly onGap: (gap: Gap) => void;
}

/** Receives the changes of consecutive revisions, oldest first. */
export interface ChangeList {
  add(changes: readonly Change[]): void;
}

/** A past state. With neither field, it is the latest state. */
export interface Point {
  readonly rev?: number | undefined;
  readonly at?: Date | undefined;
  /** If true, a time before the cluster was created selects the empty store. */
  readonly mayPrecedeCluster?: boolean;
}

/** The keys of a range at one revision. */
export interface PastKeys {
  readonly revision: number;
  /** The cluster that the keys are read from, or undefined for the archive. */
  readonly origin: { readonly clusterId: bigint; readonly timelineId: string | undefined } | undefined;
  readonly count: number;
  /** The keys in ascending order. They can be read only once. */
  readonly pages: AsyncIterable<readonly KeyValue[]> | Iterable<readonly KeyValue[]>;
  /** Returns the stamps of some of the keys. */
  stampsOf(kvs: readonly KeyValue[]): Promise<JsonStamp[]>;
}

export interface ChangeSource {
  /**
   * Reads the changes of a query in parts, the newest part first. A log can be replayed only forwards, so each part is collected in a
   * list of the caller's choice, and that list is yielded once it is complete.
   */
  readChanges<List extends ChangeList>(query: ChangeQuery, newList: () => List): AsyncGenerator<List, void>;
  readKeys(range: KeyRange, point: Point): Promise<PastKeys>;
}

export function toVersion(kv: KeyValue["message"] | undefined): Version | undefined {
  if (kv === undefined) return undefined;
  const { value, lease, createRevision, modRevision, version } = kv;
  return { value, lease: lease === 0n ? NO_LEASE : hexId(lease), createRevision, modRevision, version };
}
