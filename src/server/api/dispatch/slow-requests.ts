import type { Clock } from "../../../lib/clock.ts";
import { grpcCode } from "../../../lib/errors.ts";
import type { Log } from "../../../lib/logger.ts";
import type { TransportObserver } from "../transport/transport.ts";

/** Where all calls are slow, a line for each would make them slower. */
const PERIOD_MS = 100;

export interface SlowRequestsOptions {
  /** From here on a call is slow, in milliseconds. */
  readonly slowMs: number;
  /** Whether the method answers one request with one answer: a stream is not slow, but open. */
  readonly isUnary: (path: string) => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** `observer`, and a warning about calls that take long (--warning-unary-request-duration), at most ten a second. */
export function tellingSlowRequests(
  observer: TransportObserver,
  { slowMs, isUnary, clock, log }: SlowRequestsOptions,
): TransportObserver {
  let toldAtMs = Number.NEGATIVE_INFINITY;
  let untold = 0;
  return {
    started: (path, metadata) => observer.started(path, metadata),
    received: (path, bytes) => observer.received(path, bytes),
    sent: (path, bytes) => observer.sent(path, bytes),
    handled(path, code, tookMs) {
      observer.handled(path, code, tookMs);
      if (tookMs < slowMs || !isUnary(path)) return;
      const nowMs = clock.nowMs();
      if (nowMs - toldAtMs < PERIOD_MS) {
        untold += 1;
        return;
      }
      const status = Object.entries(grpcCode).find(([, number]) => number === code)?.[0];
      log.warn("request stats", { method: path, status, tookMs, slowOnesBefore: untold });
      toldAtMs = nowMs;
      untold = 0;
    },
  };
}
