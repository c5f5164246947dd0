import { getHeapStatistics } from "node:v8";
import type { MetricsRegistry } from "../../lib/metrics/registry.ts";
import { availableMemory } from "../config/index.ts";

/** Registers the use of the heap and of memory, relative to the limits at which the process would be terminated. */
export function registerMemoryMetrics(registry: MetricsRegistry): void {
  const { heapBytes, totalBytes } = availableMemory();
  const gauge = (name: string, help: string, pull: () => number): void =>
    registry.pulledGauge({ name, help }, pull);
  const heapUsedBytes = (): number => getHeapStatistics().used_heap_size;
  gauge("metastore_heap_used_bytes", "Heap in use, including uncollected garbage.", heapUsedBytes);
  gauge("metastore_heap_limit_bytes", "Heap limit for long-lived objects.", () => heapBytes);
  gauge("metastore_heap_used_ratio", "Share of the heap limit in use.", () => heapUsedBytes() / heapBytes);
  gauge(
    "metastore_memory_used_ratio",
    "Resident memory as a share of the container's limit, or of the host's memory.",
    () => process.memoryUsage.rss() / totalBytes,
  );
}
