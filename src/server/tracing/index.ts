/** Exports OpenTelemetry spans for a sample of the gRPC requests. */

export { openTracing, type Tracing } from "./tracing.ts";
