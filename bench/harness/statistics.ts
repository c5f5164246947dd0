/** Medians, quantiles and ratios of repeated measurements. */

/** The median and the range of a set of measurements. */
export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export function spreadOf(values: readonly number[]): Spread {
  const sorted = [...values].sort((a, b) => a - b);
  const at = (index: number): number => sorted[index] ?? Number.NaN;
  const half = (sorted.length - 1) / 2;
  return {
    median: (at(Math.floor(half)) + at(Math.ceil(half))) / 2,
    min: at(0),
    max: at(sorted.length - 1),
  };
}

/** Returns the `fraction` quantile (0 to 1) of values sorted in ascending order. */
export function quantile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(fraction * sorted.length))] ?? Number.NaN;
}

export const medianOf = (values: readonly number[]): number => spreadOf(values).median;

/**
 * Returns the spread of the per-repetition ratios. Each ratio compares two adjacent runs, so noise that
 * slowed both cancels out.
 */
export function ratioOf<T>(runs: readonly T[], baseRuns: readonly T[], pick: (run: T) => number): Spread {
  return spreadOf(runs.map((run, index) => pick(run) / baseline(baseRuns[index], pick)));
}

function baseline<T>(run: T | undefined, pick: (run: T) => number): number {
  return run === undefined ? Number.NaN : pick(run);
}

/**
 * Returns whether a ratio was above 1 in every repetition, below 1 in every repetition, or neither ("same").
 */
export function sideOf({ min, max }: Spread): "above" | "below" | "same" {
  if (min > 1) return "above";
  return max < 1 ? "below" : "same";
}

export function spreadText({ median, min, max }: Spread): string {
  if (min === max) return median.toFixed(2);
  return `${median.toFixed(2)} (${min.toFixed(2)}..${max.toFixed(2)})`;
}
