/**
 * Converts between a member's state and etcd's backup format: etcd's buckets in a bbolt file, followed by
 * its SHA-256.
 */
export { EtcdReader } from "./reader.ts";
export { decodeRestoredLog, type RestoredLog } from "./restored-log.ts";
export type { Pair } from "./schema.ts";
export type { Origin } from "./values.ts";
export { backupLayoutOf } from "./values.ts";
export { type BackupContent, encodeBackup } from "./writer.ts";
