/** Database files of bbolt, written and read from their first page to their last. */
export type { BoltPair } from "./elements.ts";
export { isBolt, metaPageBytes } from "./layout.ts";
export type { BoltEntry } from "./page-run.ts";
export { BoltReader } from "./reader.ts";
export { type BoltBucket, type BoltFile, type BucketSize, bytesEntry, encodeBolt } from "./writer.ts";
