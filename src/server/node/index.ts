/**
 * The running cluster member. It connects Raft and the state machine to the write-ahead log, the clock and
 * the peers. See DESIGN.md.
 */

export type { ArchiveBase, ArchiveReader } from "./archive/archive-reader.ts";
export { DurableState } from "./durable-state.ts";
export { replayLog } from "./log-replay.ts";
export { AutoCompactor } from "./maintenance/auto-compactor.ts";
export { CorruptionCheck } from "./maintenance/corruption-check.ts";
export { QuotaMonitor } from "./maintenance/quota-monitor.ts";
export { ClusterVersionMonitor } from "./membership/cluster-version-monitor.ts";
export { dataLostError, supersededError } from "./membership/fatal-errors.ts";
export type { MemberAdded } from "./membership/member-changes.ts";
export { MemberNode } from "./node.ts";
export * from "./peer-network.ts";
export type { SnapshotLog, SnapshotStore } from "./snapshots/snapshotter.ts";
export { isPristineRaftState, warnIfClockIsUnusable } from "./startup.ts";
export { assertLoadable, type StoreCapacity, snapshotSizeCheck } from "./store-capacity.ts";
export * from "./types.ts";
