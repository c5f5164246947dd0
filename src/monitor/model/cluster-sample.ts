/** The raw results of one poll of all cluster members. The dashboard's contents are computed from these. */

import type { MemberSample } from "../../lib/api/member-sample.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";

export type { Histogram, MemberMetrics, MemberSample, MemberStatus } from "../../lib/api/member-sample.ts";

/** The status and metrics that the monitor collected in one poll of all cluster members. */
export interface ClusterSample {
  /** Time of this poll of the cluster on the monotonic clock, in milliseconds. */
  readonly atMs: number;
  /**
   * Wall-clock time of this poll of the cluster, in milliseconds since the Unix epoch. It is used for
   * display.
   */
  readonly wallMs: number;
  /** The cluster id in hexadecimal, or undefined until a member has responded. */
  readonly clusterId: string | undefined;
  /** The cluster's timeline. Undefined with etcd, and until a member has reported it. */
  readonly timeline?: TimelineRecord | undefined;
  /** The members of one cluster. A response from another cluster or timeline counts as a failure. */
  readonly members: readonly MemberSample[];
  /** A sentence that says which endpoint has which cluster and timeline, if the user's endpoints differ in them. */
  readonly conflict?: string | undefined;
  /** The user's endpoints that neither `members` nor `conflict` accounts for. */
  readonly unlisted?: readonly Pick<MemberSample, "endpoint" | "failure" | "isLate">[];
  /** The reason why the member list could not be fetched. Undefined once a member list is known. */
  readonly failure: string | undefined;
  /**
   * True if a member's status request timed out in this poll of the cluster, but that member does not count
   * as unreachable yet.
   */
  readonly isLate: boolean;
}
