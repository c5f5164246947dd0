/**
 * Persistent state of a member: the data directory, the write-ahead log, snapshot files and the storage
 * engines.
 */

export {
  DataDir,
  type DataDirPurpose,
  dataDirFormats,
  dataFormatOf,
  type EngineKind,
  type MemberIdentity,
  type StoredMember,
} from "./data-dir.ts";
export {
  assertRocksModule,
  type DiskDatabase,
  type DiskDatabaseOptions,
  DiskEngine,
  type DiskIterator,
  type DiskOperation,
  type DiskPair,
  type DiskRange,
  type EngineCheckpoint,
  holdsRocksDatabase,
  makeScratchCopy,
  openRocksDatabase,
  rootFormat,
  rootKey,
  type SideChange,
} from "./disk/index.ts";
export { DiskActivity } from "./disk-activity.ts";
export * from "./engine.ts";
export { recordOf } from "./engine.ts";
export { etcdPathsIn, usedByEtcd, wasTakenOver } from "./etcd-files.ts";
export { dataDirOf, dataPathsIn, type MemberPaths, pathsIn, setAsidePathOf } from "./member-paths.ts";
export * from "./memory-engine.ts";
export { contentBytesOf, costOf, labelBytesOf, RECORD_OVERHEAD_BYTES } from "./record-cost.ts";
export { recoveryHint } from "./recovery-hint.ts";
export {
  blocksOf,
  decodeSnapshotHeader,
  encodeSnapshot,
  FileSnapshotStore,
  readSnapshot,
  type SnapshotContent,
  type SnapshotHeader,
  type SnapshotStoreOptions,
  snapshotChunkBytesMax,
} from "./snapshot/index.ts";
export type { WalBatch, WalOptions, WalStats } from "./wal/index.ts";
export {
  createWal,
  type InspectedWal,
  inspectWal,
  isAuxiliaryFile,
  type OpenedWal,
  openWal,
  readWal,
  Wal,
  writeWal,
} from "./wal/index.ts";
export { replaceSegments, WalDir } from "./wal-dir.ts";
