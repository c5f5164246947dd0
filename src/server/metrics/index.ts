/** Prometheus metrics of a member. */
export { ServerMetrics } from "./metrics.ts";
