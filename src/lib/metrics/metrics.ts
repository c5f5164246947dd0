/**
 * The interface through which a component declares the Prometheus metrics that it counts. A declaration returns a plain
 * object to update, so counting needs no lookup. The server's registry (server/metrics/registry.ts) reads those objects
 * during a scrape.
 */

export type Labels = Readonly<Record<string, string>>;

/** One time series of a counter or a gauge. Its owner changes `value` directly. */
export interface Series {
  value: number;
}

/** One time series of a histogram. */
export class Histogram {
  readonly bounds: readonly number[];
  /** Number of observations in each bucket. The last bucket has no upper bound. */
  readonly counts: number[];
  count = 0;
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    const { bounds } = this;
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]!) bucket++;
    this.counts[bucket]!++;
    this.count++;
    this.sum += value;
  }
}

/** Returns the series with the given labels, which starts at 0 on first use. A hot path should keep the result. */
export type Family<S> = (labels: Labels) => S;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
}

/** Returns the current value of a metric, or one sample for each set of labels. */
export type Read = () => number | readonly Sample[];

/**
 * A component that is constructed several times may repeat its declarations. All instances then update the same
 * series, and a scrape calls only the latest `read`.
 */
export interface Metrics {
  counter(name: string, help: string): Series;
  gauge(name: string, help: string): Series;
  histogram(name: string, help: string, bounds: readonly number[]): Histogram;
  counterFamily(name: string, help: string, labelNames: readonly string[]): Family<Series>;
  gaugeFamily(name: string, help: string, labelNames: readonly string[]): Family<Series>;
  histogramFamily(
    name: string,
    help: string,
    labelNames: readonly string[],
    bounds: readonly number[],
  ): Family<Histogram>;
  /** Declares a counter for a total that the component keeps anyway. Each scrape calls `read`. */
  counterFrom(name: string, help: string, read: Read, labelNames?: readonly string[]): void;
  /** Declares a gauge for a value that the component keeps anyway. Each scrape calls `read`. */
  gaugeFrom(name: string, help: string, read: Read, labelNames?: readonly string[]): void;
}

const newSeries = (): Series => ({ value: 0 });

/** Exposes nothing. It is the default outside a running member, for example in offline commands. */
export const noMetrics: Metrics = {
  counter: newSeries,
  gauge: newSeries,
  histogram: (_name, _help, bounds) => new Histogram(bounds),
  counterFamily: () => newSeries,
  gaugeFamily: () => newSeries,
  histogramFamily: (_name, _help, _labelNames, bounds) => () => new Histogram(bounds),
  counterFrom() {},
  gaugeFrom() {},
};

/** Returns `count` bucket bounds, of which each is twice the one before. */
export function doublingBounds(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => Number((first * 2 ** i).toPrecision(12)));
}
