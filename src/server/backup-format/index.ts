/** Reads and writes etcd's backup format: a bbolt database file with etcd's buckets, followed by its SHA-256. */
export type { AppendixContent } from "./appendix/index.ts";
export { isBolt, metaPageBytes } from "./bolt/index.ts";
export {
  backupLayoutOf,
  decodeRestoredLog,
  EtcdReader,
  encodeBackup,
  type Origin,
  type RestoredLog,
} from "./etcd/index.ts";
