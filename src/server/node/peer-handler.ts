/**
 * Passes what arrives from other members, such as Raft messages and snapshots, to the parts of this member
 * that handle it.
 */

import type { ContentHash } from "../mvcc/index.ts";
import { type DiskCheck, handlePeerCall } from "./leader/peer-rpc.ts";
import { stopError } from "./membership/fatal-errors.ts";
import type { NodeOptions } from "./node-options.ts";
import type { NodeHost, NodeParts } from "./node-parts.ts";
import type { PeerHandler } from "./peer-network.ts";

/**
 * Returns the handler that passes incoming messages, snapshots, calls and connection events to a member's
 * components.
 */
export function createPeerHandler(
  { memberId, name, state, clock }: Pick<NodeOptions, "memberId" | "name" | "state" | "clock">,
  parts: NodeParts,
  host: NodeHost & { suspend(durationMs: number): void; statusReport(): Promise<Uint8Array> },
): PeerHandler {
  const { raw, raftLoop, forwarded, snapshotTransfer, fastElection } = parts;
  const hashKv = async (revision: number): Promise<ContentHash> => {
    await host.readBarrier();
    return await state.store.hashKv(revision);
  };
  const handlers = {
    ...parts.leaderOperations.rpcHandlers,
    hashKv,
    wallMs: () => clock.wallMs(),
    statusReport: host.statusReport,
    isDiskFast: (question: DiskCheck) => parts.diskFailover.isDiskFast(question),
  };
  return {
    receive: (messages) => raftLoop.receive(forwarded.filterMessages(messages)),
    receiveSnapshot: (message, chunks, contentBytes) =>
      snapshotTransfer.receive(message, chunks, contentBytes),
    unreachable: (peer) => {
      raw.reportUnreachable(peer);
      raftLoop.wake();
    },
    peerExited: (peer) => fastElection?.onPeerGone(peer),
    snapshotSent: (peer, succeeded) => {
      raw.reportSnapshot(peer, succeeded);
      raftLoop.wake();
    },
    handleCall: (_from, method, body) => handlePeerCall(handlers, method, body),
    mustStop: (reason) => {
      if (reason.kind === "suspended") return host.suspend(reason.durationMs);
      const isRefuted = reason.kind === "removed" && isConnectedToLeader(parts);
      if (isRefuted || host.isEnded()) return;
      const peerUrls = state.membership.get(memberId)?.peerUrls ?? [];
      host.fail(stopError(reason, { id: memberId, name, peerUrls }));
    },
  };
}

/**
 * Returns whether this member is the leader or is connected to the leader. A leader disconnects removed
 * members, so a true result shows that this member is still in the cluster, even if another peer claims
 * otherwise.
 */
function isConnectedToLeader({ raw, network }: NodeParts): boolean {
  const { leader, isLeader } = raw;
  return isLeader || (leader !== 0n && network.connectedSinceMs(leader) !== undefined);
}
