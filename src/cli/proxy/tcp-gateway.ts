/**
 * The core of `metastore gateway`, a TCP proxy that gives clients one stable address for a cluster, like
 * `etcd gateway`.
 */

import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { guardConnection } from "../../lib/exceptions/connection-boundary.ts";
import { guardServer } from "../../lib/exceptions/guard-server.ts";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import type { Logger } from "../../lib/logger.ts";
import { listenOn } from "../input/listen-address.ts";
import { reachesListener } from "./self-address.ts";

/** A server to forward connections to: a TCP address or a Unix socket path. */
export type GatewayTarget = { readonly host: string; readonly port: number } | { readonly path: string };

export interface TcpGatewayOptions {
  readonly targets: readonly GatewayTarget[];
  /** How long the gateway prefers other servers after a server has failed, in milliseconds. */
  readonly retryMs: number;
  /**
   * How long the gateway waits for a server's first response to a new client before it checks whether other
   * servers respond, in milliseconds.
   */
  readonly greetingTimeoutMs?: number;
  /** Receives the exceptions that close a connection. */
  readonly log: Logger;
  readonly onUnavailable: (target: GatewayTarget, reason: string) => void;
}

const DIAL_TIMEOUT_MS = 2_000;
const TLS_HANDSHAKE = 0x16;
/** The HTTP/2 connection preface, with an empty SETTINGS frame. */
const HTTP2_GREETING = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "latin1");

/**
 * Returns the bytes that the TCP gateway can send to other servers to test whether they respond, given the
 * first bytes that a client sent: the client's ClientHello for TLS, or the connection preface for HTTP/2.
 * Returns undefined for other protocols.
 */
function greetingIn(first: Buffer): Buffer | undefined {
  if (first[0] === TLS_HANDSHAKE) return first;
  return first.toString("latin1", 0, 3) === "PRI" ? HTTP2_GREETING : undefined;
}

/**
 * Forwards each TCP connection to one of the servers, in round-robin order with recently failed servers last.
 * Bytes are passed through unchanged, so TLS is end to end.
 */
export class TcpGateway {
  readonly #options: TcpGatewayOptions;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #unavailableUntilMs = new Map<GatewayTarget, number>();
  #nextIndex = 0;

  constructor(options: TcpGatewayOptions) {
    this.#options = options;
    this.#server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true }, (socket) => {
      this.#track(socket);
      this.#serve(socket, this.#connectionOrder());
    });
    guardServer(this.#server, options.log);
    // Derive the connection limit from the file descriptor limit. A client takes one descriptor, and about
    // one more for each server while the servers are probed. The process needs some for itself.
    this.#server.maxConnections = Math.max(
      1,
      Math.floor(descriptorsMax() / (options.targets.length + 1)) - 32,
    );
  }

  /** Starts listening and returns the bound port. Rejects with the system error, such as EADDRINUSE. */
  listen(host: string, port: number): Promise<number> {
    return listenOn(this.#server, host, port);
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Returns the servers in round-robin order, with recently failed servers last. */
  #connectionOrder(): GatewayTarget[] {
    const { targets } = this.#options;
    const first = this.#nextIndex++ % targets.length;
    const rotated = [...targets.slice(first), ...targets.slice(0, first)];
    return [
      ...rotated.filter((target) => !this.#isUnavailable(target)),
      ...rotated.filter(this.#isUnavailable),
    ];
  }

  readonly #isUnavailable = (target: GatewayTarget): boolean =>
    (this.#unavailableUntilMs.get(target) ?? 0) > performance.now();

  #serve(client: Socket, [target, ...others]: readonly GatewayTarget[]): void {
    if (target === undefined || client.destroyed) {
      client.destroy();
      return;
    }
    const server = connect({ ...target, allowHalfOpen: true, noDelay: true });
    this.#track(server);
    server.setTimeout(DIAL_TIMEOUT_MS, () => server.destroy(new Error("the connection timed out")));
    // DNS may have changed since start-up so that the name now resolves to the gateway.
    server.on("lookup", (error, address) => {
      if (!error && this.#isSelf(target, address))
        server.destroy(new Error("the endpoint's host name resolves to the gateway's own address"));
    });
    const onConnectError = (error: Error): void => {
      this.#markUnavailable(target, error.message);
      this.#serve(client, others);
    };
    server.once("error", onConnectError);
    server.once("connect", () => {
      server.off("error", onConnectError);
      server.setTimeout(0);
      this.#unavailableUntilMs.delete(target);
      server.once("close", () => client.destroy());
      client.once("close", () => server.destroy());
      client.once("data", (first: Buffer) => this.#expectResponse(first, server, target));
      client.pipe(server);
      server.pipe(client);
    });
  }

  /**
   * Handles a server that accepts a connection but stays silent, as a starting or frozen member does. If
   * another server responds to a test connection, the gateway disconnects the client so that it reconnects.
   * The gateway cannot switch servers for the client, because the client may already have sent a write.
   * Applies only to TLS and HTTP/2 clients.
   */
  #expectResponse(first: Buffer, server: Socket, target: GatewayTarget): void {
    const greeting = greetingIn(first);
    if (greeting === undefined) return;
    const { targets, greetingTimeoutMs = DIAL_TIMEOUT_MS } = this.#options;
    const probe = (other: GatewayTarget): void => {
      const socket = connect({ ...other, timeout: DIAL_TIMEOUT_MS });
      this.#track(socket);
      socket.write(greeting);
      socket.once("timeout", () => socket.destroy());
      socket.on("lookup", (error, address) => {
        if (!error && this.#isSelf(other, address)) socket.destroy();
      });
      socket.once("data", () => {
        socket.destroy();
        this.#unavailableUntilMs.delete(other);
        if (server.destroyed || server.bytesRead > 0) return;
        this.#markUnavailable(target, "the server accepts connections but does not respond");
        server.destroy();
      });
    };
    const check = (): void => {
      if (server.destroyed || server.bytesRead > 0) clearInterval(timer);
      else for (const other of targets) if (other !== target) probe(other);
    };
    const timer = setInterval(() => guardConnection(server, this.#options.log).run(check), greetingTimeoutMs);
    server.once("close", () => clearInterval(timer));
  }

  #markUnavailable(target: GatewayTarget, reason: string): void {
    this.#unavailableUntilMs.set(target, performance.now() + this.#options.retryMs);
    this.#options.onUnavailable(target, reason);
  }

  #isSelf(target: GatewayTarget, address: string): boolean {
    const own = this.#server.address() as AddressInfo | null;
    return "port" in target && target.port === own?.port && reachesListener(own.address, address);
  }

  #track(socket: Socket): void {
    guardConnection(socket, this.#options.log);
    this.#sockets.add(socket);
    socket.on("error", () => {}); // A 'close' event follows.
    socket.once("close", () => this.#sockets.delete(socket));
  }
}
