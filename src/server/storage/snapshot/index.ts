/** Snapshots as files. */
export { blocksOf } from "./file.ts";
export type { SnapshotHeader } from "./layout.ts";
export { FileSnapshotStore, removeSnapshotDrafts, type SnapshotStoreOptions } from "./store.ts";
export {
  encodeSnapshot,
  readSnapshot,
  type SnapshotContent,
  snapshotChunkBytesMax,
} from "./stream.ts";
