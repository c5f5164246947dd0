/**
 * Measures how late Node's event loop runs timers. The server exports the result as a metric, because a
 * blocked event loop delays both requests and Raft heartbeats.
 */

import { monitorEventLoopDelay } from "node:perf_hooks";
import type { Clock } from "../../lib/clock.ts";

/** Quantiles of how late the event loop runs a timer, in seconds. */
export interface LagQuantiles {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

const resolutionMs = 10;
const windowMs = 30_000;

/**
 * Measures event-loop lag for metrics. The measurements are reset at most every 30 s and not on every read,
 * so that several Prometheus scrapers can all see the same spike.
 */
export class EventLoopLag {
  readonly #clock: Clock;
  readonly #delay = monitorEventLoopDelay({ resolution: resolutionMs });
  #windowStartMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#windowStartMs = clock.nowMs();
    this.#delay.enable();
  }

  read(): LagQuantiles {
    const quantiles = {
      p50: lagSeconds(this.#delay.percentile(50)),
      p99: lagSeconds(this.#delay.percentile(99)),
      p999: lagSeconds(this.#delay.percentile(99.9)),
      max: lagSeconds(this.#delay.max),
    };
    if (this.#clock.nowMs() - this.#windowStartMs >= windowMs) {
      this.#delay.reset();
      this.#windowStartMs = this.#clock.nowMs();
    }
    return quantiles;
  }

  close(): void {
    this.#delay.disable();
  }
}

/**
 * Converts a measurement of Node's event-loop monitor to lag in seconds. Node reports the time between two
 * timer ticks, so the timer's own interval is subtracted.
 */
function lagSeconds(intervalNs: number): number {
  const lag = intervalNs / 1e9 - resolutionMs / 1e3;
  return Number.isFinite(lag) && lag > 0 ? lag : 0;
}
