/**
 * Retries and cancellation for the steps of leases, locks and elections. The transport never repeats a write
 * whose outcome is unknown. These steps are designed so that repeating them is safe.
 */

import type { ClientClock } from "../clock.ts";
import { MetaStoreError } from "../errors.ts";
import { onAbort, pause } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";

/**
 * Decides whether a request for a lease, a lock or an election is retried after it has failed with `error`.
 */
export type RetryPolicy = (error: MetaStoreError) => boolean;

/**
 * Time for which a failed request for a lease or a lock is retried while the cluster may be electing a Raft
 * leader, in milliseconds. It covers several elections.
 */
const electionRetryMs = 10_000;

/** A retry policy that retries a request for as long as its failures are temporary. */
export const whileTemporary: RetryPolicy = ({ code, retryable }) =>
  retryable || code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";

/**
 * Returns a retry policy that keeps retrying long enough for the cluster to elect a Raft leader. It does not
 * retry a request that reached no server, because the client has already tried to connect for that request's
 * whole timeout.
 */
export function duringElection(clock: ClientClock): RetryPolicy {
  const endMs = clock.nowMs() + electionRetryMs;
  return (error) =>
    whileTemporary(error) &&
    (error.outcome === "unknown" || error.etcdCode !== undefined) &&
    clock.nowMs() < endMs;
}

/**
 * Runs `step` at least once, and repeats it with backoff until it succeeds. Rejects with the latest error if
 * the policy does not allow a repetition or `signal` is aborted. `onRetry` receives each error that is retried.
 */
export async function retry<T>(
  clock: ClientClock,
  policy: RetryPolicy,
  signal: AbortSignal,
  step: () => Promise<T>,
  onRetry?: (error: MetaStoreError) => void,
): Promise<T> {
  for (let round = 1; ; round++) {
    try {
      return await step();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || !policy(error) || signal.aborted) throw error;
      onRetry?.(error);
      await pause(clock, backoffMs(round), signal);
      if (signal.aborted) throw error;
    }
  }
}

/**
 * Runs `task` with a signal that is aborted as soon as one of `sources` is. Unlike `AbortSignal.any()`, this
 * leaves nothing attached to a long-lived source afterwards.
 */
export async function withAnySignal<T>(
  sources: readonly (AbortSignal | undefined)[],
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const removers = sources.map((source) => {
    if (source?.aborted) controller.abort(source.reason);
    return onAbort(source, () => controller.abort(source?.reason));
  });
  try {
    return await task(controller.signal);
  } finally {
    for (const remove of removers) remove();
  }
}
