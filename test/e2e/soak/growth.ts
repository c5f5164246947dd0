/**
 * The soak test's rule for growth. A run has four quarters, and the first is the warm-up. A series grows if its median in
 * the last quarter exceeds its median in the second by more than an allowance. Medians ignore spikes, and the cycles of
 * snapshots and compactions as long as a quarter spans several of them.
 */

import { medianOf } from "../../bench/harness/statistics.ts";

/** The fewest samples from which a quarter's median is taken. */
const SAMPLES_MIN = 5;

/** The allowance is the larger of a share of the second quarter's median and an amount in the unit of the series. */
export interface Allowance {
  readonly share: number;
  readonly amount: number;
}

export type Point = readonly [minute: number, value: number];

export interface Trend {
  /** The medians of the second, third and fourth quarter. */
  readonly medians: readonly [number, number, number];
  readonly limit: number;
  readonly verdict: "flat" | "grows" | "too few samples";
}

export function trendOf(points: readonly Point[], minutes: number, { share, amount }: Allowance): Trend {
  const quarters = [1, 2, 3].map((quarter) =>
    points.filter(([minute]) => Math.floor((4 * minute) / minutes) === quarter).map(([, value]) => value),
  );
  const medians = quarters.map(medianOf) as [number, number, number];
  const [first, , last] = medians;
  const limit = first + Math.max(share * first, amount);
  if (quarters.some(({ length }) => length < SAMPLES_MIN))
    return { medians, limit, verdict: "too few samples" };
  return { medians, limit, verdict: last <= limit ? "flat" : "grows" };
}
