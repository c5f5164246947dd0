/** Sends requests from concurrent clients, and records their latencies and errors. */

import { createHistogram, type Histogram } from "node:perf_hooks";
import { setImmediate as nextLoopIteration, setTimeout as sleep } from "node:timers/promises";

/** Maximum number of distinct error messages that `bench` counts separately. The rest are counted as "other errors". */
const MESSAGES_MAX = 20;
/**
 * While a `bench` client waits to send its next rate-limited request, it checks this often whether the
 * benchmark was stopped.
 */
const STOP_CHECK_INTERVAL_MS = 100;

/**
 * Sends one benchmark request. `client` identifies the concurrent client that sends it, and `index` is the
 * request's number among all requests. Both count from 0.
 */
export type Request = (client: number, index: number) => Promise<unknown>;

export interface Load {
  readonly clients: number;
  /**
   * The benchmark ends after `total` requests or after `durationMs`, whichever comes first. Either may be
   * Infinity.
   */
  readonly total: number;
  readonly durationMs: number;
  /** Requests per second of all clients together. If undefined, each client sends as fast as it can. */
  readonly rate: number | undefined;
}

export interface Result {
  readonly elapsedMs: number;
  /** The latencies of the successful requests, in microseconds. */
  readonly latencies: Histogram;
  /** Element `n` counts the successful requests with a latency above 2^(n-1) and up to 2^n microseconds. */
  readonly buckets: readonly (number | undefined)[];
  /** The number of failed requests for each error message. */
  readonly errors: ReadonlyMap<string, number>;
  readonly failed: number;
  /**
   * Number of requests that the benchmark's fixed rate called for, but that were never sent because all
   * clients were busy until the time ran out.
   */
  readonly unsent: number;
}

/**
 * Sends a benchmark's requests until their number or duration is reached or `signal` is aborted, and waits
 * for those in flight. With a fixed rate, latency is measured from the time at which a request should have
 * been sent, so that a stall counts against every request that it delays.
 */
export async function runLoad(
  { clients, total, durationMs, rate }: Load,
  request: Request,
  signal: AbortSignal,
  onRequest: () => void,
): Promise<Result> {
  const latencies = createHistogram();
  const buckets: number[] = [];
  const errors = new Map<string, number>();
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  const scheduled = rate === undefined ? total : Math.min(total, Math.ceil((durationMs * rate) / 1_000));
  let next = 0;
  let failed = 0;
  const runClient = async (_: unknown, client: number): Promise<void> => {
    while (next < scheduled && performance.now() < endMs) {
      const index = next++;
      const dueMs = rate === undefined ? performance.now() : startMs + (1_000 * index) / rate;
      while (performance.now() < dueMs && !signal.aborted)
        await sleep(Math.max(1, Math.min(dueMs - performance.now(), STOP_CHECK_INTERVAL_MS)));
      if (signal.aborted) return;
      try {
        await request(client, index);
        const latencyUs = Math.max(1, Math.round(1_000 * (performance.now() - dueMs)));
        latencies.record(latencyUs);
        const bucket = Math.ceil(Math.log2(latencyUs));
        buckets[bucket] = (buckets[bucket] ?? 0) + 1;
      } catch (error) {
        const { message } = error as Error;
        const name = errors.has(message) || errors.size < MESSAGES_MAX ? message : "other errors";
        errors.set(name, (errors.get(name) ?? 0) + 1);
        failed++;
        // A request that fails without I/O must not keep signals from being handled.
        await nextLoopIteration();
      }
      onRequest();
    }
  };
  await Promise.all(Array.from({ length: clients }, runClient));
  const unsent = rate === undefined || signal.aborted ? 0 : scheduled - next;
  return { elapsedMs: performance.now() - startMs, latencies, buckets, errors, failed, unsent };
}
