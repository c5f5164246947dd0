/**
 * The interface between a member and its peers. `peer/` implements it with sockets, and `test/simulation`
 * with a simulated network.
 */

import type { Member } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Message } from "../raft/index.ts";
import type { StateSnapshot } from "../state/index.ts";

/** Another member of the cluster, with the peer URLs that the membership lists for it. */
export interface Peer {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
}

/**
 * The transport to the other members. Its methods do not block, and they throw only if they are misused.
 * Messages that cannot be delivered are dropped, which Raft tolerates.
 */
export interface PeerNetwork {
  /** Starts delivering incoming messages to `handler`. */
  start(handler: PeerHandler): void;
  /**
   * Replaces the list of peers that this member communicates with. Existing connections to a peer that is
   * missing from the new list stay open, unless that peer was removed from the cluster.
   */
  setPeers(peers: readonly Peer[]): void;
  /**
   * Queues each message for the peer in its `to` field. Messages may be reordered, because a peer has several
   * connections. If there is no connection or the queue is full, the message is dropped and
   * `PeerHandler.unreachable` is called.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a snapshot message and its state on a separate connection, as fast as the peer reads it.
   *
   * Calls `state.close()` and `PeerHandler.snapshotSent` exactly once each. The report of a failure may be
   * delayed, to slow down retries.
   * @param contentBytes - Approximate lower bound for the size of the state, if known.
   */
  sendSnapshot(message: Message, state: StateSnapshot, contentBytes?: number): void;
  /**
   * Makes a request-response call to a peer (see `leader/peer-rpc.ts`). Rejects with the RequestError that
   * the peer returned, with `timeout` if the outcome is unknown, or with `timeoutConnectionLost` if the peer
   * certainly did not execute the call. Also rejects with `requestTooLarge` if the body is too large, and
   * with `stopped` during shutdown.
   */
  callPeer(peer: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array>;
  /**
   * Returns the time (`Clock.nowMs`) since which the peer has been continuously connected, or undefined if it
   * is not connected.
   */
  connectedSinceMs(peer: bigint): number | undefined;
  /**
   * Returns the newest cluster version that the peer supports, or undefined if it is not connected. A peer
   * that does not support the current cluster version cannot connect.
   */
  versionKnown(peer: bigint): number | undefined;
  close(): Promise<void>;
}

/** The member's callbacks for network events. They are synchronous unless they return a promise. */
export interface PeerHandler {
  /**
   * Delivers a batch of one peer's messages. Messages may be lost, and they are in order only within one
   * connection.
   */
  receive(messages: readonly Message[]): void;
  /**
   * Delivers a snapshot message and its state. Resolves once the snapshot is stored or found to be
   * unnecessary, and rejects if it cannot be stored.
   * @param chunks - Encoded StateChunk messages, in order. Iteration throws if the stream breaks or its
   *   digest is wrong, and the chunks read so far must then be discarded.
   * @param contentBytes - Approximate lower bound for the size of the state, if known.
   */
  receiveSnapshot(message: Message, chunks: AsyncIterable<Uint8Array>, contentBytes?: number): Promise<void>;
  /** Reports that messages to this peer are being dropped. */
  unreachable(peer: bigint): void;
  /**
   * Reports that the peer's process appears to have exited: its connections closed, and all its addresses
   * refuse new ones. Not called for a peer that is only silent.
   */
  peerExited(peer: bigint): void;
  /** Reports whether the transfer of a snapshot to the peer has succeeded. */
  snapshotSent(peer: bigint, succeeded: boolean): void;
  /**
   * Handles an RPC from another member and resolves with the response body. If the promise rejects with
   * RequestError, that error is sent back to the caller.
   */
  handleCall(from: bigint, method: string, body: Uint8Array): Promise<Uint8Array>;
  /**
   * Tells this member to exit, or to suspend serving clients, because of what a peer reported while
   * connecting. It may be called repeatedly.
   */
  mustStop(reason: StopReason): void;
}

/**
 * The reason why this member must exit or stop serving clients, based on what a peer reported while
 * connecting. See `peer/DESIGN.md`.
 */
export type StopReason =
  /** A peer reports that this member was removed. */
  | { readonly kind: "removed" }
  /**
   * A peer knows that this member was part of the cluster before, but this member's data directory is new.
   */
  | { readonly kind: "dataLost" }
  /**
   * This member's data directory is outdated. It lists this member as the only voter, but a peer has shown
   * that the cluster has more members. A marker file now prevents this member from restarting without
   * `--force-new-cluster`.
   */
  | { readonly kind: "superseded" }
  /**
   * This member may have outdated data: a peer reports cluster members that this member's log does not
   * mention. The peer's identity could not be verified, so this member keeps running. It rejects writes and
   * linearizable reads for `durationMs` milliseconds.
   */
  | { readonly kind: "suspended"; readonly durationMs: number }
  /**
   * A majority of the voters, listed in `members`, belong to a different cluster than this member's data
   * does. The two clusters merely have the same cluster id and member ids.
   */
  | { readonly kind: "otherCluster"; readonly members: readonly Member[] }
  /** A peer reports that it is connected to another running process that uses this member's id. */
  | { readonly kind: "duplicateProcess"; readonly peer: bigint };

/**
 * What a member knows about its own data and its peers, such as its last log index and which peers have run before.
 * Members compare this information when they connect, to detect a member that has lost its data or has another
 * cluster's data.
 */
export interface IdentityInfo {
  /**
   * A fingerprint of this cluster. It differs between clusters even if they were created with the same flags and so
   * have the same ids. Empty if this member does not know the fingerprint yet.
   */
  readonly clusterFingerprint: string;
  /** The fingerprint according to this member's log, even if its entry is uncommitted. Undefined if the log has no such entry. */
  readonly fingerprintOnDisk: string | undefined;
  /** The ID of the timeline that this member has applied, or empty while it is pending. */
  readonly timelineId: string;
  /** Returns whether a recovery has replaced that timeline, even if this member has not replayed the recovery yet. */
  isAncestor(timelineId: string): boolean;
  /** True if this member's data was restored from a backup and its timeline is still pending. */
  readonly isRestored: boolean;
  /** The index of the last Raft log entry that this member has stored on disk. */
  readonly lastIndex: number;
  /** Returns whether this member knows that the peer has run as a member of the cluster before. */
  hasStarted(peer: bigint): boolean;
  /** Whether everything that was known to be committed at startup has been applied. */
  readonly isReplayed: boolean;
  readonly hasRemovedMembers: boolean;
  /** True if this member has applied its whole Raft log and no key has ever been written to its store. */
  readonly isEmpty: boolean;
  /**
   * Returns true if, according to this member's Raft log, this member is the cluster's only voter and `peer` has
   * never been a member.
   */
  isOnlyVoterWithout(peer: bigint): boolean;
}

/**
 * Default values for the checks that members run when they connect to each other. They are used until this member has
 * read its Raft log.
 */
export const unknownIdentityInfo: IdentityInfo = {
  clusterFingerprint: "",
  fingerprintOnDisk: "",
  timelineId: "",
  isAncestor: () => false,
  isRestored: false,
  lastIndex: 0,
  isReplayed: false,
  hasRemovedMembers: false,
  isEmpty: false,
  hasStarted: () => false,
  isOnlyVoterWithout: () => false,
};

/** A peer transport that sends and receives nothing, for a member that has no peers. */
export const noPeers: PeerNetwork = {
  start() {},
  setPeers() {},
  send() {},
  sendSnapshot(_message, state) {
    state.close();
  },
  callPeer: () => Promise.reject(new RequestError("timeoutConnectionLost")),
  connectedSinceMs: () => undefined,
  versionKnown: () => undefined,
  async close() {},
};
