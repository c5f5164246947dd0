/** Prometheus metrics of a member. */
export { ServerMetrics } from "./metrics.ts";
export { MetricsRegistry } from "./registry.ts";
