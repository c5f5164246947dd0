import { hostname } from "node:os";
import type { Clock, Timer } from "../../lib/clock.ts";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TlsSource } from "../../tls/index.ts";
import { HttpServer, jsonBytesMax, keyOperationsOf, lazyListener, loadHttpApp } from "../api/http/index.ts";
import {
  AuditEntry,
  type AuditSink,
  ConnectionLimiter,
  ETCD_API_VERSION,
  type MethodTable,
  metricsConnectionsMax,
  type Operations,
  type StreamLimit,
} from "../api/index.ts";
import type { Config, ListenAddress } from "../config/index.ts";
import type { ServerMetrics } from "../metrics/index.ts";

/** What HTTP serves on a port: what etcd has beside gRPC, the plain key API, or the metrics alone. */
export type HttpSurface = "client" | "keys" | "metrics";

export interface HttpDoorsOptions {
  readonly operations: Operations;
  /** What gRPC serves, for the JSON gateway beside it. */
  readonly methods: MethodTable;
  readonly config: Config;
  /** Of --audit-log. */
  readonly auditLog: AuditSink | undefined;
  readonly metrics: ServerMetrics;
  readonly tls: TlsSource | undefined;
  /** That all connections of clients share. */
  readonly room: ConnectionLimiter;
  readonly streamLimit: StreamLimit;
  readonly clock: Clock;
  readonly log: Logger;
}

const LOAD_DELAY_MS = 500;

/** The HTTP endpoints of a member. Express is loaded late: it takes a quarter of what a start does. */
export class HttpDoors {
  readonly #options: HttpDoorsOptions;
  readonly #metricsRoom: ConnectionLimiter;
  readonly #loads: (() => Promise<void>)[] = [];
  #loading: Timer | undefined;

  constructor(options: HttpDoorsOptions) {
    this.#options = options;
    const countMax = metricsConnectionsMax(descriptorsMax());
    this.#metricsRoom = new ConnectionLimiter(countMax, options.clock, options.log, "any");
  }

  /** `at`: undefined for the port of gRPC, which hands its HTTP/1.1 connections over. */
  open(surface: HttpSurface, at: ListenAddress | undefined): HttpServer {
    const { config, tls, room, clock, log } = this.#options;
    const late = lazyListener(async () => (await loadHttpApp()).createHttpApp(this.#app(surface)));
    this.#loads.push(late.load);
    return new HttpServer({
      connectionLimiter: surface === "metrics" ? this.#metricsRoom : room,
      streamLimit: surface === "metrics" ? undefined : this.#options.streamLimit,
      listener: late.listener,
      address:
        at === undefined
          ? undefined
          : at.path === undefined
            ? { host: at.host, port: at.port }
            : { path: at.path },
      tls: at?.isTls ? tls : undefined,
      // The gateway's JSON may be larger than what is stored.
      bodyBytesMax:
        surface === "client"
          ? jsonBytesMax(this.#messageBytesMax)
          : config.requestSizeBytesMax - limits.httpWriteOverheadBytes,
      ...{ clock, log },
    });
  }

  /** After what waits for this member to be ready; a request over HTTP that comes before does it itself. */
  loadSoon(): void {
    const { clock, log } = this.#options;
    this.#loading = clock.after(LOAD_DELAY_MS, () => {
      for (const load of this.#loads) {
        load().catch((error: unknown) => log.error("HTTP cannot be served", { error }));
      }
    });
  }

  /** The endpoints are their owner's to close. */
  close(): void {
    this.#loading?.cancel();
  }

  get #messageBytesMax(): number {
    return this.#options.config.requestSizeBytesMax + limits.grpcOverheadBytes;
  }

  #app(surface: HttpSurface) {
    const { operations, methods, config, metrics, auditLog, clock, log } = this.#options;
    const isCertificateUser = (): boolean =>
      config.authentication.isCertificateUser && operations.node.authorizer.users.isEnabled;
    const isKeys = surface === "keys";
    const hosts = isKeys ? [...config.keyApiHosts, hostname()] : config.hostWhitelist;
    const keys = {
      operations: keyOperationsOf(operations, clock),
      audit: auditLog && ((method: string, peer: string) => new AuditEntry(method, peer, auditLog, clock)),
      requestBytesMax: config.requestSizeBytesMax,
    };
    return {
      ...{ node: operations.node, surface, metrics, health: metrics.health, log },
      serverVersion: ETCD_API_VERSION,
      corsOrigins: isKeys ? config.keyApiCorsOrigins : config.corsOrigins,
      hostWhitelist: hosts,
      ...(isKeys ? { keys } : {}),
      ...(surface === "client" && config.hasGateway
        ? { gateway: { methods, messageBytesMax: this.#messageBytesMax, isCertificateUser, clock, log } }
        : {}),
    };
  }
}
