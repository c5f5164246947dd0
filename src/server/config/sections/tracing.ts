/** Builds the distributed tracing section of the server's configuration from the flags. */

import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

/** Settings for exporting request traces with OpenTelemetry. */
export interface TracingConfig {
  /** HOST:PORT of a collector that accepts OTLP over gRPC. */
  readonly address: string;
  readonly serviceName: string;
  /** Identifies this member in traces. Empty if unset. */
  readonly instanceId: string;
  /**
   * Number of requests per million that start a new trace. Requests with a sampled parent span are always
   * traced.
   */
  readonly samplesPerMillion: number;
}

/** Returns the tracing settings, or undefined if tracing is disabled. */
export function tracingOf(settings: Settings): TracingConfig | undefined {
  if (!settings.boolean("enable-distributed-tracing")) return undefined;
  return {
    address: addressOf(settings.text("distributed-tracing-address")),
    serviceName: settings.text("distributed-tracing-service-name"),
    instanceId: settings.text("distributed-tracing-instance-id"),
    samplesPerMillion: settings.integer("distributed-tracing-sampling-rate", { min: 0, max: 1_000_000 }),
  };
}

function addressOf(text: string): string {
  const url = `http://${text}`;
  if (URL.canParse(url) && new URL(url).pathname === "/" && /^[^/@]+$/.test(text)) return text;
  throw new UsageError(
    `--distributed-tracing-address: ${JSON.stringify(text)} is not a valid HOST:PORT`,
    "Use the address of a collector that accepts OTLP over gRPC, for example localhost:4317.",
  );
}
