/** The client-facing listener of the gRPC proxy. */

import { createServer as createHttpServer, type Server as HttpServer, type RequestListener } from "node:http";
import {
  constants,
  createServer as createHttp2Server,
  type Http2Server,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, type SecureVersion } from "node:tls";
import { type Clock, SystemClock } from "../../lib/clock.ts";
import { guardClock } from "../../lib/exceptions/connection-boundary.ts";
import { guardServer } from "../../lib/exceptions/guard-server.ts";
import { limits } from "../../lib/limits.ts";
import { type Logger, silentLogger } from "../../lib/logger.ts";
import {
  closeRejectedConnections,
  listeningOptions,
  secureServer,
  type TlsMaterial,
  type TlsRules,
} from "../../tls/index.ts";
import { listenOn } from "../input/listen-address.ts";
import { SESSION_MEGABYTES_MAX } from "./proxy-upstream.ts";

export interface ProxyTls {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** If set, clients must present a certificate signed by one of these CAs. */
  readonly ca: Buffer | undefined;
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
}

export interface ProxyListenerOptions {
  /** TLS settings, or undefined for plaintext. */
  readonly tls: ProxyTls | undefined;
  /** Called for each HTTP/2 stream. `fields` is the raw header list, with names and values alternating. */
  readonly onCall: (
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    fields: readonly string[],
  ) => void;
  /** Receives the exceptions that close a connection. */
  readonly log: Logger;
  readonly onRequest: RequestListener;
  /** Maximum number of client connections. Further connections are closed immediately. */
  readonly connectionsMax: number;
  /** Maximum number of open HTTP/2 streams on one connection. Clients queue further calls. */
  readonly concurrentStreamsMax: number;
  /** Maximum number of open HTTP/2 streams on all connections together. A stream with large headers counts as several. */
  readonly streamsMax: number;
  /**
   * Called the first time that a client connection is rejected because the connection limit has been reached.
   */
  readonly onLimitReached: () => void;
}

type StreamEvent = [
  call: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  flags: number,
  fields: readonly string[],
];

const STREAM_WINDOW_BYTES = 1_048_576;
/** A stream counts as one more for each this many bytes of its headers. */
const HEADER_BYTES_PER_STREAM = 4_096;
/** Overhead counted for each header name and each header value, in bytes. */
const STRING_OVERHEAD_BYTES = 32;
/**
 * Limits on how many HTTP/2 streams a client may reset, in a burst and per second, before its connection is
 * closed. Node versions that lack these options allow a burst of only 1,000 resets.
 */
const resets = { streamResetBurst: 100_000, streamResetRate: 10_000 };

/** Number of file descriptors reserved for the process itself. */
const RESERVED_DESCRIPTORS = 64;

/** Returns the connection limit of a proxy. Each client takes two file descriptors, one of them for its connection to a member. */
export function proxyConnectionsMax(descriptors: number): number {
  return Math.max(
    1,
    Math.min(limits.proxyConnectionsMax, Math.floor((descriptors - RESERVED_DESCRIPTORS) / 2)),
  );
}

/** Serves HTTP/2 and HTTP/1.1 on one port, choosing by ALPN with TLS and by the first bytes without it. */
export class ProxyListener {
  readonly #http: HttpServer;
  readonly #http2: Http2Server;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #clock: Clock;
  readonly #streamsMax: number;
  readonly #streamsBySession = new Map<Http2Session, number>();
  #streams = 0;
  #source: { readonly rules: TlsRules; material: TlsMaterial } | undefined;

  constructor(options: ProxyListenerOptions) {
    const { tls, onCall, onRequest, connectionsMax, onLimitReached } = options;
    this.#clock = guardClock(new SystemClock(), options.log);
    this.#streamsMax = options.streamsMax;
    this.#http = createHttpServer(onRequest);
    // Node enforces its header and request timeouts only on a server that has emitted "listening".
    this.#http.emit("listening");
    const settings = {
      initialWindowSize: STREAM_WINDOW_BYTES,
      maxConcurrentStreams: options.concurrentStreamsMax,
    };
    this.#http2 = createHttp2Server({ settings, maxSessionMemory: SESSION_MEGABYTES_MAX, ...resets });
    const onStream = (...[call, headers, , fields]: StreamEvent): void => {
      call.on("error", () => {}); // A 'close' event follows.
      if (this.#admit(call, fields)) onCall(call, headers, fields);
      else call.close(constants.NGHTTP2_REFUSED_STREAM);
    };
    this.#http2.on("stream", onStream);
    this.#server =
      tls === undefined
        ? createServer({ noDelay: true }, (socket) => this.#serveByFirstBytes(socket))
        : this.#createTlsServer(tls);
    for (const server of [this.#server, this.#http, this.#http2]) guardServer(server, options.log);
    this.#server.maxConnections = connectionsMax;
    this.#server.once("drop", onLimitReached);
    this.#server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.on("error", () => {}); // A 'close' event follows.
      socket.once("close", () => this.#sockets.delete(socket));
    });
  }

  /**
   * Counts a new stream until it closes. At the limit, closes the connection that has the most streams. If that
   * is the stream's own connection, it stays open and the result is false.
   */
  #admit(call: ServerHttp2Stream, fields: readonly string[]): boolean {
    const { session } = call;
    if (session === undefined) return false;
    const headerBytes = fields.reduce((sum, text) => sum + text.length + STRING_OVERHEAD_BYTES, 0);
    const weight = 1 + Math.floor(headerBytes / HEADER_BYTES_PER_STREAM);
    const streamsOf = (each: Http2Session): number => this.#streamsBySession.get(each) ?? 0;
    if (this.#streams + weight > this.#streamsMax) {
      let busiest = session;
      for (const each of this.#streamsBySession.keys())
        if (streamsOf(each) > streamsOf(busiest)) busiest = each;
      if (busiest === session) return false;
      this.#count(busiest, -streamsOf(busiest));
      busiest.destroy();
    }
    this.#count(session, weight);
    call.once("close", () => this.#streamsBySession.has(session) && this.#count(session, -weight));
    return true;
  }

  #count(session: Http2Session, change: number): void {
    const streams = (this.#streamsBySession.get(session) ?? 0) + change;
    this.#streams += change;
    if (streams === 0) this.#streamsBySession.delete(session);
    else this.#streamsBySession.set(session, streams);
  }

  #createTlsServer(tls: ProxyTls): Server {
    const rules = {
      isClientCertRequired: tls.ca !== undefined,
      versionMin: tls.minVersion,
      versionMax: tls.maxVersion,
    };
    const source = { rules, material: tls };
    this.#source = source;
    const handshakeMsMax = limits.protocolSniffMsMax;
    const server = createTlsServer(
      { ...listeningOptions(source, handshakeMsMax), ALPNProtocols: ["h2", "http/1.1"] },
      (socket) => (socket.alpnProtocol === "h2" ? this.#http2 : this.#http).emit("connection", socket),
    );
    return secureServer(server, {
      source,
      endpoint: "client",
      handshakeMsMax,
      clock: this.#clock,
      log: silentLogger,
    });
  }

  #serveByFirstBytes(socket: Socket): void {
    // A client that sends nothing must not occupy one of the limited connections forever.
    const timer = this.#clock.after(limits.protocolSniffMsMax, () => socket.destroy());
    socket.once("close", () => timer.cancel());
    socket.once("data", (first) => {
      timer.cancel();
      socket.pause();
      socket.unshift(first);
      const isHttp2 = first.toString("latin1", 0, 3) === "PRI";
      (isHttp2 ? this.#http2 : this.#http).emit("connection", socket);
      if (!isHttp2) socket.resume();
    });
  }

  /** Starts listening and returns the bound port. Rejects with the system error, such as EADDRINUSE. */
  listen(host: string, port: number): Promise<number> {
    return listenOn(this.#server, host, port);
  }

  /**
   * Uses `tls` for new client connections, and closes the open connections whose certificates the new CA
   * rejects. Does nothing on a plain-text listener.
   */
  async setTls(tls: ProxyTls): Promise<void> {
    if (this.#source === undefined) return;
    const previous = this.#source.material;
    this.#source.material = tls;
    await closeRejectedConnections(this.#source, previous, this.#clock);
  }

  close(): void {
    this.#server.close();
    this.#http.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
