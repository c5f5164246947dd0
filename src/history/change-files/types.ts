/** The data that the change log stores and returns. ../DESIGN.md explains the terms. */

import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/bytes.ts";

export type { Gap, Interval, Span } from "../../lib/api/change-query.ts";

/** Who made a change, when and why. A member sets the fields of `StoredStamp` in proto/metastore.proto. */
export interface ChangeStamp {
  readonly authorKind: number;
  readonly author: ByteString;
  /** Milliseconds since the Unix epoch, or 0 if the time is unknown. */
  readonly timeMs: number;
  readonly note: ByteString;
  /** The value of the header `metastore-operation`. It is absent for a write without an operation. */
  readonly operation?: ByteString;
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
  /** How this put continues the writes before it, from `streakAfter` in src/history/streak.ts. Absent means 0. */
  readonly streak?: number | undefined;
  /** True if thinning has dropped the value, which is then empty. */
  readonly isThinned?: boolean;
  /** True together with `isThinned` if the value is missing because of `compact --forget --match`. A file does not store this. */
  readonly isErased?: boolean;
}

/** A record with the version that it replaced. */
export interface StoredChange {
  readonly record: ChangeRecord;
  /** The key in the preceding revision. It is undefined for a creation, and if the reader did not ask for it. */
  readonly previous: ChangeRecord | undefined;
}

/** States that `revision` and the following revisions, up to the next row, were committed at `timeMs`. */
export type TimeRow = readonly [revision: number, timeMs: number];

/** States that each revision of a span has changes under `prefix` that a file leaves out. */
export interface Loss extends Span {
  readonly prefix: ByteString;
  /** The ID of the operation that made those changes, or an empty string. */
  readonly operation: string;
}
