/**
 * The peer transport, which carries Raft messages, snapshots and RPCs between members. It implements the
 * `PeerNetwork` interface of `node/` over sockets, and provides the `GET /members` client that a joining
 * member uses.
 */
export {
  type ClusterMembers,
  type FetchMembers,
  fetchMembers,
  findDuplicateProcess,
} from "./admission/fetch-members.ts";
export { FROM_HEADER } from "./http/headers.ts";
export { type PeerLimits, peerLimits } from "./limits.ts";
export { createPeerNetwork, type SocketPeerNetwork } from "./network.ts";
export { PeerMetrics } from "./peer-metrics.ts";
export { openWaitingPeerPort } from "./peer-server.ts";
export type { JoinRequest, JoinResult, RejoinHandler, RejoinStatus } from "./rejoin/messages.ts";
export { createRejoinClient, type RejoinClient } from "./rejoin/rejoin-client.ts";
export * from "./types.ts";
