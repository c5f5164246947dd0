/** Prometheus metrics on top of prom-client, arranged so that hot paths only increment plain numbers. */

import { Counter, collectDefaultMetrics, Gauge, Registry } from "prom-client";
import { assert } from "../assert.ts";
import { CountedHistogram, type HistogramCell, type Labels } from "./histogram.ts";

export type { HistogramCell, Labels } from "./histogram.ts";

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
}

/** Name, help text and label names of one metric family (Prometheus data model). */
export interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
}

/** A registered metric family and its Prometheus type, such as "counter". */
export interface MetricDescription extends Required<MetricFamily> {
  readonly type: string;
}

/** One time series of a counter. Callers add to `value` directly, and a scrape reads it. */
export interface CounterCell {
  value: number;
}

export interface CounterFamily {
  /**
   * Returns the series with these labels, creating it with the value 0 on first use. Hot paths should cache
   * the result.
   */
  cell(labels?: Labels): CounterCell;
}

export interface HistogramFamily {
  /**
   * Returns the series with these labels, creating it with zero counts on first use. Hot paths should cache
   * the result.
   */
  cell(labels?: Labels): HistogramCell;
}

/** Returns the current value of a metric, or one sample per label set. */
export type Pull = () => number | readonly Sample[];

/** Returns `count` bucket bounds that begin at `start` and grow by `factor`. */
export function exponentialBuckets(start: number, factor: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => Number((start * factor ** i).toPrecision(12)));
}

const noLabels: Labels = Object.freeze({});

/**
 * The metrics of one member, in a prom-client registry of its own. The labels that callers supply are exposed
 * in alphabetical order, as in the Prometheus client for Go that etcd uses.
 */
export class MetricsRegistry {
  readonly #registry = new Registry();

  /** The HTTP Content-Type of a response that contains the metrics in the Prometheus text format. */
  get contentType(): string {
    return this.#registry.contentType;
  }

  /** Registers a counter that callers increment. */
  counter(family: MetricFamily): CounterFamily {
    const cells = new Map<string, { labels: Labels; cell: CounterCell }>();
    const cell = (labels: Labels = noLabels): CounterCell => {
      const sorted = sortedLabels(family, labels);
      const key = JSON.stringify(sorted);
      const known = cells.get(key);
      if (known !== undefined) return known.cell;
      const fresh: CounterCell = { value: 0 };
      cells.set(key, { labels: sorted, cell: fresh });
      return fresh;
    };
    if (labelNames(family).length === 0) cell();
    this.pulledCounter(family, () =>
      Array.from(cells.values(), ({ labels, cell: { value } }) => ({ labels, value })),
    );
    return { cell };
  }

  /** Registers a counter whose values are read from `pull` on each scrape. */
  pulledCounter(family: MetricFamily, pull: Pull): void {
    new Counter({
      ...common(family),
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const { labels, value } of samples(family, pull())) this.inc(labels, value);
      },
    });
  }

  /** Registers a gauge whose values are read from `pull` on each scrape. */
  pulledGauge(family: MetricFamily, pull: Pull): void {
    new Gauge({
      ...common(family),
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const { labels, value } of samples(family, pull())) this.set(labels, value);
      },
    });
  }

  histogram(family: MetricFamily & { readonly buckets: readonly number[] }): HistogramFamily {
    const histogram = new CountedHistogram({
      ...common(family),
      buckets: [...family.buckets],
      registers: [this.#registry],
    });
    const cells = new Map<string, HistogramCell>();
    return {
      cell(labels: Labels = noLabels): HistogramCell {
        const sorted = sortedLabels(family, labels);
        const key = JSON.stringify(sorted);
        const known = cells.get(key);
        if (known !== undefined) return known;
        const fresh = histogram.addCell(sorted);
        cells.set(key, fresh);
        return fresh;
      },
    };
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

function labelNames(family: MetricFamily): readonly string[] {
  return family.labelNames ?? [];
}

function common(family: MetricFamily): { name: string; help: string; labelNames: readonly string[] } {
  return { name: family.name, help: family.help, labelNames: labelNames(family) };
}

function sortedLabels(family: MetricFamily, labels: Labels): Record<string, string> {
  const names = labelNames(family);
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

function samples(family: MetricFamily, pulled: number | readonly Sample[]): Sample[] {
  if (typeof pulled === "number") return [{ labels: noLabels, value: pulled }];
  return pulled.map(({ labels, value }) => ({ labels: sortedLabels(family, labels), value }));
}
