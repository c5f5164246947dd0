/** Exposes the metrics that components declare (lib/metrics/metrics.ts) through prom-client. */

import { Counter, collectDefaultMetrics, Gauge, Histogram as PromHistogram, Registry } from "prom-client";
import { assert } from "../../lib/assert.ts";
import {
  type Family,
  Histogram,
  type Labels,
  type Metrics,
  type Read,
  type Sample,
  type Series,
} from "../../lib/metrics/metrics.ts";

export interface MetricDescription {
  readonly name: string;
  readonly help: string;
  /** The Prometheus type, such as "counter". */
  readonly type: string;
  readonly labelNames: readonly string[];
}

interface Declared<S> extends MetricDescription {
  /** The series that have been created, by their labels as JSON. */
  readonly series: Map<string, { readonly labels: Labels; readonly series: S }>;
  /** Supplies the values instead of `series`. */
  read?: Read;
}

/**
 * The metrics of one member, in a prom-client registry of its own. Labels are exposed in alphabetical order, as in the
 * Prometheus client for Go that etcd uses.
 */
export class MetricsRegistry implements Metrics {
  readonly #registry = new Registry();
  readonly #values = new Map<string, Declared<Series>>();
  readonly #histograms = new Map<string, Declared<Histogram>>();

  /** The Content-Type of the Prometheus text format. */
  get contentType(): string {
    return this.#registry.contentType;
  }

  counter(name: string, help: string): Series {
    return this.counterFamily(name, help, [])({});
  }

  gauge(name: string, help: string): Series {
    return this.gaugeFamily(name, help, [])({});
  }

  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    return this.histogramFamily(name, help, [], bounds)({});
  }

  counterFamily(name: string, help: string, labelNames: readonly string[]): Family<Series> {
    return familyOf(this.#declare({ type: "counter", name, help, labelNames }), () => ({ value: 0 }));
  }

  gaugeFamily(name: string, help: string, labelNames: readonly string[]): Family<Series> {
    return familyOf(this.#declare({ type: "gauge", name, help, labelNames }), () => ({ value: 0 }));
  }

  histogramFamily(
    name: string,
    help: string,
    labelNames: readonly string[],
    bounds: readonly number[],
  ): Family<Histogram> {
    const description = { type: "histogram", name, help, labelNames };
    const declared = declareOnce(this.#histograms, description, ({ series }) => {
      // prom-client's own histogram would hash the labels for every observation.
      const histogram = new PromHistogram({ name, help, labelNames, registers: [this.#registry] });
      const getForPromString = async () => ({
        ...description,
        values: [...series.values()].flatMap((each) => samplesOfHistogram(name, each.labels, each.series)),
      });
      Object.assign(histogram, { getForPromString });
    });
    return familyOf(declared, () => new Histogram(bounds));
  }

  counterFrom(name: string, help: string, read: Read, labelNames: readonly string[] = []): void {
    this.#declare({ type: "counter", name, help, labelNames }).read = read;
  }

  gaugeFrom(name: string, help: string, read: Read, labelNames: readonly string[] = []): void {
    this.#declare({ type: "gauge", name, help, labelNames }).read = read;
  }

  #declare(description: MetricDescription): Declared<Series> {
    const { type, name, help, labelNames } = description;
    return declareOnce(this.#values, description, (declared) => {
      const collect = (): void => {
        metric.reset();
        // A reset gives a metric without labels the value 0, although it may have no sample.
        metric.remove({});
        for (const { labels, value } of samplesOf(declared)) metric.inc(labels, value);
      };
      const options = { name, help, labelNames, collect, registers: [this.#registry] };
      const metric = type === "counter" ? new Counter(options) : new Gauge(options);
    });
  }

  /**
   * Registers Node's process_* and nodejs_* metrics and etcd's os_fd_* metrics. etcd's go_* metrics are not
   * emulated.
   */
  collectProcessMetrics(): void {
    collectDefaultMetrics({ register: this.#registry });
    // Remove prom-client's event-loop lag gauges, which EventLoopLag replaces. Directly after a scrape they
    // are NaN, in a spelling that the exposition format does not allow.
    for (const name of this.names()) {
      if (name.startsWith("nodejs_eventloop_lag_")) this.#registry.removeSingleMetric(name);
    }
    this.#alias("os_fd_used", "Number of open file descriptors.", "process_open_fds");
    this.#alias("os_fd_limit", "Maximum number of open file descriptors.", "process_max_fds");
  }

  /**
   * Exposes an existing Prometheus gauge under a second name. Does nothing if that gauge is not available on
   * this platform.
   */
  #alias(name: string, help: string, original: string): void {
    const metric = this.#registry.getSingleMetric(original);
    if (metric === undefined) return;
    new Gauge({
      name,
      help,
      registers: [this.#registry],
      async collect() {
        const value = (await metric.get()).values[0]?.value;
        if (value !== undefined) this.set(value);
      },
    });
  }

  /** Returns the sorted names of all metric families. */
  names(): string[] {
    return this.#registry
      .getMetricsAsArray()
      .map((metric) => metric.name)
      .sort();
  }

  /** Describes all metric families, sorted by name, without collecting their values. */
  describe(): MetricDescription[] {
    // The elements are the metric objects themselves; prom-client's types omit their `labelNames`.
    const metrics = this.#registry.getMetricsAsArray() as unknown as MetricDescription[];
    return metrics
      .map(({ name, help, type, labelNames }) => ({ name, help, type, labelNames: [...labelNames].sort() }))
      .sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  /** Renders all metrics in the Prometheus text exposition format 0.0.4. */
  render(): Promise<string> {
    return this.#registry.metrics();
  }

  /** Collects and renders only the named metric families. Names that are not registered are ignored. */
  async renderFamilies(names: readonly string[]): Promise<string> {
    const registered = names.filter((name) => this.#registry.getSingleMetric(name) !== undefined);
    const texts = await Promise.all(registered.map((name) => this.#registry.getSingleMetricAsString(name)));
    return texts.join("\n");
  }
}

/** Returns the earlier declaration of a metric. If there is none, adds one and passes it to `register`. */
function declareOnce<S>(
  all: Map<string, Declared<S>>,
  description: MetricDescription,
  register: (declared: Declared<S>) => void,
): Declared<S> {
  const { name, type, help } = description;
  const earlier = all.get(name);
  if (earlier !== undefined) {
    assert(earlier.type === type && earlier.help === help, `two different metrics have the name ${name}`);
    return earlier;
  }
  const declared: Declared<S> = { ...description, series: new Map() };
  register(declared);
  all.set(name, declared);
  return declared;
}

function familyOf<S>(declared: Declared<S>, create: () => S): Family<S> {
  return (given) => {
    const labels = sortedLabels(declared, given);
    const key = JSON.stringify(labels);
    const entry = declared.series.get(key) ?? { labels, series: create() };
    declared.series.set(key, entry);
    return entry.series;
  };
}

function samplesOf(declared: Declared<Series>): readonly Sample[] {
  if (declared.read === undefined) {
    return Array.from(declared.series.values(), ({ labels, series }) => ({ labels, value: series.value }));
  }
  const current = declared.read();
  if (typeof current === "number") return [{ labels: {}, value: current }];
  return current.map(({ labels, value }) => ({ labels: sortedLabels(declared, labels), value }));
}

/** Returns a histogram's cumulative buckets, sum and count in prom-client's format. */
function samplesOfHistogram(name: string, labels: Labels, { bounds, counts, count, sum }: Histogram) {
  let cumulated = 0;
  const buckets = counts.map((inBucket, i) => {
    cumulated += inBucket;
    return { metricName: `${name}_bucket`, labels: { le: bounds[i] ?? "+Inf", ...labels }, value: cumulated };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ];
}

function sortedLabels(family: MetricDescription, labels: Labels): Record<string, string> {
  const names = family.labelNames;
  assert(
    Object.keys(labels).length === names.length,
    `the metric ${family.name} takes the labels ${names.join(", ")}, but was given ${Object.keys(labels).join(", ") || "none"}`,
  );
  const sorted: Record<string, string> = {};
  for (const name of [...names].sort()) {
    const value = labels[name];
    assert(value !== undefined, `the metric ${family.name} needs a value for its label ${name}`);
    sorted[name] = value;
  }
  return sorted;
}
