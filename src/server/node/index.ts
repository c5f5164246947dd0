/** The member's loop: proposals and reads in, raft and the log in the middle, applied state out. */
export { type AutoCompactionPolicy, AutoCompactor } from "./auto-compactor.ts";
export { CorruptionCheck } from "./corruption-check.ts";
export { DurableState } from "./durable-state.ts";
export { replayLog } from "./log-replay.ts";
export { pastForgotten, startedBefore } from "./member-endings.ts";
export { isWithoutPromise, MemberNode, type NodeOptions } from "./node.ts";
export * from "./peers.ts";
export { QuotaKeeper } from "./quota-keeper.ts";
export type { SnapshotLog, SnapshotStore } from "./snapshotter.ts";
export { assertLoadable, type StoreCapacity, snapshotSizeCheck } from "./store-capacity.ts";
export * from "./types.ts";
export { VersionKeeper } from "./version-keeper.ts";
