/**
 * Types that describe the cluster's state as the dashboard shows it. update-model.ts computes this state from
 * the polls of the cluster.
 */

import type { ClusterEvent } from "./cluster-event.ts";
import type { ClusterSample } from "./cluster-sample.ts";
import type { MemberModel } from "./member-model.ts";
import type { MemberTrend } from "./member-trend.ts";
import type { UndoReach } from "./undo-reach.ts";

export type ClusterHealth = "healthy" | "degraded" | "noLeader" | "noQuorum" | "late" | "unreachable";

/** The data of one dashboard chart, such as puts per second or fsync latency. */
export interface Series {
  readonly name: string;
  /** The latest value of the time series, or undefined if it is unknown. */
  readonly current: number | undefined;
  /** The recent values of the time series, one per poll of the cluster, oldest first. */
  readonly trend: readonly (number | undefined)[];
}

export interface SpaceModel {
  readonly dbSizeBytes: number;
  readonly inUseBytes: number;
  /** The storage quota, or 0 if no member reports one. */
  readonly quotaBytes: number;
  readonly keys: number | undefined;
  readonly compactRevision: number | undefined;
  readonly undo: UndoReach | undefined;
  readonly leases: number | undefined;
  readonly watchers: number | undefined;
  readonly slowWatchers: number | undefined;
}

/**
 * Everything that the dashboard shows about the cluster. It is computed only from the results of polling the
 * members.
 */
export interface ClusterModel {
  readonly atMs: number;
  readonly wallMs: number;
  readonly clusterId: string | undefined;
  readonly timeline: ClusterSample["timeline"];
  /** Sentences about the user's endpoints that belong to another cluster or timeline, or to no member. */
  readonly endpointErrors: readonly string[];
  readonly revision: number;
  readonly term: number;
  readonly health: ClusterHealth;
  /**
   * The id of the leader, or undefined if no responding member knows one. If members report different
   * leaders, the report with the highest Raft term wins.
   */
  readonly leaderId: string | undefined;
  /** The id of the most recent known leader. It keeps its value while the cluster has no leader. */
  readonly lastLeaderId: string | undefined;
  readonly voters: number;
  /** Number of voters that responded and know a leader. */
  readonly votersReady: number;
  readonly learners: number;
  /** The members, sorted by name. */
  readonly members: readonly MemberModel[];
  /** The data of the dashboard's throughput charts, in operations per second. */
  readonly throughput: readonly Series[];
  /**
   * The p99 of fsync, the p99 of peer round trips and the latest status response time, in milliseconds. Each
   * value is the highest among the members.
   */
  readonly latency: readonly Series[];
  readonly space: SpaceModel;
  /** Active alarms with the member's name, such as "NOSPACE n2". */
  readonly alarms: readonly string[];
  /** Recent events, newest first. */
  readonly events: readonly ClusterEvent[];
  /**
   * Monotonic time of the last poll in which any member responded, or undefined if no member has ever
   * responded.
   */
  readonly respondedAtMs: number | undefined;
  /** Why no member could be reached, or undefined if any responded. */
  readonly failure: string | undefined;
  readonly trends: ReadonlyMap<string, MemberTrend>;
}
