/** The data that the change log stores and returns. DESIGN.md explains the terms. */

import type { ByteString } from "../lib/bytes.ts";

/** Who made a change, when and why. A member sets the fields of `StoredStamp` in proto/metastore.proto. */
export interface ChangeStamp {
  readonly authorKind: number;
  readonly author: ByteString;
  /** Milliseconds since the Unix epoch, or 0 if the time is unknown. */
  readonly timeMs: number;
  readonly note: ByteString;
  /** True if the change may be much older than `timeMs`. Only a recorder sets this. */
  readonly isTimeUpperBound?: boolean;
}

/** A put or a deletion of one key. The fields are those of `KeyRecord` in proto/metastore.proto. */
export interface ChangeRecord {
  readonly key: ByteString;
  readonly modRevision: number;
  /** The position of the record within its revision. */
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly value: ByteString;
  readonly lease: bigint;
  readonly tombstone: boolean;
  readonly stamp?: ChangeStamp | undefined;
}

/** A record with the version that it replaced. */
export interface Change {
  readonly record: ChangeRecord;
  /** The key in the preceding revision. It is undefined for a creation, and if the reader did not ask for it. */
  readonly previous: ChangeRecord | undefined;
}

/** The revisions from `from` to `to`, inclusive. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** Revisions whose changes cannot be read. A time of 0 is unknown. */
export interface Gap extends Span {
  /** The commit time of the last revision before the gap, which every missing change follows. */
  readonly fromTimeMs: number;
  /** The commit time of a revision at the end of the gap or soon after it, which no missing change follows. */
  readonly toTimeMs: number;
  /** True if nothing older can be read either. */
  readonly isStart: boolean;
}

/** States that `revision` and the following revisions, up to the next row, were committed at `timeMs`. */
export type TimeRow = readonly [revision: number, timeMs: number];

/** A key range in etcd's notation. An empty `rangeEnd` means only `key`, and a zero byte means no upper bound. */
export interface Interval {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}
