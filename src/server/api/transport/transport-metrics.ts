/**
 * Counts gRPC client traffic. The `grpc_server_*` metrics have the names and labels that
 * etcd exposes through go-grpc-prometheus.
 */

import { codeNameOf, type GrpcCode, grpcCode } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Family, Histogram, Metrics, Series } from "../../../lib/metrics/metrics.ts";
import type { CallContext, MethodHandler, TransportObserver } from "./transport.ts";

/** A gRPC method: its path, such as "/etcdserverpb.KV/Range", and its streaming kind. */
export interface ObservedMethod {
  readonly path: string;
  readonly kind: MethodHandler["kind"];
}

/** Indexed by status code. */
const codeNames = Object.values(grpcCode).map(codeNameOf);

const grpcTypes = { unary: "unary", serverStream: "server_stream", duplex: "bidi_stream" } as const;

/** The bounds that etcd uses, in seconds. Queries select buckets by their bounds. */
const handlingBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

const labelNames = ["grpc_type", "grpc_service", "grpc_method"];

/** Matches the versions that etcd clients send: "X.Y" or "X.Y.Z", with an optional build suffix. */
const versionPattern = /^\d{1,4}\.\d{1,4}(?:\.\d{1,4})?(?:[-+][\w.+-]{1,16})?$/;

interface MethodSeries {
  readonly started: Series;
  readonly received: Series;
  readonly sent: Series;
  /** Indexed by status code. */
  readonly handled: readonly Series[];
  readonly seconds: Histogram | undefined;
  readonly byVersion: ClientVersionCounts;
}

/**
 * Counts gRPC requests, messages and bytes. Every known method and status code is exposed with the value 0
 * from startup. Unknown methods share one counter, so that a malicious client cannot create unlimited time
 * series.
 */
export class TransportMetrics implements TransportObserver {
  readonly #methods = new Map<string, MethodSeries>();
  readonly #receivedBytes: Series;
  readonly #sentBytes: Series;
  readonly #unknownStarted: Series;

  constructor(metrics: Metrics, methods: Iterable<ObservedMethod>, isExtensive: boolean) {
    this.#receivedBytes = metrics.counter(
      "etcd_network_client_grpc_received_bytes_total",
      "Bytes of gRPC messages received from clients.",
    );
    this.#sentBytes = metrics.counter(
      "etcd_network_client_grpc_sent_bytes_total",
      "Bytes of gRPC messages sent to clients.",
    );
    this.#unknownStarted = metrics.counter(
      "metastore_grpc_unknown_methods_total",
      "Number of gRPC requests for methods that do not exist.",
    );
    const perMethod = (name: string, help: string) => metrics.counterFamily(name, help, labelNames);
    const started = perMethod("grpc_server_started_total", "Number of gRPC requests started.");
    const received = perMethod(
      "grpc_server_msg_received_total",
      "Number of gRPC messages received from clients.",
    );
    const sent = perMethod("grpc_server_msg_sent_total", "Number of gRPC messages sent to clients.");
    const handled = metrics.counterFamily(
      "grpc_server_handled_total",
      "Number of gRPC requests completed, by status code.",
      [...labelNames, "grpc_code"],
    );
    const seconds = isExtensive
      ? metrics.histogramFamily(
          "grpc_server_handling_seconds",
          "Duration of gRPC requests from their first byte to their status, in seconds. Exposed only with --metrics=extensive.",
          labelNames,
          handlingBuckets,
        )
      : undefined;
    const requests = metrics.counterFamily(
      "etcd_server_client_requests_total",
      "Number of gRPC requests, by the API version that the client reports.",
      ["type", "client_api_version"],
    );
    const unaryVersions = new ClientVersionCounts(requests, "unary");
    const streamVersions = new ClientVersionCounts(requests, "stream");
    for (const { path, kind } of methods) {
      const [, service = "", method = ""] = path.split("/");
      const labels = { grpc_type: grpcTypes[kind], grpc_service: service, grpc_method: method };
      this.#methods.set(path, {
        started: started(labels),
        received: received(labels),
        sent: sent(labels),
        handled: codeNames.map((name) => handled({ ...labels, grpc_code: name })),
        seconds: seconds?.(labels),
        byVersion: kind === "unary" ? unaryVersions : streamVersions,
      });
    }
  }

  started(path: string, metadata: CallContext["metadata"]): void {
    const method = this.#methods.get(path);
    if (method === undefined) {
      this.#unknownStarted.value++;
      return;
    }
    method.started.value++;
    method.byVersion.seriesOf(metadata.get("client-api-version")).value++;
  }

  handled(path: string, code: GrpcCode, durationMs: number): void {
    const method = this.#methods.get(path);
    const handled = method?.handled[code];
    if (handled !== undefined) handled.value++;
    method?.seconds?.observe(durationMs / 1e3);
  }

  received(path: string, bytes: number): void {
    this.#receivedBytes.value += bytes;
    const method = this.#methods.get(path);
    if (method !== undefined) method.received.value++;
  }

  sent(path: string, bytes: number): void {
    this.#sentBytes.value += bytes;
    const method = this.#methods.get(path);
    if (method !== undefined) method.sent.value++;
  }
}

/**
 * Counts requests by the API version that the client reports in its gRPC metadata. As in etcd, a missing
 * version counts as "unknown". To bound the number of time series, a version counts as "other" if it is
 * malformed or if too many distinct versions have been seen.
 */
class ClientVersionCounts {
  readonly #create: (version: string) => Series;
  readonly #versions = new Map<string, Series>();
  readonly #unknown: Series;
  #other: Series | undefined;

  constructor(requests: Family<Series>, type: "unary" | "stream") {
    this.#create = (version) => requests({ type, client_api_version: version });
    this.#unknown = this.#create("unknown");
  }

  seriesOf(version: string | undefined): Series {
    if (version === undefined) return this.#unknown;
    return this.#versions.get(version) ?? this.#add(version);
  }

  #add(version: string): Series {
    if (this.#versions.size >= limits.clientVersionsMax || !versionPattern.test(version)) {
      this.#other ??= this.#create("other");
      return this.#other;
    }
    const series = this.#create(version);
    this.#versions.set(version, series);
    return series;
  }
}
