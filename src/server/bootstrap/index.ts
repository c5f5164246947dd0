/**
 * Starts up a cluster member: determines its identity, opens its data directory, and creates its storage,
 * state machine and Raft node.
 */

export { type MemberAddress, newClusterOf } from "./cluster-bootstrap.ts";
export { createNode, openNetwork } from "./create-node.ts";
export { createMemberState } from "./create-state.ts";
export { type FindMembers, withDiscoveredMembers } from "./discovery.ts";
export type { OpenedMember } from "./first-start.ts";
export { openMember, recoverLog, type StartSteps } from "./open-member.ts";
export { type MemberState, type MemberStorage, recover } from "./open-storage.ts";
export { isNewInstance, recordInstance, setRemovedDataAside } from "./rejoin/removed-member.ts";
export { createStartContext, type Embedding, type StartContext } from "./start-context.ts";
