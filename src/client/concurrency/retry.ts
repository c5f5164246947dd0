/**
 * Retries and cancellation for the steps of leases, locks and elections. The transport never repeats a write
 * whose outcome is unknown. These steps are designed so that repeating them is safe.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { MetaStoreError } from "../errors.ts";
import { onAbort } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";

/** Decides whether a step is repeated after it has failed with `error`. */
export type RetryPolicy = (error: MetaStoreError) => boolean;

/** Time for which `duringElection` repeats a step, in milliseconds. It covers several leader elections. */
const electionRetryMs = 10_000;

/** Repeats a step for as long as its failures are temporary. */
export const whileTemporary: RetryPolicy = ({ code, retryable }) =>
  retryable || code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";

/**
 * Returns a policy that outlasts a leader election. It does not repeat a step that reached no server, because
 * the transport has already tried to connect for the whole timeout of the call.
 */
export function duringElection(): RetryPolicy {
  const endMs = performance.now() + electionRetryMs;
  return (error) =>
    whileTemporary(error) &&
    (error.outcome === "unknown" || error.etcdCode !== undefined) &&
    performance.now() < endMs;
}

/**
 * Runs `step` at least once, and repeats it with backoff until it succeeds. Rejects with the latest error if
 * the policy does not allow a repetition or `signal` is aborted.
 */
export async function retry<T>(policy: RetryPolicy, signal: AbortSignal, step: () => Promise<T>): Promise<T> {
  for (let round = 1; ; round++) {
    try {
      return await step();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || !policy(error)) throw error;
      await pause(round, signal);
      if (signal.aborted) throw error;
    }
  }
}

/** Waits for the backoff delay of a round, or until `signal` is aborted. */
export async function pause(round: number, signal: AbortSignal): Promise<void> {
  await sleep(backoffMs(round), undefined, { signal }).catch(() => undefined);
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
