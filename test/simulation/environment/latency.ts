/**
 * Latency spikes for harsh simulations, in which single disk operations, messages and event-loop iterations
 * are delayed at random.
 */

import type { Random } from "../random.ts";

const LATE_MS_MIN = 0.01;
export const LATE_MS_MAX = 5_000;

/** Rates of latency spikes. A spike delays one operation while everything around it runs on time. */
export interface LatencySpikes {
  readonly diskRate: number;
  readonly messageRate: number;
  /**
   * Probability that a process is descheduled at an event-loop iteration, which delays everything in that
   * process.
   */
  readonly stallRate: number;
  /** Duration of each event-loop iteration, in milliseconds. */
  readonly iterationMs: number;
  /** Probability that computation takes noticeable time between two clock reads. */
  readonly workRate: number;
  /** Mean interval between episodes in which some links hold back their messages, in milliseconds. */
  readonly holdMs: number;
}

export function drawLatencySpikes(random: Random): LatencySpikes {
  return {
    diskRate: random.pick([0, 0.002, 0.02]),
    messageRate: random.pick([0, 0.002, 0.02]),
    stallRate: random.pick([0, 0.0002, 0.002]),
    iterationMs: random.pick([0.02, 0.02, 1, 5]),
    workRate: random.pick([0, 0.0005, 0.005]),
    holdMs: random.pick([2_000, 6_000]),
  };
}

/**
 * Draws the extra delay of one operation. Returns 0 except with probability `rate`; a spike is log-uniform
 * between 10 microseconds and `maxMs`.
 */
export function lateByMs(random: Random, rate = 0, maxMs = LATE_MS_MAX): number {
  if (!random.chance(rate)) return 0;
  return LATE_MS_MIN * (maxMs / LATE_MS_MIN) ** random.fraction();
}
