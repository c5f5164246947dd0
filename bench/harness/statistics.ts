/** Means, quantiles and ratios of repeated measurements. */

/** The ratio of two servers' means, and the range of the ratios within single repetitions. */
export interface Ratio {
  readonly value: number;
  readonly min: number;
  readonly max: number;
}

export const meanOf = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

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

export const medianOf = (values: readonly number[]): number => spreadOf(values).median;

/** Returns the `fraction` quantile (0 to 1) of values sorted in ascending order. */
export function quantile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(fraction * sorted.length))] ?? Number.NaN;
}

/**
 * Compares values of which those with the same index were measured at the same time. It divides means, because two
 * medians can come from repetitions in which the machine had different speeds.
 */
export function ratioOf(values: readonly number[], baseValues: readonly number[]): Ratio {
  const ratios = values.map((value, index) => value / (baseValues[index] ?? Number.NaN));
  return { value: meanOf(values) / meanOf(baseValues), min: Math.min(...ratios), max: Math.max(...ratios) };
}

/**
 * Returns whether a ratio was above 1 in every repetition, below 1 in every repetition, or neither ("same").
 */
export function sideOf({ min, max }: Ratio): "above" | "below" | "same" {
  if (min > 1) return "above";
  return max < 1 ? "below" : "same";
}

export function ratioText({ value, min, max }: Ratio): string {
  if (min === max) return value.toFixed(2);
  return `${value.toFixed(2)} (${min.toFixed(2)}..${max.toFixed(2)})`;
}
