/**
 * Passes what arrives from other members, such as Raft messages and snapshots, to the parts of this member
 * that handle it.
 */

import { stopError } from "./membership/fatal-errors.ts";
import type { MemberNode } from "./node.ts";
import type { PeerHandler } from "./peer-network.ts";

/**
 * Returns the handler that passes incoming messages, snapshots, calls and connection events to a member's
 * components.
 */
export function createPeerHandler(node: MemberNode): PeerHandler {
  const { memberId, name, state, raft, raftLoop, forwarded, snapshotTransfer, fastElection, peerRpc } = node;
  return {
    receive: (messages) => raftLoop.receive(forwarded.filterMessages(messages)),
    receiveSnapshot: (message, chunks, contentBytes) =>
      snapshotTransfer.receive(message, chunks, contentBytes),
    unreachable: (peer) => {
      raft.reportUnreachable(peer);
      raftLoop.wake();
    },
    peerExited: (peer) => fastElection.onPeerGone(peer),
    snapshotSent: (peer, succeeded) => {
      raft.reportSnapshot(peer, succeeded);
      raftLoop.wake();
    },
    handleCall: (_from, method, body) => peerRpc.handleCall(method, body),
    mustStop: (reason) => {
      if (reason.kind === "suspended") return node.suspend(reason.durationMs);
      const isRefuted = reason.kind === "removed" && isConnectedToLeader(node);
      if (isRefuted || node.isEnded) return;
      const peerUrls = state.membership.get(memberId)?.peerUrls ?? [];
      node.fail(stopError(reason, { id: memberId, name, peerUrls }));
    },
  };
}

/**
 * Returns whether this member is the leader or is connected to the leader. A leader disconnects removed
 * members, so a true result shows that this member is still in the cluster, even if another peer claims
 * otherwise.
 */
function isConnectedToLeader({ raft, network }: MemberNode): boolean {
  const { leader, isLeader } = raft;
  return isLeader || (leader !== 0n && network.connectedSinceMs(leader) !== undefined);
}
