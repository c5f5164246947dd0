import { createServer, type RequestListener, type Server, type ServerOptions } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, Server as NetServer } from "node:net";
import type { Duplex } from "node:stream";
import type { Clock } from "../../../lib/clock.ts";
import { freeSocketPath } from "../../../lib/fs/socket-path.ts";
import { limits } from "../../../lib/limits.ts";
import type { Log } from "../../../lib/logger.ts";
import { abortHandshakes, listeningOptions, secure, type TlsSource } from "../../../tls/index.ts";
import type { StreamLimit } from "../stream-limit.ts";
import type { ConnectionRoom } from "../transport/connection-limiter.ts";
import type { WritesAnswered } from "../transport/transport.ts";
import { declaredLength } from "./io/body.ts";
import { hasAnswered, OpenAnswers } from "./io/in-flight-responses.ts";
import { inRequestOrder } from "./io/pipelining.ts";
import { showWriteProgress } from "./io/write-progress.ts";
import { withinStreamLimit } from "./request-limit.ts";

/** Where an endpoint listens: a host and port, or the path of a unix socket. */
export type HttpAddress = { readonly host: string; readonly port: number } | { readonly path: string };

export interface HttpEndpointOptions {
  readonly listener: RequestListener;
  /** Undefined: the endpoint only serves the sockets that `serve` hands it. */
  readonly address: HttpAddress | undefined;
  readonly tls: TlsSource | undefined;
  /** Bodies declared larger than this are answered before the client is told to go on (Expect: 100-continue). */
  readonly bodyBytesMax: number;
  /** Undefined: there may be any number of connections. */
  readonly room?: ConnectionRoom | undefined;
  /** If undefined, any number of requests may be open. */
  readonly streamLimit?: StreamLimit | undefined;
  readonly clock: Clock;
  readonly log: Log;
  /** For tests; the limits of the product otherwise. In milliseconds. */
  readonly timeouts?: {
    readonly headersMs: number;
    readonly requestMs: number;
    readonly checkMs: number;
    readonly idleMs: number;
  };
}

/** What is answered to requests that Node's parser refuses, by the code of its error. */
const refusals = new Map([
  ["HPE_HEADER_OVERFLOW", "431 Request Header Fields Too Large"],
  ["HPE_CHUNK_EXTENSIONS_OVERFLOW", "413 Payload Too Large"],
  ["ERR_HTTP_REQUEST_TIMEOUT", "408 Request Timeout"],
]);

/**
 * One HTTP/1.1 server with the limits of a public socket: size of the headers, time for headers and for the whole
 * request, idle connections closed, answers to malformed requests, no exception that ends the process.
 */
export class HttpEndpoint {
  readonly #server: Server;
  readonly #address: HttpAddress | undefined;
  readonly #answers: OpenAnswers;
  readonly #log: Log;

  constructor(given: HttpEndpointOptions) {
    const { listener, address, tls, bodyBytesMax, room, streamLimit, clock, log, timeouts } = given;
    const options = {
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: timeouts?.headersMs ?? limits.httpHeadersTimeoutMs,
      requestTimeout: timeouts?.requestMs ?? limits.httpRequestTimeoutMs,
      connectionsCheckingInterval: timeouts?.checkMs ?? 1_000,
      keepAliveTimeout: limits.httpKeepAliveTimeoutMs,
      requireHostHeader: true,
    };
    this.#answers = new OpenAnswers(clock);
    const unlimited = inRequestOrder(listener);
    const inOrder = streamLimit === undefined ? unlimited : withinStreamLimit(unlimited, streamLimit);
    const ordered: RequestListener = (req, res) => {
      this.#answers.add(req, res);
      inOrder(req, res);
    };
    this.#address = address;
    this.#log = log;
    this.#server =
      tls === undefined
        ? createServer(options, ordered)
        : createSecureServer(options, tls, ordered, clock, log);
    // A client that has sent all shuts down its side (nc -N, some proxies), and waits for its answer.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    this.#server.on(tls === undefined ? "connection" : "secureConnection", (socket: Duplex) => {
      showWriteProgress(socket);
      this.#answers.addConnection(socket);
    });
    this.#server.timeout = timeouts?.idleMs ?? limits.httpSocketIdleTimeoutMs;
    this.#server.on("checkContinue", (req, res) => {
      if (declaredLength(req) <= bodyBytesMax) res.writeContinue();
      ordered(req, res);
    });
    this.#server.on("clientError", (error: NodeJS.ErrnoException, socket) => this.#refuse(error, socket));
    // Node starts to enforce the two request time-outs when a server listens. One that is only handed sockets never
    // does, so it is told. endpoint.test.ts holds this to what Node really does.
    if (address === undefined) this.#server.emit("listening");
    else room?.guard(this.#server);
    room?.onFull(() => this.#answers.closeIdle());
  }

  /** Binds; resolves with the port in use (0 for a unix socket). Rejects with Node's error, EADDRINUSE and so on. */
  async listen(): Promise<number> {
    const address = this.#address;
    if (address === undefined) return 0;
    if ("path" in address) await freeSocketPath(address.path);
    return await new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(address, () => {
        this.#server.off("error", reject);
        this.#server.on("error", (error) => this.#log.error("an HTTP listener failed", { error }));
        const bound = this.#server.address();
        resolve(isAddressInfo(bound) ? bound.port : 0);
      });
    });
  }

  /** Serves a connection that somebody else accepted: HTTP/1.1 on the gRPC port. */
  serve(socket: Duplex): void {
    this.#server.emit("connection", socket);
  }

  /** Lets running requests end within `graceMs`, and their answers reach their clients, then closes the connections. */
  async close(graceMs: number, writesAnswered?: WritesAnswered): Promise<void> {
    // Takes no more of them; the close() of http.Server would cut off answers that are on their way.
    NetServer.prototype.close.call(this.#server);
    abortHandshakes(this.#server);
    await this.#answers.close(graceMs, writesAnswered);
    this.#server.close();
  }

  #refuse(error: NodeJS.ErrnoException, socket: Duplex): void {
    // Who is answered while the request goes on, as in a watch over the JSON gateway, may take any time for the rest of it.
    if (error.code === "ERR_HTTP_REQUEST_TIMEOUT" && this.#answers.hasBegunAt(socket)) return;
    // A second status line in the middle of an answer would be taken for its body.
    if (error.code === "ECONNRESET" || !socket.writable || hasAnswered(socket)) {
      socket.destroy();
      return;
    }
    const status = refusals.get(error.code ?? "") ?? "400 Bad Request";
    this.#log.debug("refused a malformed HTTP request", { error });
    socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
    // Do not wait for a peer that keeps its side open.
    socket.once("finish", () => socket.destroy());
  }
}

function createSecureServer(
  options: ServerOptions,
  source: TlsSource,
  listener: RequestListener,
  clock: Clock,
  log: Log,
): Server {
  const handshakeMsMax = limits.httpHeadersTimeoutMs;
  const server = createTlsServer({ ...options, ...listeningOptions(source, handshakeMsMax) }, listener);
  return secure(server, { source, endpoint: "client", handshakeMsMax, clock, log });
}

function isAddressInfo(address: string | AddressInfo | null): address is AddressInfo {
  return typeof address === "object" && address !== null;
}
