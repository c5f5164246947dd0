import type { Member } from "../../codec/index.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { TlsSource } from "../../tls/index.ts";
import type { IdentityInfo } from "../node/index.ts";
import type { PeerLimits } from "./limits.ts";

export interface PeerIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** An address for the other members (--listen-peer-urls). */
export interface PeerListenAddress {
  /** An IP address, or "localhost". */
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly isTls: boolean;
  /** A unix socket in place of host and port. */
  readonly path?: string;
}

/** What the member tells about itself and the cluster, asked anew each time. */
export interface PeerStatus {
  /** GET /members: as applied here. */
  members(): readonly Member[];
  /** Whether this id was a member once and was removed; it never comes back. */
  isRemoved(id: bigint): boolean;
  /** What all members know: an index of clusterVersions. Who knows less is refused. */
  readonly clusterVersion: number;
  readonly past: IdentityInfo;
  /** GET /health. */
  readonly isHealthy: boolean;
  /** This member leads, or has heard from its leader within the election timeout. */
  readonly hasLeaderContact: boolean;
}

export interface PeerNetworkOptions {
  readonly identity: PeerIdentity;
  /** May be empty: then nobody reaches this member, and it reaches the others. */
  readonly listen: readonly PeerListenAddress[];
  /**
   * The flags of this start make the id of this member, so it may have begun on an empty disk; whom else they name may have been
   * added to them since. A restore makes another id.
   */
  readonly isBegunByFlags: boolean;
  /** Marks the data directory so that no later start serves it (the rule "superseded" in DESIGN.md). Never rejects. */
  readonly markSuperseded?: () => Promise<void>;
  /** The value of --initial-advertise-peer-urls. It differs from the membership between a member update and the move. */
  readonly ownUrls: readonly string[];
  /** Host names that a plain-text request may use, in addition to IP addresses. Undefined allows every name. */
  readonly hostWhitelist?: readonly string[] | undefined;
  /** Needed when a listener is TLS; without it, https peers are dialled with Node's own authorities. */
  readonly tls: TlsSource | undefined;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
  /** "X.Y.Z", as GET /version tells it. Members with another major version are refused. */
  readonly serverVersion: string;
  /** The newest cluster version that this member knows (clusterVersionKnown, but for tests). */
  readonly versionKnown: number;
  readonly status: () => PeerStatus;
  readonly observer: PeerObserver;
  /** For tests; the limits of the product otherwise. */
  readonly limits?: Partial<PeerLimits>;
}

/** What happens on the way to the other members, for metrics. */
export interface PeerObserver {
  /** The peers from now on. */
  known(peers: readonly bigint[]): void;
  /** Both streams to the peer are up; one was lost, or the peer is no more. */
  connected(peer: bigint): void;
  disconnected(peer: bigint): void;
  sent(peer: bigint, bytes: number): void;
  received(peer: bigint, bytes: number): void;
  /** Messages were dropped, or a snapshot failed. */
  sendFailed(peer: bigint): void;
  /** What was dropped was a heartbeat. */
  heartbeatFailed(peer: bigint): void;
  /** What came was damaged or not allowed. */
  receiveFailed(peer: bigint): void;
  roundTrip(peer: bigint, durationMs: number): void;
  snapshotSendStarted(peer: bigint): void;
  snapshotSendEnded(peer: bigint, succeeded: boolean, durationMs: number): void;
  snapshotReceiveStarted(peer: bigint): void;
  snapshotReceiveEnded(peer: bigint, succeeded: boolean, durationMs: number): void;
}

/** The two streams to each peer: small messages that are in a hurry, and the log. */
export const channels = ["urgent", "bulk"] as const;
export type Channel = (typeof channels)[number];
