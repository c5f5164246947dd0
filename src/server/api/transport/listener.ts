/**
 * Accepts client connections and detects their protocol from the first bytes, so that one port can serve
 * HTTP/2 and HTTP/1.1, with or without TLS.
 */

import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, TLSSocket } from "node:tls";
import { assert } from "../../../lib/assert.ts";
import { bind } from "../../../lib/bind.ts";
import { afterIdleTimeout } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { guardConnection } from "../../../lib/exceptions/connection-boundary.ts";
import { guardServer } from "../../../lib/exceptions/guard-server.ts";
import { limits } from "../../../lib/limits.ts";
import { abortHandshakes, listeningOptions, secureServer, type TlsSource } from "../../../tls/index.ts";
import { freeSocketPath } from "../../util/socket-path.ts";
import { costBytes } from "../memory/client-account.ts";
import type { ListenAddress, TransportOptions } from "./transport.ts";

const HTTP2_PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");
/**
 * The first three bytes identify the HTTP/2 connection preface, because the method "PRI" is reserved for
 * HTTP/2.
 */
const PREFACE_METHOD_BYTES = 3;
/** The first byte of a TLS handshake. No HTTP request starts with it. */
const TLS_HANDSHAKE = 0x16;
/** Matches the end of an HTTP/1.x request line. Node's parser validates the rest and responds to errors. */
const HTTP1_REQUEST_LINE = /HTTP\/1\.[01]\r?$/;

interface ListenerSinks {
  /** Called when a connection has been accepted. */
  readonly onOpened: () => void;
  /** Called when a connection has closed. */
  readonly onClosed: () => void;
  onHttp2(socket: Socket): void;
  onHttp1(socket: Socket): void;
}

/**
 * One listening address. A connection must send the complete HTTP/2 preface or the start of an HTTP/1.1
 * request within `limits.protocolSniffMsMax`, or it is closed. The bytes that were read are pushed back
 * before the socket is passed to its server.
 */
class Listener {
  readonly #address: ListenAddress;
  readonly #options: Pick<TransportOptions, "clock" | "log" | "connectionLimiter" | "memory">;
  readonly #sinks: ListenerSinks;
  readonly #server: Server;
  /**
   * The TLS server of a port that serves both TLS and plaintext. It does not listen; it receives the
   * connections that start with a TLS handshake.
   */
  readonly #secure: Server | undefined;
  /** All open sockets of this listener, keyed by a serial number. */
  readonly #sockets = new IntMap<Socket>();
  /** The sockets that have not yet been identified as HTTP/2 or HTTP/1.1. */
  readonly #undecided = new IntMap<Socket>();
  #lastNumber = 0;

  constructor(
    address: ListenAddress,
    options: Pick<TransportOptions, "clock" | "log" | "connectionLimiter" | "memory">,
    sinks: ListenerSinks,
  ) {
    this.#address = address;
    this.#options = options;
    this.#sinks = sinks;
    const secure = address.tls === undefined ? undefined : this.#createTls(address.tls);
    this.#secure = address.acceptsPlaintext === true ? secure : undefined;
    this.#server = secure === undefined || this.#secure !== undefined ? this.#createTcp() : secure;
    this.#server.on("connection", (socket: Socket) => this.#track(socket));
    options.connectionLimiter?.attach(this.#server);
  }

  /**
   * Binds the address and returns the port, or 0 for a Unix socket. Rejects with the system error, such as
   * EADDRINUSE, EACCES or ENOTFOUND.
   */
  async listen(): Promise<number> {
    const { host, port, path, reusePort, startupListener } = this.#address;
    const onError = (error: Error): void =>
      this.#options.log.warn("failed to accept a connection", { error });
    if (path !== undefined) {
      await freeSocketPath(path);
      await bind(this.#server, { path }, onError);
      return 0;
    }
    if (startupListener !== undefined) await startupListener.transferTo(this.#server, onError);
    else await bind(this.#server, { host, port, reusePort }, onError);
    return (this.#server.address() as AddressInfo).port;
  }

  /** Stops accepting connections, and closes those whose protocol is still unknown. */
  stopAccepting(): void {
    if (this.#server.listening) this.#server.close();
    abortHandshakes(this.#secure ?? this.#server);
    for (const socket of this.#undecided.values()) socket.destroy();
  }

  get openConnections(): number {
    return this.#sockets.size;
  }

  closeConnections(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #createTcp(): Server {
    const server = createTcpServer({ noDelay: true, allowHalfOpen: true }, (socket) =>
      this.#detectProtocol(socket),
    );
    return guardServer(server, this.#options.log);
  }

  #createTls(source: TlsSource): Server {
    const { clock, log } = this.#options;
    const handshakeMsMax = limits.protocolSniffMsMax;
    const server = createTlsServer({
      ...listeningOptions(source, handshakeMsMax),
      ALPNProtocols: ["h2", "http/1.1"],
      noDelay: true,
      allowHalfOpen: true,
    });
    server.on("secureConnection", (socket) => {
      socket.on("error", (error) => this.#debugSocketError(error));
      dropListenersOnClose(socket);
      this.#detectProtocol(socket);
    });
    secureServer(server, { source, endpoint: "client", handshakeMsMax, clock, log });
    server.on("connection", (socket: Socket) => dropListenersOnClose(socket));
    return guardServer(server, log);
  }

  #track(socket: Socket): void {
    const number = ++this.#lastNumber;
    this.#sockets.set(number, socket);
    this.#sinks.onOpened();
    socket.once("close", () => {
      this.#sockets.delete(number);
      this.#sinks.onClosed();
    });
    socket.on("error", (error) => this.#debugSocketError(error));
    this.#options.memory.accountOf(socket).addFixed(this.#address.tls === undefined ? 0 : costBytes.tls);
  }

  #debugSocketError(error: Error): void {
    this.#options.log.debug("connection error", { error });
  }

  #detectProtocol(socket: Socket): void {
    let seen: Buffer = Buffer.alloc(0);
    const timer = afterIdleTimeout(this.#options.clock, limits.protocolSniffMsMax, () => socket.destroy());
    const number = ++this.#lastNumber;
    this.#undecided.set(number, socket);
    const decided = (): void => {
      timer.cancel();
      this.#undecided.delete(number);
      socket.off("readable", onReadable);
      socket.off("close", decided);
      socket.off("end", destroy);
    };
    const destroy = (): void => void socket.destroy();
    const onReadable = (): void => {
      const chunk: Buffer | null = socket.read();
      if (chunk === null) return;
      seen = seen.length === 0 ? chunk : Buffer.concat([seen, chunk]);
      if (seen[0] === TLS_HANDSHAKE && this.#secure !== undefined && !(socket instanceof TLSSocket)) {
        decided();
        socket.unshift(seen);
        this.#secure.emit("connection", socket);
        return;
      }
      const protocol = protocolOf(seen);
      if (protocol === undefined) return;
      decided();
      if (protocol === "broken") {
        socket.destroy();
        return;
      }
      socket.unshift(seen);
      if (protocol === "http1") {
        // Pass the socket to the HTTP/1.1 server on the next tick. Otherwise the pushed-back bytes would
        // reach the server before Node starts reading the socket for it. A pause in between would be lost,
        // and a request body that is never consumed could exhaust memory.
        process.nextTick(() => guardConnection(socket, this.#options.log).run(this.#sinks.onHttp1, socket));
        return;
      }
      // Only HTTP/1.1 clients are known to half-close the connection and then wait for a response.
      socket.allowHalfOpen = false;
      this.#sinks.onHttp2(socket);
    };
    socket.on("readable", onReadable);
    socket.on("close", decided);
    socket.on("end", destroy);
  }
}

/**
 * The listeners of the gRPC server, one per client address: first the main address, then the additional ones.
 */
export class Listeners {
  readonly #listeners: readonly Listener[];
  #ports: readonly number[] = [];
  /** Number of connections that have been accepted so far. */
  openedTotal = 0;

  /**
   * Creates the listeners without binding them. HTTP/1.1 connections go to `options.onHttp1`, or are closed
   * if it is not set. `onClosed` is called for each closed connection.
   */
  constructor(options: TransportOptions, onHttp2: (socket: Socket) => void, onClosed = (): void => {}) {
    const addresses: ListenAddress[] = [options, ...options.alsoListen];
    const onHttp1 = options.onHttp1 ?? ((socket: Socket) => socket.destroy());
    const onOpened = (): void => void this.openedTotal++;
    this.#listeners = addresses.map(
      (address) => new Listener(address, options, { onHttp2, onHttp1, onOpened, onClosed }),
    );
  }

  /** The bound ports in the order of the addresses. Empty until `listen` has resolved. */
  get ports(): readonly number[] {
    return this.#ports;
  }

  /**
   * Binds all addresses and returns the first port. If one fails, closes the others and rejects with the
   * system error.
   */
  async listen(): Promise<number> {
    const ports: number[] = [];
    try {
      for (const listener of this.#listeners) ports.push(await listener.listen());
    } catch (error) {
      this.stopAccepting();
      throw error;
    }
    this.#ports = ports;
    const first = ports[0];
    assert(first !== undefined, "the server for client connections was started without a listen address");
    return first;
  }

  /** Number of open connections, including those passed to the HTTP/1.1 server. */
  get openConnections(): number {
    return this.#listeners.reduce((sum, listener) => sum + listener.openConnections, 0);
  }

  stopAccepting(): void {
    for (const listener of this.#listeners) listener.stopAccepting();
  }

  closeConnections(): void {
    for (const listener of this.#listeners) listener.closeConnections();
  }
}

/**
 * Detects HTTP/2 or HTTP/1.1 from the first bytes of a connection. Returns "broken" if it is clearly neither,
 * and undefined if more bytes are needed. Other doubtful input counts as HTTP/1.1, whose parser validates it.
 */
function protocolOf(seen: Buffer): "http2" | "http1" | "broken" | undefined {
  const length = Math.min(seen.length, HTTP2_PREFACE.length);
  const matches = seen.compare(HTTP2_PREFACE, 0, length, 0, length) === 0;
  if (matches) return length === HTTP2_PREFACE.length ? "http2" : undefined;
  const methodBytes = Math.min(length, PREFACE_METHOD_BYTES);
  if (length > methodBytes && seen.compare(HTTP2_PREFACE, 0, methodBytes, 0, methodBytes) === 0)
    return "broken";
  const lineEnd = seen.indexOf("\n");
  return lineEnd <= 1 || HTTP1_REQUEST_LINE.test(seen.toString("latin1", 0, lineEnd)) ? "http1" : "broken";
}

/**
 * Removes a socket's event listeners when it closes. V8 frees a closed TLS socket only in a full garbage
 * collection. Until then, the listeners would keep the whole HTTP/2 connection in memory.
 */
function dropListenersOnClose(socket: Socket): void {
  socket.once("close", () => socket.removeAllListeners().on("error", ignore));
}

const ignore = (): void => {};
