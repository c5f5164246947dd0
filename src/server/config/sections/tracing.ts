import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

/** Where traces of calls go, and of how many. */
export interface TracingConfig {
  /** HOST:PORT of a collector that takes OTLP over gRPC. */
  readonly address: string;
  readonly serviceName: string;
  /** "": none. */
  readonly instanceId: string;
  /** Of calls that belong to no trace yet; those of one that is sampled are always told. */
  readonly samplesPerMillion: number;
}

/** Undefined: calls are not traced. */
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
    `--distributed-tracing-address: ${JSON.stringify(text)} is no address`,
    "Write HOST:PORT, where a collector takes OTLP over gRPC: localhost:4317.",
  );
}
