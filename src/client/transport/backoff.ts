/** Helpers with which the client computes its retry delays and shuffles its list of endpoints. */

const firstDelayMs = 50;
/**
 * Maximum delay between retries, in milliseconds. It is short, as in etcd's client, because leases last only
 * seconds and must be renewed as soon as a server is back.
 */
const longestDelayMs = 500;

/**
 * Returns the delay before the next retry, in milliseconds. It grows exponentially with `round`, which counts the
 * retries from 1, up to a limit and with random jitter.
 */
export function backoffMs(round: number): number {
  const ceilingMs = Math.min(longestDelayMs, firstDelayMs * 2 ** Math.min(round - 1, 10));
  return ceilingMs * (0.5 + Math.random() / 2);
}

/** Maximum delay before a transaction that met a concurrent change is tried again, in milliseconds. */
const conflictDelayMsMax = 5_000;

/**
 * Returns a random delay before a transaction that met a concurrent change is tried again, in milliseconds.
 * The delay's limit doubles with each attempt. It is also proportional to the attempt's duration, because two
 * transactions conflict only if they overlap in time.
 */
export function conflictBackoffMs(attempts: number, attemptMs: number): number {
  return Math.random() * Math.min(conflictDelayMsMax, Math.max(attemptMs, 1) * 2 ** attempts);
}

/** Returns a copy of `items` in random order. */
export function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(Math.floor(Math.random() * rest.length), 1)[0]!);
}
