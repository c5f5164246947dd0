/** Assembles the Prometheus metrics of a member. docs/reference/metrics.md is generated from them. */

import type { Clock } from "../../lib/clock.ts";
import { caughtExceptions } from "../../lib/exceptions/connection-boundary.ts";
import { EventLoopLag } from "../../lib/metrics/event-loop-lag.ts";
import { type CounterFamily, type MetricDescription, MetricsRegistry } from "../../lib/metrics/registry.ts";
import type { CheckKind, HealthObserver, MetricsPage } from "../api/http/index.ts";
import type { TransportObserver } from "../api/index.ts";
import type { PeerObserver } from "../peer/index.ts";
import { type ClientMemoryUses, registerClientMemoryMetrics, registerMemoryMetrics } from "./memory.ts";
import { type MetricsSources, type ReportedVersions, registerNodeMetrics } from "./node.ts";
import { registerPeerMetrics } from "./peer.ts";
import { registerTimings, type TimingHooks } from "./timings.ts";
import { type ObservedMethod, TransportMetrics } from "./transport.ts";

export interface ServerMetricsOptions {
  readonly clock: Clock;
  readonly versions: ReportedVersions;
  /**
   * All gRPC methods of the API. The Prometheus counters of each method are exposed from startup, with the
   * value 0.
   */
  readonly methods: Iterable<ObservedMethod>;
  /**
   * Whether the server was started with `--metrics=extensive`, which enables additional Prometheus metrics.
   */
  readonly isExtensive: boolean;
  /**
   * Whether the member runs inside an application. The `process_*` and `nodejs_*` metrics are then left out,
   * because their collectors can never be stopped.
   */
  readonly isEmbedded?: boolean;
  /** Whether automatic compaction is enabled (`--auto-compaction-retention`). Default: false. */
  readonly hasAutoCompaction?: boolean;
}

/**
 * All Prometheus metrics of one member. This object is created early in startup, because the WAL and the gRPC
 * transport report to it.
 *
 * A metric has etcd's name if it means the same as in etcd. Other metrics have the prefix `metastore_`,
 * except the standard `process_*` and `nodejs_*` metrics of the prom-client library.
 *
 * Not every etcd metric has an equivalent. Examples are the metrics of the Go runtime, the gRPC proxy, the v2
 * store and the phases of a bbolt commit.
 */
export class ServerMetrics implements MetricsPage {
  readonly timings: TimingHooks;
  readonly transport: TransportObserver;
  readonly health: HealthObserver;
  readonly #registry = new MetricsRegistry();
  readonly #versions: ReportedVersions;
  readonly #clock: ServerMetricsOptions["clock"];
  readonly #lag: EventLoopLag;
  readonly #scrapes: CounterFamily;
  #scrapesInFlight = 0;

  constructor({
    clock,
    versions,
    methods,
    isExtensive,
    isEmbedded,
    hasAutoCompaction,
  }: ServerMetricsOptions) {
    this.#versions = versions;
    this.#clock = clock;
    this.timings = registerTimings(this.#registry, clock);
    this.transport = new TransportMetrics(this.#registry, methods, isExtensive);
    this.health = registerHealth(this.#registry);
    if (isEmbedded !== true) this.#registry.collectProcessMetrics();
    registerMemoryMetrics(this.#registry);
    this.#registry.pulledGauge(
      {
        name: "metastore_auto_compaction_enabled",
        help: "1 if --auto-compaction-retention is set on this member, otherwise 0.",
      },
      () => (hasAutoCompaction === true ? 1 : 0),
    );
    this.#registry.pulledCounter(
      {
        name: "metastore_connection_exceptions_total",
        help: "Unexpected exceptions in this process that closed a client or peer connection. Each is a bug, and is logged with its stack.",
      },
      () => caughtExceptions().total,
    );
    this.#lag = new EventLoopLag(clock);
    this.#registry.pulledGauge(
      {
        name: "metastore_event_loop_lag_seconds",
        help: "Event loop delay by quantile, in seconds. Quantile 1 is the maximum. A scrape resets the measurements if the last reset was at least 30 seconds ago.",
        labelNames: ["quantile"],
      },
      () => {
        const { p50, p99, p999, max } = this.#lag.read();
        return [
          { labels: { quantile: "0.5" }, value: p50 },
          { labels: { quantile: "0.99" }, value: p99 },
          { labels: { quantile: "0.999" }, value: p999 },
          { labels: { quantile: "1" }, value: max },
        ];
      },
    );
    this.#scrapes = this.#registry.counter({
      name: "promhttp_metric_handler_requests_total",
      help: "Number of metrics scrapes, by HTTP status code.",
      labelNames: ["code"],
    });
    for (const code of ["200", "500"]) this.#scrapes.cell({ code });
    this.#registry.pulledGauge(
      { name: "promhttp_metric_handler_requests_in_flight", help: "Number of metrics scrapes in progress." },
      () => this.#scrapesInFlight,
    );
  }

  /** Registers the peer network metrics and returns their observer. Call once. */
  observePeers(memberId: bigint, heartbeatMs: number): PeerObserver {
    return registerPeerMetrics(this.#registry, memberId, { clock: this.#clock, heartbeatMs });
  }

  /** Registers the metrics of the memory that clients hold. */
  observeClientMemory(memory: ClientMemoryUses): void {
    registerClientMemoryMetrics(this.#registry, memory);
  }

  /** Adds the failure counters of the audit log. Call once. */
  observeAudit(audit: { readonly writeErrors: number; readonly linesDropped: number }): void {
    this.#registry.pulledCounter(
      {
        name: "metastore_audit_write_errors_total",
        help: "Failed attempts to write or reopen the audit log.",
      },
      () => audit.writeErrors,
    );
    this.#registry.pulledCounter(
      { name: "metastore_audit_lines_dropped_total", help: "Audit log lines that were lost." },
      () => audit.linesDropped,
    );
  }

  /** Registers the Prometheus metrics whose values are read from the running member. Call this only once. */
  attach(sources: MetricsSources): void {
    registerNodeMetrics(this.#registry, sources, this.#versions);
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /**
   * Returns all metrics in the Prometheus text format. Rejects if a source throws, because a partial scrape
   * would look healthy.
   */
  async render(): Promise<string> {
    this.#scrapesInFlight += 1;
    try {
      const text = await this.#registry.render();
      this.#scrapes.cell({ code: "200" }).value += 1;
      return text;
    } catch (error) {
      this.#scrapes.cell({ code: "500" }).value += 1;
      throw error;
    } finally {
      this.#scrapesInFlight -= 1;
    }
  }

  /** Returns the named metric families in the Prometheus text format. This does not count as a scrape. */
  renderFamilies(names: readonly string[]): Promise<string> {
    return this.#registry.renderFamilies(names);
  }

  /** Returns the sorted names of all metric families. */
  names(): string[] {
    return this.#registry.names();
  }

  /** Describes all metric families, for docs/reference/metrics.md. */
  describe(): MetricDescription[] {
    return this.#registry.describe();
  }

  close(): void {
    this.#lag.close();
  }
}

/**
 * Registers the Prometheus metrics for the /health, /livez and /readyz endpoints. Returns the callbacks that
 * record health check results in those metrics.
 */
function registerHealth(registry: MetricsRegistry): HealthObserver {
  const successes = registry
    .counter({
      name: "etcd_server_health_success",
      help: "Number of /health requests that reported the member as healthy.",
    })
    .cell();
  const failures = registry
    .counter({
      name: "etcd_server_health_failures",
      help: "Number of /health requests that reported the member as unhealthy.",
    })
    .cell();
  const last = new Map<string, { kind: CheckKind; name: string; passed: boolean }>();
  registry.pulledGauge(
    {
      name: "etcd_server_healthcheck",
      help: "Latest result of each /livez and /readyz check: 1 if it passed, 0 if it failed.",
      labelNames: ["type", "name"],
    },
    () =>
      Array.from(last.values(), ({ kind, name, passed }) => ({
        labels: { type: kind, name },
        value: passed ? 1 : 0,
      })),
  );
  const checks = registry.counter({
    name: "etcd_server_healthchecks_total",
    help: "Number of /livez and /readyz checks, by result.",
    labelNames: ["type", "name", "status"],
  });
  return {
    healthServed(isHealthy) {
      (isHealthy ? successes : failures).value += 1;
    },
    checkRan(kind, name, passed) {
      last.set(`${kind}/${name}`, { kind, name, passed });
      checks.cell({ type: kind, name, status: passed ? "success" : "error" }).value += 1;
    },
  };
}
