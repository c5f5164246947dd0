/** Backups in the form of etcd 3.7: its buckets in a database file of bbolt, and the SHA-256 behind them. */
export { EtcdReader } from "./reader.ts";
export { decodeRestoredLog, type RestoredLog } from "./restored-log.ts";
export type { Pair } from "./schema.ts";
export type { Origin } from "./values.ts";
export { type BackupContent, encodeBackup } from "./writer.ts";
