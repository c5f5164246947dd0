import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, TLSSocket } from "node:tls";
import { assert } from "../../../lib/assert.ts";
import { afterIdleTimeout } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { freeSocketPath } from "../../../lib/fs/socket-path.ts";
import { limits } from "../../../lib/limits.ts";
import { abortHandshakes, listeningOptions, secureServer, type TlsSource } from "../../../tls/index.ts";
import { addressOf, bind } from "./bind.ts";
import type { ListenAddress, TransportOptions } from "./transport.ts";

const HTTP2_PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");
/** "PRI" begins no other method: RFC 9113 keeps it for HTTP/2. */
const PREFACE_SURE_BYTES = 3;
/** The first byte of a TLS handshake, and of no line of text. */
const TLS_HANDSHAKE = 0x16;
/** Only its end: Node's parser judges the rest, and has an answer to it. */
const HTTP1_REQUEST_LINE = /HTTP\/1\.[01]\r?$/;

interface ListenerSinks {
  /** A connection is gone. */
  readonly onClosed: () => void;
  onHttp2(socket: Socket): void;
  onHttp1(socket: Socket): void;
}

/**
 * One listening address. Each connection must show within limits.protocolSniffMsMax whether it speaks HTTP/2 (all
 * of its preface) or HTTP/1.1, or it is closed; what was read is put back before it is handed on.
 */
class Listener {
  readonly #address: ListenAddress;
  readonly #options: Pick<TransportOptions, "clock" | "log" | "room">;
  readonly #sinks: ListenerSinks;
  readonly #server: Server;
  /** Listens nowhere: takes the connections of `#server` that begin with a TLS handshake, where others may come too. */
  readonly #secure: Server | undefined;
  /** By their numbers; no Sets, for the reason that IntMap gives. */
  readonly #sockets = new IntMap<Socket>();
  readonly #undecided = new IntMap<Socket>();
  #lastNumber = 0;

  constructor(
    address: ListenAddress,
    options: Pick<TransportOptions, "clock" | "log" | "room">,
    sinks: ListenerSinks,
  ) {
    this.#address = address;
    this.#options = options;
    this.#sinks = sinks;
    const secure = address.tls === undefined ? undefined : this.#createTls(address.tls);
    this.#secure = address.isPlainToo === true ? secure : undefined;
    this.#server = secure === undefined || this.#secure !== undefined ? this.#createTcp() : secure;
    this.#server.on("connection", (socket: Socket) => this.#track(socket));
    options.room?.guard(this.#server);
  }

  /** Binds; the port in use, 0 for a unix socket. Rejects with the system's error (EADDRINUSE, EACCES, ENOTFOUND). */
  async listen(): Promise<number> {
    const { host, port, path, early } = this.#address;
    const onError = (error: Error): void =>
      this.#options.log.warn("accepting a connection failed", { error });
    if (path !== undefined) {
      await freeSocketPath(path);
      await bind(this.#server, { path }, onError);
      return 0;
    }
    if (early !== undefined) await early.handTo(this.#server, onError);
    else await bind(this.#server, { port, ...(await addressOf(host)) }, onError);
    return (this.#server.address() as AddressInfo).port;
  }

  /** Takes no more connections; those that have not shown their protocol are closed. */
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
    return createTcpServer({ noDelay: true, allowHalfOpen: true }, (socket) => this.#sniff(socket));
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
      this.#sniff(socket);
    });
    secureServer(server, { source, endpoint: "client", handshakeMsMax, clock, log });
    server.on("connection", (socket: Socket) => dropListenersOnClose(socket));
    return server;
  }

  #track(socket: Socket): void {
    const number = ++this.#lastNumber;
    this.#sockets.set(number, socket);
    socket.once("close", () => {
      this.#sockets.delete(number);
      this.#sinks.onClosed();
    });
    socket.on("error", (error) => this.#debugSocketError(error));
  }

  #debugSocketError(error: Error): void {
    this.#options.log.debug("connection error", { error });
  }

  #sniff(socket: Socket): void {
    let seen: Buffer = Buffer.alloc(0);
    const timer = afterIdleTimeout(this.#options.clock, limits.protocolSniffMsMax, () => socket.destroy());
    const number = ++this.#lastNumber;
    this.#undecided.set(number, socket);
    const decided = (): void => {
      timer.cancel();
      this.#undecided.delete(number);
      socket.off("readable", onReadable);
      socket.off("close", decided);
      socket.off("end", leave);
    };
    const leave = (): void => void socket.destroy();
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
        // In this turn what was put back would reach the server before Node begins to read for it: a pause in between would be
        // lost, and a body that nobody takes would fill the memory.
        process.nextTick(() => this.#sinks.onHttp1(socket));
        return;
      }
      // Only clients of HTTP/1.1 are known to shut down their side and wait for an answer.
      socket.allowHalfOpen = false;
      this.#sinks.onHttp2(socket);
    };
    socket.on("readable", onReadable);
    socket.on("close", decided);
    socket.on("end", leave);
  }
}

/** All listening addresses of a transport: `host` and `port` of its options first, then `alsoListen`. */
export class Listeners {
  readonly #listeners: readonly Listener[];
  #ports: readonly number[] = [];

  /** HTTP/1.1 goes to `options.onHttp1`, or is closed where there is none. `onClosed` hears of each connection that is gone. */
  constructor(options: TransportOptions, onHttp2: (socket: Socket) => void, onClosed = (): void => {}) {
    const addresses: ListenAddress[] = [options, ...options.alsoListen];
    const onHttp1 = options.onHttp1 ?? ((socket: Socket) => socket.destroy());
    this.#listeners = addresses.map(
      (address) => new Listener(address, options, { onHttp2, onHttp1, onClosed }),
    );
  }

  /** In the order of the addresses; empty before listen() has resolved. */
  get ports(): readonly number[] {
    return this.#ports;
  }

  /** Binds them all, or none; the first one's port. Rejects with the system's error. */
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
    assert(first !== undefined, "a transport has an address");
    return first;
  }

  /** Those that others have taken over, of HTTP/1.1, among them. */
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

/** "broken": neither, as far as the beginning of the first line or all of it tells. Undefined: too little to tell. */
function protocolOf(seen: Buffer): "http2" | "http1" | "broken" | undefined {
  const length = Math.min(seen.length, HTTP2_PREFACE.length);
  const matches = seen.compare(HTTP2_PREFACE, 0, length, 0, length) === 0;
  if (matches) return length === HTTP2_PREFACE.length ? "http2" : undefined;
  const sure = Math.min(length, PREFACE_SURE_BYTES);
  if (length > sure && seen.compare(HTTP2_PREFACE, 0, sure, 0, sure) === 0) return "broken";
  const lineEnd = seen.indexOf("\n");
  return lineEnd <= 1 || HTTP1_REQUEST_LINE.test(seen.toString("latin1", 0, lineEnd)) ? "http1" : "broken";
}

/**
 * V8 takes the native part of a closed TLS socket for alive until it collects the whole heap, and with it both sockets: what
 * listens to them, a whole HTTP/2 connection, shall not grow old with them.
 */
function dropListenersOnClose(socket: Socket): void {
  socket.once("close", () => socket.removeAllListeners().on("error", ignore));
}

const ignore = (): void => {};
