/**
 * Relates the leader's monotonic clock to the lease clock, a cluster-wide time that is stored in the Raft log
 * and used for lease deadlines. A new leader resumes the lease clock from the last value in the log, so time
 * without a leader does not count against leases.
 */
export interface LeaderClock {
  readonly promotedAtMs: number;
  readonly leaseTimeAtPromoteMs: number;
}

/**
 * Converts the leader's monotonic time `nowMs` to the cluster-wide time in which lease deadlines are stored.
 * The result is not rounded.
 */
export function toLeaseTimeMs(clock: LeaderClock, nowMs: number): number {
  return clock.leaseTimeAtPromoteMs + Math.max(0, nowMs - clock.promotedAtMs);
}

/** Converts from the cluster-wide time in which lease deadlines are stored to the leader's monotonic time. */
export function toMonotonicMs(clock: LeaderClock, leaseTimeMs: number): number {
  return clock.promotedAtMs + (leaseTimeMs - clock.leaseTimeAtPromoteMs);
}
