/**
 * The soak test's rule for growth. A run has four quarters, and the first is the warm-up. A series grows if its median in
 * the last quarter exceeds its median in the second by more than an allowance. Medians ignore spikes, and the cycles of
 * snapshots and compactions as long as a quarter spans several of them. A measure can choose another quantile instead.
 */

import { quantile } from "../../../bench/harness/statistics.ts";

/** The fewest samples from which a quarter's level is taken. */
const SAMPLES_MIN = 5;

/** The allowance is the larger of a share of the second quarter's level and an amount in the unit of the series. */
export interface Allowance {
  readonly share: number;
  readonly amount: number;
  /** The quantile of a quarter's samples that is its level. The default is 0.5, the median. */
  readonly fraction?: number;
}

export type Point = readonly [minute: number, value: number];

export interface Trend {
  /** The levels of the second, third and fourth quarter. */
  readonly levels: readonly [number, number, number];
  readonly limit: number;
  readonly verdict: "within limit" | "grows" | "too few samples";
}

export function trendOf(points: readonly Point[], minutes: number, allowance: Allowance): Trend {
  const { share, amount, fraction = 0.5 } = allowance;
  const quarters = [1, 2, 3].map((quarter) =>
    points.filter(([minute]) => Math.floor((4 * minute) / minutes) === quarter).map(([, value]) => value),
  );
  const levelOf = (values: number[]) =>
    quantile(
      values.sort((left, right) => left - right),
      fraction,
    );
  const levels = quarters.map(levelOf) as [number, number, number];
  const [first, , last] = levels;
  const limit = first + Math.max(share * first, amount);
  if (quarters.some(({ length }) => length < SAMPLES_MIN))
    return { levels, limit, verdict: "too few samples" };
  return { levels, limit, verdict: last <= limit ? "within limit" : "grows" };
}
