/**
 * Wraps Node's HTTP/1.1 server with the limits, timeouts and graceful shutdown that a member's client-facing
 * ports need.
 */

import {
  createServer,
  type RequestListener,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, Server as NetServer, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { bind } from "../../../lib/bind.ts";
import type { Clock } from "../../../lib/clock.ts";
import { guardServer } from "../../../lib/exceptions/guard-server.ts";
import { limits } from "../../../lib/limits.ts";
import type { Logger } from "../../../lib/logger.ts";
import { allowHalfOpen, exposeWriteProgress, hasResponse } from "../../../lib/node-internals.ts";
import { abortHandshakes, listeningOptions, secureServer, type TlsSource } from "../../../tls/index.ts";
import { freeSocketPath } from "../../util/socket-path.ts";
import { FairScheduler } from "../grpc/index.ts";
import { costBytes } from "../memory/client-account.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { ConnectionLimiter } from "../transport/connection-limiter.ts";
import type { WaitForPendingWrites } from "../transport/transport.ts";
import { declaredLength } from "./io/body.ts";
import { hasSentBytes, InFlightResponses } from "./io/in-flight-responses.ts";
import { scheduleInput, sliceBufferedInput } from "./io/input-slicing.ts";
import { lingerBeforeClose } from "./io/lingering-close.ts";
import { handshakeResponse, shouldUpgrade } from "./io/upgrade.ts";
import { RequestLimit } from "./request-limit.ts";

/** A listen address: a host and port, or the path of a Unix socket. */
export type HttpAddress =
  { readonly host: string; readonly port: number; readonly reusePort?: boolean } | { readonly path: string };

export interface HttpServerOptions {
  readonly listener: RequestListener;
  /** The address to listen on. If undefined, the server only serves sockets that are passed to `serve`. */
  readonly address: HttpAddress | undefined;
  readonly tls: TlsSource | undefined;
  /**
   * Largest declared request body, in bytes, for which the server answers `Expect: 100-continue` with "100
   * Continue". A larger request is thus rejected before its body is uploaded. It also limits how much of a
   * rejected request is discarded before its connection closes.
   */
  readonly bodyBytesMax: number;
  /** Whether the port serves the JSON gateway's WebSockets. Otherwise it ignores the Upgrade header. */
  readonly hasWebSockets?: boolean;
  /** Limits the number of open connections. If undefined, there is no limit. */
  readonly connectionLimiter?: ConnectionLimiter | undefined;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
  /** Factor by which tests shorten all timeouts. Default: 1. */
  readonly timeoutScale?: number;
}

/**
 * Maps the code of an error from Node's HTTP server to the HTTP status that the client receives. Other codes
 * get 400.
 */
const statusByClientError = new Map([
  ["HPE_HEADER_OVERFLOW", "431 Request Header Fields Too Large"],
  ["HPE_CHUNK_EXTENSIONS_OVERFLOW", "413 Payload Too Large"],
  ["ERR_HTTP_REQUEST_TIMEOUT", "408 Request Timeout"],
]);

/**
 * An HTTP/1.1 server that is safe to expose to untrusted clients. It limits the header size and the time to
 * receive a request, closes idle connections, and rejects malformed requests without throwing.
 */
export class HttpServer {
  readonly #server: Server;
  readonly #address: HttpAddress | undefined;
  readonly #responses: InFlightResponses;
  readonly #log: Logger;

  constructor(serverOptions: HttpServerOptions) {
    const { listener, address, tls, bodyBytesMax, connectionLimiter, memory, clock, log } = serverOptions;
    const scaled = (timeoutMs: number): number => Math.ceil(timeoutMs * (serverOptions.timeoutScale ?? 1));
    const options = {
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: scaled(limits.httpHeadersTimeoutMs),
      requestTimeout: scaled(limits.httpRequestTimeoutMs),
      connectionsCheckingInterval: scaled(1_000),
      keepAliveTimeout: scaled(limits.httpKeepAliveTimeoutMs),
      requireHostHeader: true,
      shouldUpgradeCallback: serverOptions.hasWebSockets ? shouldUpgrade : undefined,
    };
    this.#responses = new InFlightResponses(memory);
    const requestLimit = new RequestLimit(memory);
    const inOrder = requestLimit.wrap(inRequestOrder(listener));
    const ordered: RequestListener = (req, res) => {
      // A request that follows the connection's last response must not run (RFC 9112 section 9.6).
      if (req.socket.writableEnded) return void req.socket.destroy();
      this.#responses.add(req, res);
      inOrder(req, res);
    };
    this.#address = address;
    this.#log = log;
    this.#server =
      tls === undefined
        ? createServer(options, ordered)
        : createSecureServer(options, tls, ordered, clock, log);
    guardServer(this.#server, log);
    // Some clients (`nc -N`, some proxies) half-close the connection after the request and still expect the
    // response.
    allowHalfOpen(this.#server);
    const connections = { openedTotal: 0 };
    if (address !== undefined) this.#server.on("connection", () => connections.openedTotal++);
    const scheduler = new FairScheduler(clock, connections, () => {});
    this.#server.on(tls === undefined ? "connection" : "secureConnection", (socket: Duplex) => {
      exposeWriteProgress(socket);
      this.#responses.addConnection(socket);
      requestLimit.addConnection(socket);
      // An in-memory stream carries a request of an HTTP/2 connection, whose input is already scheduled.
      if (!(socket instanceof Socket)) return;
      scheduleInput(socket, scheduler, memory.accountOf(socket));
      lingerBeforeClose(socket, () => this.#responses.currentRequest(socket), bodyBytesMax, clock);
    });
    if (tls !== undefined)
      this.#server.on("connection", (socket: Duplex) => memory.accountOf(socket).addFixed(costBytes.tls));
    this.#server.timeout = scaled(limits.httpSocketIdleTimeoutMs);
    this.#server.on("checkContinue", (req, res) => {
      if (declaredLength(req) <= bodyBytesMax) res.writeContinue();
      ordered(req, res);
    });
    if (serverOptions.hasWebSockets)
      this.#server.on("upgrade", (req, socket, head) => {
        // A handshake cannot be pipelined, because the earlier response still needs the connection.
        if (hasResponse(socket)) socket.destroy();
        else ordered(req, handshakeResponse(req, head));
      });
    this.#server.on("clientError", (error: NodeJS.ErrnoException, socket) =>
      this.#onClientError(error, socket),
    );
    // Node only enforces the headers and request timeouts once a server emits "listening". A server without
    // an address never listens, so the event is emitted by hand. http-server.slow.test.ts verifies that this
    // works.
    if (address === undefined) this.#server.emit("listening");
    else connectionLimiter?.attach(this.#server);
    connectionLimiter?.onFull(() => this.#responses.closeIdle());
  }

  /**
   * Starts listening and resolves with the port, or with 0 if the server has a Unix socket or no address.
   * Rejects with Node's error, such as EADDRINUSE.
   */
  async listen(): Promise<number> {
    const address = this.#address;
    if (address === undefined) return 0;
    if ("path" in address) await freeSocketPath(address.path);
    await bind(this.#server, address, (error) => this.#log.error("an HTTP listener failed", { error }));
    const bound = this.#server.address();
    return isAddressInfo(bound) ? bound.port : 0;
  }

  /** Serves a connection that another listener accepted. This is how HTTP/1.1 is served on the gRPC port. */
  serve(socket: Duplex): void {
    sliceBufferedInput(socket);
    this.#server.emit("connection", socket);
  }

  /**
   * Shuts down gracefully. Running requests get `graceMs` to finish, plus the time until pending writes have
   * a result. Complete responses then get a limited time to reach their clients. If `graceMs` is 0, all
   * connections are closed at once.
   */
  async close(graceMs: number, writesSettled?: WaitForPendingWrites): Promise<void> {
    // Only stop accepting connections. `http.Server.close()` would cut off responses that are still being
    // sent.
    NetServer.prototype.close.call(this.#server);
    abortHandshakes(this.#server);
    await this.#responses.close(graceMs, writesSettled);
    this.#server.close();
  }

  #onClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
    // A streaming call, such as a watch over the JSON gateway, keeps its request open while it receives
    // responses. The request timeout does not apply to it.
    if (error.code === "ERR_HTTP_REQUEST_TIMEOUT" && this.#responses.isResponding(socket)) return;
    // A second status line in the middle of a response would be read as part of the body.
    if (error.code === "ECONNRESET" || !socket.writable || hasSentBytes(socket)) {
      socket.destroy();
      return;
    }
    const status = statusByClientError.get(error.code ?? "") ?? "400 Bad Request";
    this.#log.debug("rejected an HTTP request that was malformed, too large or too slow to arrive", {
      error,
    });
    socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
    // Do not wait for a client that keeps its side of the connection open.
    socket.once("finish", () => socket.destroy());
  }
}

function createSecureServer(
  options: ServerOptions,
  source: TlsSource,
  listener: RequestListener,
  clock: Clock,
  log: Logger,
): Server {
  const handshakeMsMax = limits.httpHeadersTimeoutMs;
  const server = createTlsServer({ ...options, ...listeningOptions(source, handshakeMsMax) }, listener);
  return secureServer(server, { source, endpoint: "client", handshakeMsMax, clock, log });
}

function isAddressInfo(address: string | AddressInfo | null): address is AddressInfo {
  return typeof address === "object" && address !== null;
}

interface Connection {
  last: ServerResponse;
  /** Number of requests received on this HTTP connection whose responses have not finished yet. */
  open: number;
}

/**
 * Wraps a listener so that the requests of one connection run one at a time.
 *
 * Node dispatches pipelined requests concurrently and only orders the responses, so a read could miss the
 * write sent before it (RFC 9112, section 9.3.2). A connection with more than
 * `limits.httpPipelinedRequestsMax` unfinished requests is closed.
 */
function inRequestOrder(listener: RequestListener): RequestListener {
  const connections = new WeakMap<Socket, Connection>();
  return (req, res) => {
    const { socket } = req;
    const connection = connections.get(socket) ?? { last: res, open: 0 };
    const before = connection.last;
    connection.last = res;
    connection.open += 1;
    connections.set(socket, connection);
    if (connection.open > limits.httpPipelinedRequestsMax) {
      socket.destroy();
      return;
    }
    res.once("close", () => {
      connection.open -= 1;
    });
    // The first request on a connection starts immediately. A pipelined request starts when the previous
    // response has closed.
    if (connection.open === 1) {
      listener(req, res);
      return;
    }
    before.once("close", () => {
      // Skip a queued request if the client has disconnected, or if the previous response was the last.
      if (socket.writable) listener(req, res);
    });
  };
}
