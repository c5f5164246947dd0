/**
 * Options of the peer transport, and the interfaces through which it queries the member and reports metrics.
 */

import type { Member } from "../../codec/index.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { TlsSource } from "../../tls/index.ts";
import type { Config } from "../config/index.ts";
import type { IdentityInfo } from "../node/index.ts";
import type { PeerLimits } from "./limits.ts";
import type { PeerMetrics } from "./peer-metrics.ts";
import type { RejoinHandler } from "./rejoin/messages.ts";

export interface PeerIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/**
 * The current state of the local member and its cluster. The peer transport reads it when it needs that
 * state, for example to check another member's handshake or to serve the member list.
 */
export interface PeerStatus {
  /**
   * Returns the cluster's members according to the log entries that this member has applied. The list is
   * empty early in startup. Peers fetch it with `GET /members`.
   */
  members(): readonly Member[];
  /** Returns true if the member with this id was removed from the cluster. A removed id is never reused. */
  isRemoved(id: bigint): boolean;
  /**
   * The cluster version: a number that defines which commands the Raft log may contain and how they are
   * applied. Peers that do not support this version are rejected.
   */
  readonly clusterVersion: number;
  readonly identityInfo: IdentityInfo;
  /** Whether GET /health on the peer port reports this member as healthy. */
  readonly isHealthy: boolean;
  /** True if this member is the leader, or has heard from its leader within the election timeout. */
  readonly hasLeaderContact: boolean;
}

export interface PeerNetworkOptions {
  readonly identity: PeerIdentity;
  readonly config: Config;
  /**
   * True if this member's id is the one that its command-line flags would generate for a new cluster. If such
   * a member loses its disk and restarts, it gets the same id again, so its id alone does not reveal the
   * loss. False for a member that was restored from a backup.
   */
  readonly isIdFromFlags: boolean;
  /**
   * Writes a marker file that prevents this member from starting with its data directory again, except with
   * --force-new-cluster. Called when a peer has shown that this member's data is outdated. The promise never
   * rejects.
   */
  readonly markSuperseded?: () => Promise<void>;
  /**
   * TLS settings for connections between members. Required if a peer listener uses TLS. If undefined,
   * outgoing https connections verify the peer against Node's default CAs.
   */
  readonly tls: TlsSource | undefined;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
  /**
   * The server version ("X.Y.Z") that GET /version reports. Peers with a different major version are
   * rejected.
   */
  readonly serverVersion: string;
  /**
   * The newest cluster version that this member supports. Only tests override the value that is built into
   * the program.
   */
  readonly versionKnown: number;
  readonly status: () => PeerStatus;
  /** Serves `/rejoin`. Without it, that path is not found. */
  readonly rejoin?: RejoinHandler | undefined;
  readonly metrics: PeerMetrics;
  /** Lets tests override the default limits and timeouts of connections between members. */
  readonly limits?: Partial<PeerLimits>;
}

/**
 * The two streams to each peer. "urgent" carries small, latency-sensitive messages, and "bulk" carries log
 * entries.
 */
export const channels = ["urgent", "bulk"] as const;
export type Channel = (typeof channels)[number];
