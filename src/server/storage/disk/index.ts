/** The disk engine, which stores records in RocksDB (`--storage rocksdb`). */
export type {
  DiskDatabase,
  DiskDatabaseOptions,
  DiskIterator,
  DiskOperation,
  DiskPair,
  DiskRange,
} from "./database.ts";
export { DiskEngine, type EngineCheckpoint, type SideChange } from "./engine.ts";
export { rootKey } from "./layout.ts";
export { alive } from "./loaded-reads.ts";
export { makeScratchCopy } from "./rocks/rocks-copy.ts";
export { assertRocksModule, openRocksDatabase } from "./rocks/rocks-database.ts";
export { holdsRocksDatabase } from "./rocks/rocks-files.ts";
export { rootFormat } from "./root.ts";
