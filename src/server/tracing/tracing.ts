/**
 * Exports an OpenTelemetry span for each sampled gRPC request (--enable-distributed-tracing). The
 * OpenTelemetry packages are optional and are loaded only if tracing is enabled.
 */

import type { Attributes, Context, Span, Tracer } from "@opentelemetry/api";
import type { Clock } from "../../lib/clock.ts";
import { codeNameOf, type GrpcCode, grpcCode, UsageError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { CallObserver } from "../api/index.ts";
import type { TracingConfig } from "../config/index.ts";
import { importOptional } from "../util/import-optional.ts";
import { installCommand } from "../util/install-command.ts";

type Api = typeof import("@opentelemetry/api");

/**
 * The packages that must be installed for tracing, with their oldest accepted versions. They are not dependencies
 * because few users need them and they would double the installed size.
 */
export const tracingPackages = {
  "@opentelemetry/api": "1.10.0",
  "@opentelemetry/resources": "3.2.0",
  "@opentelemetry/sdk-trace": "3.2.0",
  "@opentelemetry/exporter-trace-otlp-grpc": "0.303.0",
} as const;

export interface Tracing {
  /**
   * Returns an observer that traces the requests of one gRPC method. It records an OpenTelemetry span for
   * each request selected for tracing. The span joins the client's trace if there is one.
   */
  readonly tracer: (path: string) => CallObserver;
  /** Flushes pending spans and stops the exporter. Waits at most two seconds for the collector. */
  close(): Promise<void>;
}

const SERVER = 1;
const ERROR = 2;
const SAMPLED = 1;
const CLOSE_TIMEOUT_MS = 2_000;
/** Minimum time between two logged warnings about failures to export traces, in milliseconds. */
const WARNING_INTERVAL_MS = 60_000;
/** The status codes that OpenTelemetry's conventions count as server errors rather than client errors. */
const serverErrorCodes: ReadonlySet<GrpcCode> = new Set([
  grpcCode.unknown,
  grpcCode.deadlineExceeded,
  grpcCode.unimplemented,
  grpcCode.internal,
  grpcCode.unavailable,
  grpcCode.dataLoss,
]);

/** Starts the exporter. Throws UsageError if the OpenTelemetry packages are missing or too old. */
export async function openTracing(config: TracingConfig, clock: Clock, log: Logger): Promise<Tracing> {
  const { address, serviceName, instanceId, samplesPerMillion } = config;
  const api = await load<Api>("@opentelemetry/api");
  const { resourceFromAttributes } =
    await load<typeof import("@opentelemetry/resources")>("@opentelemetry/resources");
  const sdk = await load<typeof import("@opentelemetry/sdk-trace")>("@opentelemetry/sdk-trace");
  const { OTLPTraceExporter } = await load<typeof import("@opentelemetry/exporter-trace-otlp-grpc")>(
    "@opentelemetry/exporter-trace-otlp-grpc",
  );
  const exporter = new OTLPTraceExporter({ url: `http://${address}` });
  const provider = new sdk.TracerProvider({
    resource: resourceFromAttributes({
      "service.name": serviceName,
      ...(instanceId === "" ? {} : { "service.instance.id": instanceId }),
    }),
    sampler: new sdk.ParentBasedSampler({ root: new sdk.TraceIdRatioBasedSampler(samplesPerMillion / 1e6) }),
    spanProcessors: [new sdk.BatchSpanProcessor({ exporter })],
  });
  const report = createFailureReporter(clock, log);
  forwardDiagnostics(api, report);
  const tracer = provider.getTracer("metastore");
  return {
    tracer: (path) => observerOf(api, tracer, path),
    close: async () => {
      const timedOut = Promise.withResolvers<void>();
      // An unreachable collector must not block shutdown.
      const timer = clock.after(CLOSE_TIMEOUT_MS, () => {
        report("the OpenTelemetry collector did not respond in time during shutdown");
        timedOut.resolve();
      });
      await Promise.race([
        provider.shutdown().catch((error: Error) => report(error.message)),
        timedOut.promise,
      ]);
      timer.cancel();
    },
  };
}

function createFailureReporter(clock: Clock, log: Logger): (reason: string) => void {
  let reportedAtMs = Number.NEGATIVE_INFINITY;
  return (reason) => {
    if (clock.nowMs() - reportedAtMs < WARNING_INTERVAL_MS) return;
    reportedAtMs = clock.nowMs();
    log.warn("failed to export traces to the collector; spans are being dropped", {
      reason: messageOf(reason),
    });
  };
}

/**
 * Extracts the message from an error that the OpenTelemetry SDK has serialized as JSON, leaving out the stack
 * trace.
 */
function messageOf(reason: string): string {
  return /"message":"((?:[^"\\]|\\.)*)"/.exec(reason)?.[1] ?? reason;
}

/** Passes the OpenTelemetry SDK's own warnings and errors to the `report` callback. */
function forwardDiagnostics({ diag, DiagLogLevel }: Api, report: (reason: string) => void): void {
  const silent = (): void => {};
  const logger = { error: report, warn: report, info: silent, debug: silent, verbose: silent };
  diag.setLogger(logger, { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true });
}

function observerOf(api: Api, tracer: Tracer, path: string): CallObserver {
  const [service = "", method = ""] = path.slice(1).split("/");
  const attributes: Attributes = { "rpc.system": "grpc", "rpc.service": service, "rpc.method": method };
  return ({ metadata }) => {
    const parent = parentOf(api, metadata.get("traceparent"));
    const span: Span = tracer.startSpan(path.slice(1), { kind: SERVER, attributes }, parent);
    return (code) => {
      span.setAttribute("rpc.grpc.status_code", code);
      if (serverErrorCodes.has(code)) span.setStatus({ code: ERROR, message: codeNameOf(code) });
      span.end();
    };
  };
}

/**
 * Returns the parent context from a W3C Trace Context `traceparent` header, or the root context if the header
 * is missing or malformed.
 */
function parentOf({ trace, ROOT_CONTEXT }: Api, header = ""): Context {
  const [, traceId, spanId, flags] =
    /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/.exec(header) ?? [];
  if (traceId === undefined || spanId === undefined) return ROOT_CONTEXT;
  const traceFlags = Number.parseInt(flags!, 16) & SAMPLED;
  return trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags, isRemote: true });
}

async function load<T>(name: keyof typeof tracingPackages): Promise<T> {
  try {
    return await importOptional<T>({ name, version: tracingPackages[name], isAnyMajorAccepted: true });
  } catch (error) {
    const all = Object.entries(tracingPackages).map(([each, version]) => `${each}@${version}`);
    throw new UsageError(
      `--enable-distributed-tracing needs the module ${name}, which cannot be loaded: ` +
        `${(error as Error).message.split("\n")[0]}`,
      `Install these or later versions of the tracing packages next to MetaStore: ${installCommand(all)}`,
    );
  }
}
