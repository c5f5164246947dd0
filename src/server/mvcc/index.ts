/** The multi-version key-value store: revisions, transactions, compaction and hashes. */

export type { ChangeReader } from "./change-reader.ts";
export type { CompactionHash, CompactionObserver } from "./compaction.ts";
export {
  hasOnlyCurrentKeys,
  readSetOfDeleteRange,
  readSetOfKeys,
  readSetOfPut,
  readSetOfTxn,
} from "./prefetch.ts";
export type { PrefixUsage, UsageCounter } from "./quota/prefix-usage.ts";
export * from "./quota/quota-cost.ts";
export { copiesValues, NoSpaceForCopies } from "./quota/write-totals.ts";
export { PageReader, type PageView, type RecordPage, viewOf } from "./range/pagination.ts";
export { isPage } from "./range/remaining-counts.ts";
export { putRecord, tombstoneRecord } from "./record.ts";
export * from "./request-validation.ts";
export { ALWAYS_COMPACTED, assertReadable, FIRST_REVISION, NEVER_COMPACTED } from "./revision.ts";
export { encodedBytesMax, encodeRecord } from "./storage-encoding.ts";
export * from "./store.ts";
export type { StoreRestore, StoreSnapshot, StoreState } from "./store-snapshot.ts";
export * from "./types.ts";
export {
  hasPrevious,
  type PreviousSource,
  RecordEvents,
  type WatchSource,
  watchSourceOf,
} from "./watch-events.ts";
