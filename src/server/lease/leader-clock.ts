/**
 * Relates the leader's monotonic clock to the replicated lease clock. The lease clock continues from the
 * value in the log at the time this member became leader, so time without a leader is not counted.
 */
export interface LeaderClock {
  readonly promotedAtMs: number;
  readonly leaseTimeAtPromoteMs: number;
}

/** Converts the monotonic time `nowMs` to lease clock time. The result is not rounded. */
export function toLeaseTimeMs(clock: LeaderClock, nowMs: number): number {
  return clock.leaseTimeAtPromoteMs + Math.max(0, nowMs - clock.promotedAtMs);
}

/** Converts a lease clock time to monotonic time. */
export function toMonotonicMs(clock: LeaderClock, leaseTimeMs: number): number {
  return clock.promotedAtMs + (leaseTimeMs - clock.leaseTimeAtPromoteMs);
}
