/** The query for past changes and its result, which are the same with MetaStore and with etcd. */

import type { Change, Gap, Span } from "../../change-log/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { KeyTarget } from "../kv/key.ts";

/** @internal Selects changes. The filters are those of `ChangesRequest` in proto/metastore.proto. etcd applies only `only`. */
export interface ChangeQuery extends Span {
  /** They must not overlap. */
  readonly targets: readonly KeyTarget[];
  readonly isOldestFirst?: boolean;
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly authors?: readonly string[] | undefined;
  readonly note?: string | undefined;
  readonly only?: "put" | "delete" | undefined;
  readonly keysOnly?: boolean;
  readonly hasPrevious?: boolean;
  /** Also reads etcd's compaction revision, whose previous versions are gone. Otherwise that revision is part of the gap. */
  readonly isPreviousOptional?: boolean;
  /** The number of changes that the caller probably needs. By default, it needs all. */
  readonly expectedCount?: number | undefined;
}

/** @internal Consecutive changes of a query. The changes of one revision are in the order in which they were made. */
export interface ChangePage {
  readonly changes: readonly Change[];
  /** True if the next page may continue the last revision of this one. */
  readonly endsWithinRevision: boolean;
  /** Revisions that follow the changes of this page, and that cannot be read. */
  readonly gap: Gap | undefined;
  /** The prefixes that the change log has left out of this page. */
  readonly excluded: readonly ByteString[];
}
