/** Exports an OpenTelemetry span for each client request. */

export { openTracing, type Tracing } from "./tracing.ts";
