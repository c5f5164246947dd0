/** Retry delays and random endpoint order. */

const firstDelayMs = 50;
/**
 * Maximum delay between retries, in milliseconds. It is short, as in etcd's client, because leases last only
 * seconds and must be renewed as soon as a server is back.
 */
const longestDelayMs = 500;

/**
 * Returns the retry delay in milliseconds after `round` failed rounds over all endpoints (at least 1). The
 * delay doubles with each round up to a limit, with jitter so that clients do not all retry together.
 */
export function backoffMs(round: number): number {
  const ceilingMs = Math.min(longestDelayMs, firstDelayMs * 2 ** Math.min(round - 1, 10));
  return ceilingMs * (0.5 + Math.random() / 2);
}

/** Returns a copy of `items` in random order. */
export function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(Math.floor(Math.random() * rest.length), 1)[0]!);
}
