import type { Member } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Message } from "../raft/index.ts";
import type { StateSnapshot } from "../state/index.ts";

/** Another member as this one reaches it: by its advertised peer URLs and no other way. */
export interface Peer {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
}

/**
 * The way to the other members: sockets in a server (peer/), the simulated network in test/simulation. Nothing here
 * blocks or throws; what cannot be delivered is dropped and reported, as raft expects of a network.
 */
export interface PeerNetwork {
  /** Begins to deliver; nothing is delivered before. */
  start(handler: PeerHandler): void;
  /** Sets the other members. Connections to a member that is no longer listed close only if it was removed. */
  setPeers(peers: readonly Peer[]): void;
  /**
   * Queues messages, each to its `to`, order kept per peer. A message that finds no connection or no room is
   * dropped, and the handler's `unreachable` told.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a snapshot message and the state it stands for on a connection of its own, with the rate bounded. Calls
   * `state.close()` once, and the handler's `snapshotSent` once: late, where another try soon would be in vain.
   * `contentBytes`: so large is the state at least, about, as far as is known.
   */
  sendSnapshot(message: Message, state: StateSnapshot, contentBytes?: number): void;
  /**
   * Asks another member; what it answers with is up to `method`. Rejects with the RequestError that the other
   * answered, or with RequestError timeout (outcome unknown) or unavailable (surely not received).
   */
  call(peer: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array>;
  /** Since when (Clock.nowMs) this member has had an unbroken connection to the peer; undefined while it has none. */
  connectedSinceMs(peer: bigint): number | undefined;
  /**
   * The newest cluster version that the connected peer supports, or undefined if there is no connection.
   * One that knows less than the cluster has agreed on is
   * not spoken with.
   */
  versionKnown(peer: bigint): number | undefined;
  close(): Promise<void>;
}

/** What a network tells the member. Called synchronously, except where a promise says otherwise. */
export interface PeerHandler {
  /** Messages of one peer in the order it sent them; some may be missing. */
  receive(messages: readonly Message[]): void;
  /**
   * A snapshot message, and the state behind it as encoded StateChunk messages in order. The iteration throws when
   * the stream breaks off or its digest is wrong: what was read is then worth nothing. Resolves once the state is
   * taken or refused; rejects when it cannot be stored. `contentBytes`: so large is it at least, as far as is known.
   */
  receiveSnapshot(message: Message, chunks: AsyncIterable<Uint8Array>, contentBytes?: number): Promise<void>;
  /** Messages to this peer are being lost. */
  unreachable(peer: bigint): void;
  /**
   * The peer's process is gone, as far as can be seen from here: its connections ended, and all its addresses refuse
   * new ones. Not told of a peer that is merely silent.
   */
  gone(peer: bigint): void;
  /** Whether the peer has the whole snapshot that was sent to it. */
  snapshotSent(peer: bigint, succeeded: boolean): void;
  /** The answer to another member's `call`. Rejections with RequestError travel back to it. */
  handleCall(from: bigint, method: string, body: Uint8Array): Promise<Uint8Array>;
  /** A handshake has shown that this member must stop. It may be called repeatedly. */
  mustStop(reason: StopReason): void;
}

/** Why a member must stop. The rules are in `peer/DESIGN.md`. */
export type StopReason =
  /** A peer reports that this member was removed. */
  | { readonly kind: "removed" }
  /** A peer knows that this member has served, but its data directory is new. */
  | { readonly kind: "dataLost" }
  /** This member is the only voter by its own data, but its cluster has grown. The data directory is already marked. */
  | { readonly kind: "superseded" }
  /** An unverified sender reports that the cluster has grown. This member stops serving for the given time, and does not exit. */
  | { readonly kind: "suspended"; readonly durationMs: number }
  /** These members, a majority of the voters, belong to a different cluster with the same ids. */
  | { readonly kind: "otherCluster"; readonly members: readonly Member[] }
  /** The peer is connected to another live process with this member's id. */
  | { readonly kind: "duplicateProcess"; readonly peer: bigint };

/** What members tell each other of the past before they speak, asked anew each time. */
export interface IdentityInfo {
  /** Tells the cluster from another one with the same ids; "": not known. */
  readonly clusterFingerprint: string;
  /**
   * The same by the first command on this member's disk, whether or not that is known to be committed. Undefined: there is none
   * yet, only what its own start, or a restore, has made.
   */
  readonly fingerprintOnDisk: string | undefined;
  /** Without a command it is a restore that has made its data: whoever knows it may be of an earlier restore of the same backup. */
  readonly isRestored: boolean;
  /** The index of the last entry in its log. */
  readonly lastIndex: number;
  /** Whether the peer has served, as far as is known here. */
  hasStarted(peer: bigint): boolean;
  /** Whether everything that was known to be committed at startup has been applied. */
  readonly isReplayed: boolean;
  readonly hasRemovedMembers: boolean;
  /** Whether the whole log is applied and no key has ever been written. */
  readonly isEmpty: boolean;
  /** Returns whether the whole log makes this member the only voter, and has never contained `peer`. */
  isOnlyVoterWithout(peer: bigint): boolean;
}

/** Of a member that has not read its log yet. */
export const unknownIdentityInfo: IdentityInfo = {
  ...{
    clusterFingerprint: "",
    fingerprintOnDisk: "",
    isRestored: false,
    lastIndex: 0,
    isReplayed: false,
    hasRemovedMembers: false,
    isEmpty: false,
  },
  hasStarted: () => false,
  isOnlyVoterWithout: () => false,
};

/** The network of a member that is alone. */
export const noPeers: PeerNetwork = {
  start() {},
  setPeers() {},
  send() {},
  sendSnapshot(_message, state) {
    state.close();
  },
  call: () => Promise.reject(new RequestError("timeoutConnectionLost")),
  connectedSinceMs: () => undefined,
  versionKnown: () => undefined,
  async close() {},
};
