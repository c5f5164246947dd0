/**
 * Builds a member's HTTP/1.1 endpoints for clients, such as health checks, metrics, the JSON gateway and the
 * REST API.
 */

import type { Clock } from "../../lib/clock.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TlsSource } from "../../tls/index.ts";
import {
  type HttpAppOptions,
  HttpServer,
  jsonBytesMax,
  lazyListener,
  loadHttpApp,
} from "../api/http/index.ts";
import {
  AuditEntry,
  type AuditSink,
  type ClientMemory,
  ConnectionLimiter,
  type MethodTable,
  type MethodTableOptions,
  metricsConnectionsMax,
  type Operations,
  type TransportObserver,
} from "../api/index.ts";
import type { Config, ListenAddress } from "../config/index.ts";
import type { ServerMetrics } from "../metrics/index.ts";
import { descriptorsMax } from "../util/fd-limit.ts";

/**
 * What a port serves over HTTP: the REST API with etcd's HTTP endpoints or with short paths for keys, or only metrics and
 * health checks.
 */
export type HttpSurface = "client" | "keys" | "metrics";

export interface HttpHandlersOptions {
  readonly operations: Operations;
  /** The gRPC method handlers, which the JSON gateway also calls. */
  readonly methods: MethodTable;
  readonly config: Config;
  /** The audit log that records client requests. Undefined unless --audit-log is set. */
  readonly auditLog: AuditSink | undefined;
  readonly tracer: MethodTableOptions["tracer"];
  readonly metrics: ServerMetrics;
  /** Counts the calls of the gRPC server and the JSON gateway, and logs slow ones. */
  readonly observer: TransportObserver;
  readonly tls: TlsSource | undefined;
  /** The connection limit that all client listeners share. */
  readonly connectionLimiter: ConnectionLimiter;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Creates the HTTP endpoints of a member. Express is loaded by the first request, which saves time and memory until then. */
export class HttpHandlers {
  readonly #options: HttpHandlersOptions;
  readonly #metricsLimiter: ConnectionLimiter;

  constructor(options: HttpHandlersOptions) {
    this.#options = options;
    const countMax = metricsConnectionsMax(descriptorsMax());
    this.#metricsLimiter = new ConnectionLimiter(countMax, options.clock, options.log, "any");
  }

  /**
   * Creates an HTTP server for the given listen address. Without an address, the server has no port of its
   * own and handles the HTTP/1.1 connections that arrive on the gRPC port.
   */
  open(surface: HttpSurface, at: ListenAddress | undefined): HttpServer {
    const { config, tls, connectionLimiter, clock, log } = this.#options;
    const listener = lazyListener(async () => {
      try {
        return (await loadHttpApp()).createHttpApp(this.#app(surface));
      } catch (error) {
        log.error("failed to load the HTTP handlers; HTTP requests cannot be served", { error });
        throw error;
      }
    });
    return new HttpServer({
      connectionLimiter: surface === "metrics" ? this.#metricsLimiter : connectionLimiter,
      memory: this.#options.memory,
      listener,
      hasWebSockets: surface === "client" && config.hasGateway,
      address:
        at === undefined
          ? undefined
          : at.path === undefined
            ? { host: at.host, port: at.port, reusePort: config.isPortReused }
            : { path: at.path },
      tls: at?.isTls ? tls : undefined,
      // A gateway request in JSON can be larger than the same request in protobuf.
      bodyBytesMax:
        surface === "client"
          ? jsonBytesMax(config.messageBytesMax)
          : surface === "keys"
            ? config.requestSizeBytesMax - limits.httpWriteOverheadBytes
            : 0,
      clock,
      log,
    });
  }

  #app(surface: HttpSurface): HttpAppOptions {
    const { auditLog, clock } = this.#options;
    return {
      ...this.#options,
      surface,
      audit: auditLog && ((method, peer) => new AuditEntry(method, peer, auditLog, clock)),
    };
  }
}
