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
