/** Arithmetic on cumulative Prometheus histograms. */

import type { Histogram } from "./cluster-sample.ts";

/**
 * Subtracts an earlier reading of a cumulative histogram from a later one. Returns `later` unchanged if there
 * is no comparable earlier reading, or if a count has decreased because the member restarted.
 */
export function observedSince(later: Histogram, earlier: Histogram | undefined): Histogram {
  if (earlier === undefined || earlier.counts.length !== later.counts.length) return later;
  const counts = later.counts.map((count, i) => count - earlier.counts[i]!);
  return counts.some((count) => count < 0) ? later : { bounds: later.bounds, counts };
}

/** Returns the total number of observations. */
export function observations(histogram: Histogram): number {
  return histogram.counts.at(-1) ?? 0;
}

/**
 * Estimates a quantile (0 to 1) by linear interpolation within a bucket, as Prometheus does. Returns the last
 * finite bound if the quantile lies beyond it, and undefined if there are no observations.
 */
export function quantileOf({ bounds, counts }: Histogram, quantile: number): number | undefined {
  const total = counts.at(-1) ?? 0;
  if (total <= 0) return undefined;
  const rank = quantile * total;
  const bucket = counts.findIndex((count) => count >= rank);
  const upper = bounds[bucket] ?? Number.POSITIVE_INFINITY;
  const lower = bucket === 0 ? 0 : bounds[bucket - 1]!;
  if (!Number.isFinite(upper)) return lower;
  const below = bucket === 0 ? 0 : counts[bucket - 1]!;
  const inside = counts[bucket]! - below;
  return inside === 0 ? upper : lower + ((upper - lower) * (rank - below)) / inside;
}
