/**
 * Registers the metrics of gRPC client traffic. The `grpc_server_*` metrics have the names and labels that
 * etcd exposes through go-grpc-prometheus.
 */

import type { GrpcCode } from "../../lib/errors.ts";
import type { HistogramCell, Labels, MetricsRegistry, Sample } from "../../lib/metrics/registry.ts";
import type { CallContext, MethodHandler, TransportObserver } from "../api/index.ts";
import { ClientVersionCounts } from "./client-version-counts.ts";

/** A gRPC method: its path, such as "/etcdserverpb.KV/Range", and its streaming kind. */
export interface ObservedMethod {
  readonly path: string;
  readonly kind: MethodHandler["kind"];
}

/** Status names in the spelling of go-grpc-prometheus, indexed by code. */
const codeNames = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
] as const;

const grpcTypes = { unary: "unary", serverStream: "server_stream", duplex: "bidi_stream" } as const;

/** The bounds that etcd uses, in seconds. Queries select buckets by their bounds. */
const handlingBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

const labelNames = ["grpc_type", "grpc_service", "grpc_method"];

interface MethodCounts {
  readonly labels: Labels;
  readonly handledLabels: readonly Labels[];
  readonly handled: number[];
  readonly seconds: HistogramCell | undefined;
  readonly byVersion: ClientVersionCounts;
  started: number;
  received: number;
  sent: number;
}

/**
 * Counts gRPC requests, messages and bytes. Every known method and status code is exposed with the value 0
 * from startup. Unknown methods share one counter, so that a malicious client cannot create unlimited time
 * series.
 */
export class TransportMetrics implements TransportObserver {
  readonly #methods = new Map<string, MethodCounts>();
  #receivedBytes = 0;
  #sentBytes = 0;
  #unknownStarted = 0;

  /**
   * Registers the gRPC metrics. The grpc_server_handling_seconds histogram is included only with
   * `isExtensive` (--metrics=extensive).
   */
  constructor(registry: MetricsRegistry, methods: Iterable<ObservedMethod>, isExtensive: boolean) {
    const handling = isExtensive
      ? registry.histogram({
          name: "grpc_server_handling_seconds",
          help: "Duration of gRPC requests from their first byte to their status, in seconds. Exposed only with --metrics=extensive.",
          labelNames,
          buckets: handlingBuckets,
        })
      : undefined;
    const requests = registry.counter({
      name: "etcd_server_client_requests_total",
      help: "Number of gRPC requests, by the API version that the client reports.",
      labelNames: ["type", "client_api_version"],
    });
    const ofVersion = (type: string) =>
      new ClientVersionCounts((version) => requests.cell({ type, client_api_version: version }));
    const byVersion = { unary: ofVersion("unary"), stream: ofVersion("stream") };
    for (const { path, kind } of methods) {
      const [, service = "", method = ""] = path.split("/");
      const labels = { grpc_type: grpcTypes[kind], grpc_service: service, grpc_method: method };
      this.#methods.set(path, {
        labels,
        handledLabels: codeNames.map((name) => ({ ...labels, grpc_code: name })),
        handled: codeNames.map(() => 0),
        seconds: handling?.cell(labels),
        byVersion: kind === "unary" ? byVersion.unary : byVersion.stream,
        started: 0,
        received: 0,
        sent: 0,
      });
    }
    this.#expose(registry);
  }

  /**
   * Registers the gRPC request, message and byte counters, whose values are read when Prometheus scrapes
   * them.
   */
  #expose(registry: MetricsRegistry): void {
    const perMethod = (name: string, help: string, value: (counts: MethodCounts) => number): void =>
      registry.pulledCounter({ name, help, labelNames }, () =>
        Array.from(this.#methods.values(), (counts) => ({ labels: counts.labels, value: value(counts) })),
      );
    perMethod("grpc_server_started_total", "Number of gRPC requests started.", (counts) => counts.started);
    perMethod(
      "grpc_server_msg_received_total",
      "Number of gRPC messages received from clients.",
      ({ received }) => received,
    );
    perMethod("grpc_server_msg_sent_total", "Number of gRPC messages sent to clients.", ({ sent }) => sent);
    registry.pulledCounter(
      {
        name: "grpc_server_handled_total",
        help: "Number of gRPC requests completed, by status code.",
        labelNames: [...labelNames, "grpc_code"],
      },
      () => this.#handledSamples(),
    );
    registry.pulledCounter(
      {
        name: "etcd_network_client_grpc_received_bytes_total",
        help: "Bytes of gRPC messages received from clients.",
      },
      () => this.#receivedBytes,
    );
    registry.pulledCounter(
      { name: "etcd_network_client_grpc_sent_bytes_total", help: "Bytes of gRPC messages sent to clients." },
      () => this.#sentBytes,
    );
    registry.pulledCounter(
      {
        name: "metastore_grpc_unknown_methods_total",
        help: "Number of gRPC requests for methods that do not exist.",
      },
      () => this.#unknownStarted,
    );
  }

  started(path: string, metadata: CallContext["metadata"]): void {
    const counts = this.#methods.get(path);
    if (counts === undefined) {
      this.#unknownStarted += 1;
      return;
    }
    counts.started += 1;
    counts.byVersion.cell(metadata.get("client-api-version")).value += 1;
  }

  handled(path: string, code: GrpcCode, durationMs: number): void {
    const counts = this.#methods.get(path);
    if (counts === undefined) return;
    counts.handled[code] = (counts.handled[code] ?? 0) + 1;
    counts.seconds?.observe(durationMs / 1e3);
  }

  received(path: string, bytes: number): void {
    this.#receivedBytes += bytes;
    const counts = this.#methods.get(path);
    if (counts !== undefined) counts.received += 1;
  }

  sent(path: string, bytes: number): void {
    this.#sentBytes += bytes;
    const counts = this.#methods.get(path);
    if (counts !== undefined) counts.sent += 1;
  }

  #handledSamples(): Sample[] {
    const samples: Sample[] = [];
    for (const { handledLabels, handled } of this.#methods.values()) {
      for (const [code, labels] of handledLabels.entries())
        samples.push({ labels, value: handled[code] ?? 0 });
    }
    return samples;
  }
}
