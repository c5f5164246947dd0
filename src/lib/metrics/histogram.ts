/** A Prometheus histogram that is cheap enough to update on every request. */

import { Histogram } from "prom-client";

export type Labels = Readonly<Record<string, string>>;

/** One time series of a histogram. An observation costs only a short scan of the bucket bounds. */
export interface HistogramCell {
  observe(value: number): void;
}

interface Value {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

/**
 * Stores the bucket counts of one histogram time series in an array. This is faster than prom-client's
 * histogram, which hashes the labels for every observed value.
 */
class Cell implements HistogramCell {
  readonly labels: Labels;
  readonly counts: number[];
  sum = 0;
  readonly #bounds: readonly number[];

  constructor(labels: Labels, bounds: readonly number[]) {
    this.labels = labels;
    this.#bounds = bounds;
    this.counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]!) bucket++;
    this.counts[bucket]!++;
    this.sum += value;
  }
}

/**
 * A Prometheus histogram that keeps its bucket counts in plain arrays for speed. The counts are converted to
 * the prom-client library's format only when the metrics are scraped.
 */
export class CountedHistogram extends Histogram<string> {
  readonly #bounds: readonly number[];
  readonly #cells: Cell[] = [];

  constructor(configuration: ConstructorParameters<typeof Histogram<string>>[0] & { buckets: number[] }) {
    super(configuration);
    this.#bounds = configuration.buckets;
  }

  /**
   * Adds a time series with these labels to the histogram. It appears in scrapes immediately, with all counts
   * at zero.
   */
  addCell(labels: Labels): HistogramCell {
    const cell = new Cell(labels, this.#bounds);
    this.#cells.push(cell);
    return cell;
  }

  /**
   * Returns the histogram's bucket counts, sums and totals in prom-client's format. prom-client calls this
   * method when the metrics are scraped.
   */
  async getForPromString() {
    const { name, help } = this as unknown as { readonly name: string; readonly help: string };
    const values = this.#cells.flatMap((cell) => this.#valuesOf(name, cell));
    return { name, help, type: "histogram", values, aggregator: "sum" };
  }

  #valuesOf(name: string, { labels, counts, sum }: Cell): Value[] {
    let cumulated = 0;
    const values: Value[] = counts.map((count, bucket) => {
      cumulated += count;
      const le = this.#bounds[bucket] ?? "+Inf";
      return { metricName: `${name}_bucket`, labels: { le, ...labels }, value: cumulated };
    });
    values.push({ metricName: `${name}_sum`, labels, value: sum });
    values.push({ metricName: `${name}_count`, labels, value: cumulated });
    return values;
  }
}
