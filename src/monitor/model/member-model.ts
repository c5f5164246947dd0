/**
 * The state of one member as the dashboard shows it, and the thresholds at which a member counts as slow or
 * lagging.
 */

import type { MemberSample, MemberStatus } from "./cluster-sample.ts";

export type MemberRole = "leader" | "follower" | "learner" | "candidate" | "unknown";

export type MemberState =
  "healthy" | "slow" | "catchingUp" | "noLeader" | "alarm" | "late" | "unreachable" | "notStarted";

/** A member as the dashboard shows it: its last status and the state derived from it. */
export interface MemberModel {
  /** The member id in hexadecimal. */
  readonly id: string;
  /** The member's name, or its id if it has no name yet. */
  readonly name: string;
  readonly isLearner: boolean;
  readonly endpoint: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
  readonly state: MemberState;
  /** Monotonic time at which the member entered its current state, such as "healthy" or "unreachable". */
  readonly stateSinceMs: number;
  /** The last status received, or undefined if the member has never responded. */
  readonly status: MemberStatus | undefined;
  /**
   * True if the member responded to the latest poll, or recently enough for its previous response to be
   * reused. False if its status is stale or missing.
   */
  readonly isCurrent: boolean;
  readonly failure: string | undefined;
  /** The MetaStore release that the member runs. Undefined for etcd, and if its metrics could not be read. */
  readonly metastoreVersion: string | undefined;
  /** Names of the alarms in the member's status, such as NOSPACE. */
  readonly alarms: readonly string[];
  /**
   * Number of log entries that the member has yet to apply, compared with the most advanced member. Undefined
   * if the member did not respond.
   */
  readonly lag: number | undefined;
  readonly responseMs: number | undefined;
  readonly fsyncP99Ms: number | undefined;
  /**
   * While the member is catching up: the fraction of the log that it has applied, and the estimated time
   * remaining.
   */
  readonly progress: { readonly share: number; readonly leftMs: number | undefined } | undefined;
  readonly lagTrend: readonly (number | undefined)[];
  readonly responseTrend: readonly (number | undefined)[];
}

/** Number of recent polls whose values are kept for the dashboard's charts. */
export const trendSamples = 180;

/** The fsync p99 at which a member counts as slow, in milliseconds. etcd recommends a p99 below 10 ms. */
export const slowFsyncMs = 100;
/** The fsync p99 at which the dashboard flags the value, in milliseconds. */
export const highFsyncMs = 25;
/** The status response time at which a member counts as slow, in milliseconds. */
export const slowResponseMs = 500;
const lagEntriesMin = 1_000;
/**
 * Number of consecutive polls that must agree before a responding member is marked as slow, or as no longer
 * slow.
 */
export const slowSamplesMin = 3;

/**
 * Returns whether a member is far enough behind in the Raft log to count as lagging. Some apparent lag is
 * normal under heavy writes, because members are not polled at exactly the same moment.
 */
export function isLagging(lag: number, entriesPerSecond: number): boolean {
  return lag > Math.max(lagEntriesMin, 2 * entriesPerSecond);
}

export interface RoleContext {
  /** The highest term in which any member reports itself as the leader. */
  readonly leaderTerm: number;
}

/**
 * Returns a member's role. A member that reports itself as the leader of an older term has been deposed and
 * is shown as a follower.
 */
export function roleOf(sample: MemberSample, { leaderTerm }: RoleContext): MemberRole {
  const { status } = sample;
  if (status === undefined) return sample.isLearner ? "learner" : "unknown";
  if (status.isLearner || sample.isLearner) return "learner";
  if (status.leaderId === undefined) return "candidate";
  if (status.leaderId !== sample.id) return "follower";
  return status.term >= leaderTerm ? "leader" : "follower";
}

const alarmPattern = /\balarm:\s*([A-Z]+)/;
const alarmMemberPattern = /\bmemberID:\s*(\d+)/;

/**
 * Extracts the alarms from the error strings in a member's status response. Returns each alarm's name and, if
 * the string has one, the hexadecimal id of the affected member.
 */
export function alarmsIn(status: MemberStatus): { readonly memberId: string | undefined; name: string }[] {
  return status.errors.flatMap((error) => {
    const name = alarmPattern.exec(error)?.[1];
    if (name === undefined) return [];
    const id = alarmMemberPattern.exec(error)?.[1];
    return [{ memberId: id === undefined ? undefined : BigInt(id).toString(16), name }];
  });
}
