/** A member's registry, with the metrics that describe its process and not one of its components. */

import { getHeapStatistics } from "node:v8";
import type { Clock } from "../../lib/clock.ts";
import { caughtExceptions } from "../../lib/exceptions/connection-boundary.ts";
import { residentBytes } from "../../lib/gc-tuning.ts";
import { PRODUCT_VERSION } from "../../lib/version.ts";
import type { MetricsPage } from "../api/http/index.ts";
import { ETCD_API_VERSION } from "../api/index.ts";
import { availableMemory } from "../config/index.ts";
import { EventLoopLag } from "./event-loop-lag.ts";
import { MetricsRegistry } from "./registry.ts";

/** Created early in startup, and passed to every component that declares metrics. */
export class ServerMetrics extends MetricsRegistry implements MetricsPage {
  readonly #lag: EventLoopLag;
  readonly #scrapes = this.counterFamily(
    "promhttp_metric_handler_requests_total",
    "Number of metrics scrapes, by HTTP status code.",
    ["code"],
  );
  readonly #scrapesInFlight = this.gauge(
    "promhttp_metric_handler_requests_in_flight",
    "Number of metrics scrapes in progress.",
  );

  /**
   * @param isEmbedded - Whether the member runs inside an application. The `process_*` and `nodejs_*` metrics are
   *   then left out, because their collectors can never be stopped.
   */
  constructor(clock: Clock, isEmbedded: boolean) {
    super();
    if (!isEmbedded) this.collectProcessMetrics();
    for (const code of ["200", "500"]) this.#scrapes({ code });
    this.gaugeFrom(
      "etcd_server_version",
      "Always 1. The label is the etcd API version that this member implements.",
      () => [{ labels: { server_version: ETCD_API_VERSION }, value: 1 }],
      ["server_version"],
    );
    this.gaugeFrom(
      "metastore_build_info",
      "Always 1. The label is the MetaStore version.",
      () => [{ labels: { version: PRODUCT_VERSION }, value: 1 }],
      ["version"],
    );
    this.counterFrom(
      "metastore_connection_exceptions_total",
      "Unexpected exceptions in this process that closed a client or peer connection. Each is a bug, and is logged with its stack.",
      () => caughtExceptions().total,
    );
    this.#lag = new EventLoopLag(clock);
    this.gaugeFrom(
      "metastore_event_loop_lag_seconds",
      "Event loop delay by quantile, in seconds. Quantile 1 is the maximum. A scrape resets the measurements if the last reset was at least 30 seconds ago.",
      () => {
        const { p50, p99, p999, max } = this.#lag.read();
        return [
          { labels: { quantile: "0.5" }, value: p50 },
          { labels: { quantile: "0.99" }, value: p99 },
          { labels: { quantile: "0.999" }, value: p999 },
          { labels: { quantile: "1" }, value: max },
        ];
      },
      ["quantile"],
    );
    const { heapBytes, totalBytes } = availableMemory();
    const heapUsedBytes = (): number => getHeapStatistics().used_heap_size;
    this.gaugeFrom(
      "metastore_heap_used_bytes",
      "JavaScript heap in use, including uncollected garbage, in bytes.",
      heapUsedBytes,
    );
    this.gaugeFrom(
      "metastore_heap_limit_bytes",
      "JavaScript heap limit for long-lived objects, in bytes.",
      () => heapBytes,
    );
    this.gaugeFrom(
      "metastore_heap_used_ratio",
      "Fraction of the heap limit that is in use.",
      () => heapUsedBytes() / heapBytes,
    );
    this.gaugeFrom(
      "metastore_memory_used_ratio",
      "Resident memory as a fraction of the container's limit, or of the host's memory.",
      () => residentBytes() / totalBytes,
    );
  }

  /**
   * Returns all metrics in the Prometheus text format. Rejects if a source throws, because a partial scrape
   * would look healthy.
   */
  override async render(): Promise<string> {
    this.#scrapesInFlight.value += 1;
    try {
      const text = await super.render();
      this.#scrapes({ code: "200" }).value += 1;
      return text;
    } catch (error) {
      this.#scrapes({ code: "500" }).value += 1;
      throw error;
    } finally {
      this.#scrapesInFlight.value -= 1;
    }
  }

  close(): void {
    this.#lag.close();
  }
}
