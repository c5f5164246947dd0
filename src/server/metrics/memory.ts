/** The memory section of the server's Prometheus metrics. */

import { getHeapStatistics } from "node:v8";
import type { MetricsRegistry } from "../../lib/metrics/registry.ts";
import { availableMemory } from "../config/index.ts";

/**
 * Registers gauges for heap and memory usage, and for how close they are to the limits at which the process
 * would be terminated.
 */
export function registerMemoryMetrics(registry: MetricsRegistry): void {
  const { heapBytes, totalBytes } = availableMemory();
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.pulledGauge({ name, help }, pull);
  const heapUsedBytes = (): number => getHeapStatistics().used_heap_size;
  gauge(
    "metastore_heap_used_bytes",
    "JavaScript heap in use, including uncollected garbage, in bytes.",
    heapUsedBytes,
  );
  gauge(
    "metastore_heap_limit_bytes",
    "JavaScript heap limit for long-lived objects, in bytes.",
    () => heapBytes,
  );
  gauge(
    "metastore_heap_used_ratio",
    "Fraction of the heap limit that is in use.",
    () => heapUsedBytes() / heapBytes,
  );
  gauge(
    "metastore_memory_used_ratio",
    "Resident memory as a fraction of the container's limit, or of the host's memory.",
    () => process.memoryUsage.rss() / totalBytes,
  );
}

type Measure = "bytes" | "bytesMax" | "dropCount";

export interface ClientMemoryUses {
  readonly uses: readonly ({ readonly name: string } & Readonly<Record<Measure, number>>)[];
}

/** Registers the metrics of each use of the memory that clients can hold. */
export function registerClientMemoryMetrics(registry: MetricsRegistry, memory: ClientMemoryUses): void {
  const family = (name: string, help: string) => ({ name, help, labelNames: ["use"] });
  const pull = (measure: Measure) => () =>
    memory.uses.map((use) => ({ labels: { use: use.name }, value: use[measure] }));
  registry.pulledGauge(
    family("metastore_client_memory_bytes", "Memory that clients hold or have reserved, in bytes."),
    pull("bytes"),
  );
  registry.pulledGauge(
    family("metastore_client_memory_limit_bytes", "Memory from which clients wait or are dropped, in bytes."),
    pull("bytesMax"),
  );
  registry.pulledCounter(
    family(
      "metastore_client_memory_drops_total",
      "Requests and connections that were dropped to free memory.",
    ),
    pull("dropCount"),
  );
}
