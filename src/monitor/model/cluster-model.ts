/** The types of the cluster model, which update-model.ts computes from samples. */

import type { ClusterEvent } from "./cluster-event.ts";
import type { MemberHistory } from "./member-history.ts";
import type { MemberModel } from "./member-model.ts";

export type ClusterHealth = "healthy" | "degraded" | "noLeader" | "noQuorum" | "late" | "unreachable";

/** A named time series. */
export interface Series {
  readonly name: string;
  /** The latest value, or undefined if it is unknown. */
  readonly current: number | undefined;
  /** One value per sample, oldest first. */
  readonly history: readonly (number | undefined)[];
}

export interface SpaceModel {
  readonly dbSizeBytes: number;
  readonly inUseBytes: number;
  /** The storage quota, or 0 if no member reports one. */
  readonly quotaBytes: number;
  readonly keys: number | undefined;
  readonly compactRevision: number | undefined;
  readonly watchers: number | undefined;
  readonly slowWatchers: number | undefined;
}

/** Everything that the dashboard shows about the cluster, computed only from samples. */
export interface ClusterModel {
  readonly atMs: number;
  readonly wallMs: number;
  readonly clusterId: string | undefined;
  readonly revision: number;
  readonly term: number;
  readonly health: ClusterHealth;
  /** The leader reported by the member with the highest term. */
  readonly leaderId: string | undefined;
  /** The most recent known leader, kept while there is none. */
  readonly lastLeaderId: string | undefined;
  readonly voters: number;
  /** Number of voters that responded and know a leader. */
  readonly votersReady: number;
  readonly learners: number;
  /** The members, sorted by name. */
  readonly members: readonly MemberModel[];
  /** Operations per second. */
  readonly throughput: readonly Series[];
  /**
   * Latencies of the slowest member, in milliseconds: the p99 of fsync and of peer round trips, and the
   * latest status response time.
   */
  readonly latency: readonly Series[];
  readonly space: SpaceModel;
  /** Active alarms with the member's name, such as "NOSPACE n2". */
  readonly alarms: readonly string[];
  /** Recent events, newest first. */
  readonly events: readonly ClusterEvent[];
  /** Monotonic time of the last sample in which any member responded, or undefined if none has. */
  readonly respondedAtMs: number | undefined;
  /** Why no member could be reached, or undefined if any responded. */
  readonly failure: string | undefined;
  readonly histories: ReadonlyMap<string, MemberHistory>;
}
