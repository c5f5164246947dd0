/**
 * Exposes the metrics that components declare (lib/metrics/metrics.ts), and prom-client's metrics of the process.
 *
 * The declared metrics are formatted here. prom-client allocates megabytes for their thousands of samples, and during a garbage
 * collection V8 marks part of the heap for each allocation. A scrape then paused a member with a large heap for a second.
 */

import { collectDefaultMetrics, Gauge, Registry } from "prom-client";
import { assert } from "../../lib/assert.ts";
import {
  type Family,
  Histogram,
  type Labels,
  type Metrics,
  type Read,
  type Series,
} from "../../lib/metrics/metrics.ts";

export interface MetricDescription {
  readonly name: string;
  readonly help: string;
  /** The Prometheus type, such as "counter". */
  readonly type: string;
  readonly labelNames: readonly string[];
}

interface Declared extends MetricDescription {
  /** The series that have been created, by the text of their labels. */
  readonly series: Map<string, Series | Histogram>;
  /** Supplies the values instead of `series`. */
  read?: Read;
}

/** The metrics of one member. Labels are exposed in alphabetical order, as in the Prometheus client for Go that etcd uses. */
export class MetricsRegistry implements Metrics {
  readonly #declared = new Map<string, Declared>();
  readonly #processMetrics = new Registry();

  /** The Content-Type of the Prometheus text format. */
  get contentType(): string {
    return this.#processMetrics.contentType;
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
    return familyOf(
      this.#declare({ type: "histogram", name, help, labelNames }),
      () => new Histogram(bounds),
    );
  }

  counterFrom(name: string, help: string, read: Read, labelNames: readonly string[] = []): void {
    this.#declare({ type: "counter", name, help, labelNames }).read = read;
  }

  gaugeFrom(name: string, help: string, read: Read, labelNames: readonly string[] = []): void {
    this.#declare({ type: "gauge", name, help, labelNames }).read = read;
  }

  /** Returns the earlier declaration of a metric, or adds one. */
  #declare(description: MetricDescription): Declared {
    const { name, type, help } = description;
    const declared = this.#declared.get(name) ?? { ...description, series: new Map() };
    assert(declared.type === type && declared.help === help, `two different metrics have the name ${name}`);
    this.#declared.set(name, declared);
    return declared;
  }

  /**
   * Registers Node's process_* and nodejs_* metrics and etcd's os_fd_* metrics. etcd's go_* metrics are not
   * emulated.
   */
  collectProcessMetrics(): void {
    collectDefaultMetrics({ register: this.#processMetrics });
    // Remove prom-client's event-loop lag gauges, which EventLoopLag replaces. Directly after a scrape they
    // are NaN, in a spelling that the exposition format does not allow.
    for (const name of this.names()) {
      if (name.startsWith("nodejs_eventloop_lag_")) this.#processMetrics.removeSingleMetric(name);
    }
    this.#alias("os_fd_used", "Number of open file descriptors.", "process_open_fds");
    this.#alias("os_fd_limit", "Maximum number of open file descriptors.", "process_max_fds");
  }

  /**
   * Exposes an existing Prometheus gauge under a second name. Does nothing if that gauge is not available on
   * this platform.
   */
  #alias(name: string, help: string, original: string): void {
    const metric = this.#processMetrics.getSingleMetric(original);
    if (metric === undefined) return;
    new Gauge({
      name,
      help,
      registers: [this.#processMetrics],
      async collect() {
        const value = (await metric.get()).values[0]?.value;
        if (value !== undefined) this.set(value);
      },
    });
  }

  /** Returns the sorted names of all metric families. */
  names(): string[] {
    return this.describe().map(({ name }) => name);
  }

  /** Describes all metric families, sorted by name, without collecting their values. */
  describe(): MetricDescription[] {
    // The elements are the metric objects themselves; prom-client's types omit their `labelNames`.
    const ofProcess = this.#processMetrics.getMetricsAsArray() as unknown as MetricDescription[];
    return [...this.#declared.values(), ...ofProcess]
      .map(({ name, help, type, labelNames }) => ({ name, help, type, labelNames: [...labelNames].sort() }))
      .sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  /** Renders all metrics in the Prometheus text exposition format 0.0.4. */
  async render(): Promise<string> {
    const declared = Array.from(this.#declared.values(), textOf);
    return [...declared, await this.#processMetrics.metrics()].join("\n");
  }

  /** Collects and renders only the named metric families. Names that are not registered are ignored. */
  async renderFamilies(names: readonly string[]): Promise<string> {
    let text = "";
    for (const name of names) {
      const declared = this.#declared.get(name);
      if (declared !== undefined) text += textOf(declared);
      else if (this.#processMetrics.getSingleMetric(name) !== undefined)
        text += `${await this.#processMetrics.getSingleMetricAsString(name)}\n`;
    }
    return text;
  }
}

function familyOf<S extends Series | Histogram>(declared: Declared, create: () => S): Family<S> {
  return (labels) => {
    const key = labelTextOf(declared, labels);
    // All declarations of a name have the same type.
    const series = (declared.series.get(key) as S | undefined) ?? create();
    declared.series.set(key, series);
    return series;
  };
}

function textOf(declared: Declared): string {
  const { name, help, type, read } = declared;
  let text = `# HELP ${name} ${escaped(help)}\n# TYPE ${name} ${type}\n`;
  if (read === undefined) {
    for (const [labels, series] of declared.series)
      text +=
        series instanceof Histogram
          ? linesOfHistogram(name, labels, series)
          : lineOf(name, labels, series.value);
    return text;
  }
  const current = read();
  if (typeof current === "number") return text + lineOf(name, "", current);
  for (const { labels, value } of current) text += lineOf(name, labelTextOf(declared, labels), value);
  return text;
}

/** Returns a histogram's cumulative buckets, sum and count. */
function linesOfHistogram(name: string, labels: string, { bounds, counts, count, sum }: Histogram): string {
  const bucketName = `${name}_bucket`;
  const otherLabels = labels === "" ? "" : `,${labels}`;
  let text = "";
  let cumulated = 0;
  for (const [i, inBucket] of counts.entries()) {
    cumulated += inBucket;
    text += lineOf(bucketName, `le="${bounds[i] ?? "+Inf"}"${otherLabels}`, cumulated);
  }
  return text + lineOf(`${name}_sum`, labels, sum) + lineOf(`${name}_count`, labels, count);
}

function lineOf(name: string, labels: string, value: number): string {
  const valueText = Math.abs(value) === Number.POSITIVE_INFINITY ? (value > 0 ? "+Inf" : "-Inf") : value;
  return labels === "" ? `${name} ${valueText}\n` : `${name}{${labels}} ${valueText}\n`;
}

/** Returns labels as they appear between the braces of a sample. */
function labelTextOf(family: MetricDescription, labels: Labels): string {
  const names = family.labelNames;
  assert(
    Object.keys(labels).length === names.length,
    `the metric ${family.name} takes the labels ${names.join(", ")}, but was given ${Object.keys(labels).join(", ") || "none"}`,
  );
  const pairs = [...names].sort().map((name) => {
    const value = labels[name];
    assert(value !== undefined, `the metric ${family.name} needs a value for its label ${name}`);
    return `${name}="${escaped(value).replaceAll('"', '\\"')}"`;
  });
  return pairs.join(",");
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}
