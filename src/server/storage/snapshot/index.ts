/** Snapshot files, which let a member truncate its write-ahead log, and the byte format of those files. */
export { blocksOf } from "./file.ts";
export { decodeSnapshotHeader, type SnapshotHeader } from "./layout.ts";
export { FileSnapshotStore, removeTempSnapshots, type SnapshotStoreOptions } from "./store.ts";
export {
  encodeSnapshot,
  readSnapshot,
  type SnapshotContent,
  snapshotChunkBytesMax,
} from "./stream.ts";
