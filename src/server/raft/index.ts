/**
 * The Raft consensus algorithm as a deterministic state machine, modelled on etcd-io/raft. It does no I/O and
 * reads no clock. Start with `RawNode`.
 */
export * from "./confchange/conf-change.ts";
export { type RaftConfig, type ReadOnlyOption, readOnlyOption } from "./config.ts";
export { MemoryLog } from "./log/memory-log.ts";
export { RawNode } from "./raw-node.ts";
export type { PeerStatus, RaftStatus } from "./status.ts";
export { type ProgressState, progressState } from "./tracker/progress.ts";
export * from "./types.ts";
