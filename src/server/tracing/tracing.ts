import type { Attributes, Context, Span, Tracer } from "@opentelemetry/api";
import { createDeferred } from "../../lib/async/deferred.ts";
import type { Clock } from "../../lib/clock.ts";
import { codeNameOf, type GrpcCode, grpcCode, UsageError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { CallObserver } from "../api/index.ts";
import type { TracingConfig } from "../config/index.ts";

type Api = typeof import("@opentelemetry/api");

/** What `npm install` is to bring beside MetaStore: few trace a store, and these modules would be half of it. */
export const tracingPackages = {
  "@opentelemetry/api": "1.9.0",
  "@opentelemetry/resources": "2.12.1",
  "@opentelemetry/sdk-trace-base": "2.12.1",
  "@opentelemetry/exporter-trace-otlp-grpc": "0.223.2",
} as const;

export interface Tracing {
  /** Observes the calls of a path: each is a span, within the trace that its caller names. */
  readonly tracer: (path: string) => CallObserver;
  /** Sends what has not been sent. */
  close(): Promise<void>;
}

const SERVER = 1;
const ERROR = 2;
const SAMPLED = 1;
const CLOSE_TIMEOUT_MS = 2_000;
/** A collector that is away is told of this seldom. */
const TROUBLE_MS = 60_000;
/** Where the member is at fault, not who has asked; as OpenTelemetry counts them. */
const faults: ReadonlySet<GrpcCode> = new Set([
  ...[grpcCode.unknown, grpcCode.deadlineExceeded, grpcCode.unimplemented],
  ...[grpcCode.internal, grpcCode.unavailable, grpcCode.dataLoss],
]);

/** Throws UsageError where the modules are not installed. */
export async function openTracing(config: TracingConfig, clock: Clock, log: Logger): Promise<Tracing> {
  const { address, serviceName, instanceId, samplesPerMillion } = config;
  const load = <T>(name: keyof typeof tracingPackages): Promise<T> => loadOrRefuse<T>(name);
  const api = await load<Api>("@opentelemetry/api");
  const { resourceFromAttributes } =
    await load<typeof import("@opentelemetry/resources")>("@opentelemetry/resources");
  const sdk = await load<typeof import("@opentelemetry/sdk-trace-base")>("@opentelemetry/sdk-trace-base");
  const { OTLPTraceExporter } = await load<typeof import("@opentelemetry/exporter-trace-otlp-grpc")>(
    "@opentelemetry/exporter-trace-otlp-grpc",
  );
  const provider = new sdk.BasicTracerProvider({
    resource: resourceFromAttributes({
      "service.name": serviceName,
      ...(instanceId === "" ? {} : { "service.instance.id": instanceId }),
    }),
    sampler: new sdk.ParentBasedSampler({ root: new sdk.TraceIdRatioBasedSampler(samplesPerMillion / 1e6) }),
    spanProcessors: [new sdk.BatchSpanProcessor(new OTLPTraceExporter({ url: `http://${address}` }))],
  });
  const tell = troubleTeller(clock, log);
  hearOf(api, tell);
  const tracer = provider.getTracer("metastore");
  return {
    tracer: (path) => observerOf(api, tracer, path),
    close: async () => {
      const late = createDeferred<void>();
      // A collector that is away keeps nobody from stopping.
      const timer = clock.after(CLOSE_TIMEOUT_MS, () => {
        tell("it does not answer");
        late.resolve();
      });
      await Promise.race([provider.shutdown().catch((error: Error) => tell(error.message)), late.promise]);
      timer.cancel();
    },
  };
}

function troubleTeller(clock: Clock, log: Logger): (reason: string) => void {
  let toldAtMs = Number.NEGATIVE_INFINITY;
  return (reason) => {
    if (clock.nowMs() - toldAtMs < TROUBLE_MS) return;
    toldAtMs = clock.nowMs();
    log.warn("traces are lost: the collector does not take them", { reason: messageOf(reason) });
  };
}

/** The modules tell some errors as JSON, with the stack. */
function messageOf(reason: string): string {
  return /"message":"((?:[^"\\]|\\.)*)"/.exec(reason)?.[1] ?? reason;
}

/** What the modules complain of while they run. */
function hearOf({ diag, DiagLogLevel }: Api, tell: (reason: string) => void): void {
  const silent = (): void => {};
  const logger = { error: tell, warn: tell, info: silent, debug: silent, verbose: silent };
  diag.setLogger(logger, { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true });
}

function observerOf(api: Api, tracer: Tracer, path: string): CallObserver {
  const [service = "", method = ""] = path.slice(1).split("/");
  const attributes: Attributes = { "rpc.system": "grpc", "rpc.service": service, "rpc.method": method };
  return (_request, { metadata }) => {
    const parent = parentOf(api, metadata.get("traceparent"));
    const span: Span = tracer.startSpan(path.slice(1), { kind: SERVER, attributes }, parent);
    return (code) => {
      span.setAttribute("rpc.grpc.status_code", code);
      if (faults.has(code)) span.setStatus({ code: ERROR, message: codeNameOf(code) });
      span.end();
    };
  };
}

/** By the header of W3C's Trace Context. */
function parentOf({ trace, ROOT_CONTEXT }: Api, header = ""): Context {
  const [, traceId, spanId, flags] =
    /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/.exec(header) ?? [];
  if (traceId === undefined || spanId === undefined) return ROOT_CONTEXT;
  const traceFlags = Number.parseInt(flags!, 16) & SAMPLED;
  return trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags, isRemote: true });
}

async function loadOrRefuse<T>(name: keyof typeof tracingPackages): Promise<T> {
  try {
    return (await import(name as string)) as T;
  } catch (error) {
    const all = Object.entries(tracingPackages).map(([each, version]) => `${each}@${version}`);
    throw new UsageError(
      `--enable-distributed-tracing needs the module ${name}, which cannot be loaded: ${(error as Error).message.split("\n")[0]}`,
      `Install it beside MetaStore: npm install ${all.join(" ")}`,
    );
  }
}
