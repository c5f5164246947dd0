/** Prometheus metrics of a member. */
export { ServerMetrics } from "./metrics.ts";
export { registerNodeMetrics } from "./node.ts";
export { registerTimings } from "./timings.ts";
