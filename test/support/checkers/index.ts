/**
 * Checkers for client histories: linearizability, watch guarantees and lease guarantees. The simulator and
 * the tests against real processes both use them.
 */
export * from "./history.ts";
export * from "./lease.ts";
export * from "./linearizability.ts";
export { eventLogOf, Replay, type RevisionEvents } from "./replay.ts";
export type { SerializableRead } from "./serializable-check.ts";
export * from "./store-check.ts";
export { applyRequest, emptyStore, type StoreState } from "./store-state.ts";
export * from "./violation.ts";
export * from "./watch.ts";
