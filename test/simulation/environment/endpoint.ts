/** Types and helpers shared by the simulated network and the simulated snapshot transfer. */

import type { Member } from "../../../src/codec/index.ts";
import {
  type IdentityInfo,
  type PeerHandler,
  unknownIdentityInfo,
} from "../../../src/server/node/peer-network.ts";
import type { Admission } from "../../../src/server/peer/admission/admission.ts";
import { type Message, messageType } from "../../../src/server/raft/index.ts";
import type { FaultCounts } from "../fault-counts.ts";
import type { SimProcess } from "./process.ts";

export interface NetworkSettings {
  readonly latencyMs: number;
  /** Mean random delay added to the latency, in milliseconds. */
  readonly jitterMs: number;
  readonly lossRate: number;
  readonly duplicateRate: number;
  /**
   * Whether messages arrive in order, as on a TCP connection. Otherwise each message is delayed independently
   * and may overtake others.
   */
  readonly isOrdered: boolean;
  /** Bandwidth of each directed link. */
  readonly bytesPerMs: number;
  /** Maximum number of bytes queued on one directed link. Further messages are dropped. */
  readonly queueBytesMax: number;
  readonly snapshotFailureRate: number;
  /** Probability that a message suffers a latency spike. */
  readonly lateRate?: number;
}

/** A running member's attachment to the network. */
export interface Endpoint {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly handler: PeerHandler;
  readonly admission: Admission;
  readonly isRemoved: (id: bigint) => boolean;
  readonly build: Build;
  readonly selfReport: SelfReport;
}

/** The information that a member reports about itself to peers. The functions return current values. */
export interface SelfReport {
  /** The peer URL on which the member listens. */
  readonly url: string;
  readonly clusterId: bigint;
  readonly members: () => readonly Member[];
  readonly identityInfo: () => IdentityInfo;
  readonly hasLeaderContact: () => boolean;
}

/** Placeholder for members that run only Raft and have no identity information. */
export const emptySelfReport: SelfReport = {
  url: "",
  clusterId: 1n,
  members: () => [],
  identityInfo: () => unknownIdentityInfo,
  hasLeaderContact: () => false,
};

/**
 * Version information of a process: the highest cluster version that its build supports, and the cluster
 * version of its state.
 */
export interface Build {
  readonly versionKnown: number;
  readonly clusterVersion: () => number;
}

/**
 * Returns whether each build supports the other's cluster version. Incompatible members do not connect
 * (src/server/peer/DESIGN.md).
 */
export function areCompatible(left: Build, right: Build): boolean {
  return left.versionKnown >= right.clusterVersion() && right.versionKnown >= left.clusterVersion();
}

export interface Link {
  lastArrivalMs: number;
  freeAtMs: number;
  /** No message arrives before this time. */
  heldUntilMs: number;
  isBlocked: boolean;
  connectedSinceMs: number;
  /** The latest attempt of the link's source to dial its target. */
  dial?: Dial | undefined;
}

export interface Dial {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly atMs: number;
  readonly isAdmitted: boolean;
}

/** The part of the network that a snapshot transfer uses. */
export interface TransferNetwork {
  readonly settings: NetworkSettings;
  readonly counts: FaultCounts;
  readonly isDisturbed: boolean;
  endpoint(id: bigint): Endpoint | undefined;
  link(from: bigint, to: bigint): Link;
}

export const MESSAGE_OVERHEAD_BYTES = 64;

export function sizeOf(message: Message): number {
  return message.entries.reduce((sum, entry) => sum + entry.data.length + 16, MESSAGE_OVERHEAD_BYTES);
}

const typeNames = Object.fromEntries(Object.entries(messageType).map(([name, type]) => [type, name]));

export function labelOf(message: Message): string {
  return `${typeNames[message.type]} ${message.term} ${message.index} ${message.entries.length} ${message.commit}`;
}
