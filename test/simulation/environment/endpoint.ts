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
  /** Mean of what comes on top. */
  readonly jitterMs: number;
  readonly lossRate: number;
  readonly duplicateRate: number;
  /** As one connection delivers; otherwise each message finds its own way and may overtake others. */
  readonly isOrdered: boolean;
  /** Per directed link. */
  readonly bytesPerMs: number;
  /** What may wait on one directed link; beyond it messages are dropped. */
  readonly queueBytesMax: number;
  readonly snapshotFailureRate: number;
  /** Of messages that are late on their own. */
  readonly lateRate?: number;
}

/** One member's end, as the network sees it. */
export interface Endpoint {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly handler: PeerHandler;
  readonly admission: Admission;
  readonly isRemoved: (id: bigint) => boolean;
  readonly build: Build;
  readonly voice: Voice;
}

/** What a process tells of itself to whoever asks, each time anew. */
export interface Voice {
  /** Where it listens. */
  readonly url: string;
  readonly clusterId: bigint;
  readonly members: () => readonly Member[];
  readonly past: () => IdentityInfo;
  readonly hasLeaderContact: () => boolean;
}

/** Of raft alone, without a past. */
export const namelessVoice: Voice = {
  url: "",
  clusterId: 1n,
  members: () => [],
  past: () => unknownIdentityInfo,
  hasLeaderContact: () => false,
};

/** Which build a process runs: what it knows of cluster versions, and the one that its state is at. */
export interface Build {
  readonly versionKnown: number;
  readonly clusterVersion: () => number;
}

/** Members whose builds do not get on do not speak (peer/DESIGN.md). */
export function getOn(left: Build, right: Build): boolean {
  return left.versionKnown >= right.clusterVersion() && right.versionKnown >= left.clusterVersion();
}

export interface Link {
  lastArrivalMs: number;
  freeAtMs: number;
  /** Nothing arrives before. */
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

/** What carries between members, as a snapshot on its way sees it. */
export interface Road {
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
