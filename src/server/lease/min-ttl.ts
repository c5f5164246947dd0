/**
 * Returns the minimum TTL of a lease, in seconds. As in etcd it is 1.5 election timeouts, rounded up to whole
 * seconds (2 s by default), so that a lease survives a leader change. The proposer silently raises a shorter
 * TTL to this value.
 */
export function minTtlSeconds(timing: {
  readonly electionTicks: number;
  readonly heartbeatIntervalMs: number;
}): number {
  const ticks = Math.floor((3 * timing.electionTicks) / 2);
  return Math.ceil((ticks * timing.heartbeatIntervalMs) / 1000);
}
