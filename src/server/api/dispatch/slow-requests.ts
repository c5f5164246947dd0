/** Logs a warning for unary calls that take longer than --warning-unary-request-duration. */

import type { Clock } from "../../../lib/clock.ts";
import { grpcCode } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { TransportObserver } from "../transport/transport.ts";

/**
 * Minimum interval between slow-request warnings. If all calls are slow, logging each one would slow them
 * down further.
 */
const PERIOD_MS = 100;

export interface SlowRequestsOptions {
  /** Duration from which a call counts as slow, in milliseconds. */
  readonly slowMs: number;
  /**
   * Returns whether the gRPC method is unary. Only unary calls are logged as slow, because streaming calls are meant to
   * stay open.
   */
  readonly isUnary: (path: string) => boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Adds slow-request logging to an observer of gRPC calls. The returned observer passes every event on to `observer`,
 * and logs at most ten slow unary calls per second.
 */
export function withSlowRequestLog(
  observer: TransportObserver,
  { slowMs, isUnary, clock, log }: SlowRequestsOptions,
): TransportObserver {
  let loggedAtMs = Number.NEGATIVE_INFINITY;
  let suppressedCount = 0;
  return {
    started: (path, metadata) => observer.started(path, metadata),
    received: (path, bytes) => observer.received(path, bytes),
    sent: (path, bytes) => observer.sent(path, bytes),
    handled(path, code, tookMs) {
      observer.handled(path, code, tookMs);
      if (tookMs < slowMs || !isUnary(path)) return;
      const nowMs = clock.nowMs();
      if (nowMs - loggedAtMs < PERIOD_MS) {
        suppressedCount += 1;
        return;
      }
      const status = Object.entries(grpcCode).find(([, number]) => number === code)?.[0];
      log.warn("request stats", { method: path, status, tookMs, slowOnesBefore: suppressedCount });
      loggedAtMs = nowMs;
      suppressedCount = 0;
    },
  };
}
