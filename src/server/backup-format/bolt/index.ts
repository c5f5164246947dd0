/** Reads and writes the file format of bbolt, the embedded database that etcd uses. */
export type { BoltPair } from "./elements.ts";
export { isBolt, metaPageBytes, PAGE_BYTES } from "./layout.ts";
export type { BoltEntry } from "./page-run.ts";
export { BoltReader } from "./reader.ts";
export { type BoltBucket, type BoltFile, type BucketSize, bytesEntry, encodeBolt } from "./writer.ts";
