/** The write-ahead log (WAL), which stores Raft entries, the hard state and snapshot records. */

export { readUint64, writeUint64 } from "./format/layout.ts";
export { decodeRecords, encodeSnapshotRecord, snapshotRecordBytes } from "./format/record.ts";
export { isAuxiliaryFile, parseSegmentName } from "./format/segment.ts";
export { createWal, type InspectedWal, inspectWal, type OpenedWal, openWal } from "./open.ts";
export { readWal } from "./read.ts";
export type { WalBatch, WalOptions, WalStats } from "./types.ts";
export { Wal } from "./wal.ts";
export { writeWal } from "./write-wal.ts";
