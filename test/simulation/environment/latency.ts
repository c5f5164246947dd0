import type { Random } from "../random.ts";

const LATE_MS_MIN = 0.01;
export const LATE_MS_MAX = 5_000;

/** Of a harsh world: how often something is late on its own, while all around it is in time. */
export interface Lateness {
  readonly diskRate: number;
  readonly messageRate: number;
  /** A process that gets no processor for a while: all in it is late. */
  readonly turnRate: number;
  /** What each turn of a process costs. */
  readonly turnMs: number;
  /** How often its code takes its time between two looks at the clock. */
  readonly workRate: number;
  /** Mean between two times at which messages on some links are held. */
  readonly holdMs: number;
}

export function drawLateness(random: Random): Lateness {
  return {
    diskRate: random.pick([0, 0.002, 0.02]),
    messageRate: random.pick([0, 0.002, 0.02]),
    turnRate: random.pick([0, 0.0002, 0.002]),
    turnMs: random.pick([0.02, 0.02, 1, 5]),
    workRate: random.pick([0, 0.0005, 0.005]),
    holdMs: random.pick([2_000, 6_000]),
  };
}

/** How late one thing is: most are not, the others by anything from microseconds to seconds, each magnitude as often. */
export function lateByMs(random: Random, rate = 0, maxMs = LATE_MS_MAX): number {
  if (!random.chance(rate)) return 0;
  return LATE_MS_MIN * (maxMs / LATE_MS_MIN) ** random.fraction();
}
