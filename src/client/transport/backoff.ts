const firstDelayMs = 50;
/** As etcd's own client has it: leases last for seconds, and must be renewed once a server is back. */
const longestDelayMs = 500;

/** Delay before round `round` + 1 (from 1): doubling, with jitter so that many clients do not return at once. */
export function backoffMs(round: number): number {
  const ceilingMs = Math.min(longestDelayMs, firstDelayMs * 2 ** Math.min(round - 1, 10));
  return ceilingMs * (0.5 + Math.random() / 2);
}

/** The same items in an order of chance. */
export function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(Math.floor(Math.random() * rest.length), 1)[0]!);
}
