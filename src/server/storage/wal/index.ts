/** The write-ahead log. */
export { readUint64, writeUint64 } from "./layout.ts";
export { createWal, type OpenedWal, openWal } from "./open.ts";
export { readWal } from "./read.ts";
export { decodeRecords, encodeSnapshotMark, snapshotMarkRecordBytes } from "./record.ts";
export { RecordLog } from "./record-log.ts";
export { parseSegmentName } from "./segment.ts";
export type { WalBatch, WalOptions, WalStats, WalSync } from "./types.ts";
export { Wal } from "./wal.ts";
