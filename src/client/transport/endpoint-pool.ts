/** Chooses which endpoint the client uses, and fails over to the next. */

import { setMaxListeners } from "node:events";
import type { Socket } from "node:net";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { grpcCode } from "../../lib/errors.ts";
import type { Timer } from "../clock.ts";
import type { ResolvedOptions, TlsOptions } from "../options.ts";
import { pause } from "./abort.ts";
import { shuffled } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import { Connection } from "./connection.ts";
import type { Endpoint } from "./endpoint.ts";
import { tlsCredentials } from "./tls-credentials.ts";

/**
 * Maximum time to wait for a connection to one endpoint before the others are tried in parallel, in
 * milliseconds.
 */
const parallelDialDelayMsMax = 500;

/**
 * The connections of a client. Calls and streams stay on one endpoint while it responds, and move to the next
 * when it fails. The order is random, so that many clients spread evenly over the members, even after a
 * member has failed.
 */
export class EndpointPool {
  readonly #tls: TlsOptions | undefined;
  readonly #options: ResolvedOptions;
  /** TLS credentials, created on first use because loading the system's CAs is slow. */
  #secure: ChannelCredentials | undefined;
  /** The connections in the order in which the endpoints were given. */
  #connections: readonly Connection[];
  /**
   * The connections to all endpoints, in the order in which the client fails over to them. The first is the
   * one in use.
   */
  #failoverOrder: Connection[];
  /** Connections to removed endpoints, which may still have calls in flight. */
  #retired: readonly Connection[] = [];
  readonly #closing = new AbortController();

  constructor(endpoints: readonly Endpoint[], options: ResolvedOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closing.signal);
    this.#tls = options.tls;
    this.#connections = endpoints.map((endpoint) => this.#connect(endpoint));
    this.#failoverOrder = shuffled(this.#connections);
  }

  get size(): number {
    return this.#connections.length;
  }

  get endpoints(): readonly Endpoint[] {
    return this.#connections.map(({ endpoint }) => endpoint);
  }

  get sockets(): Socket[] {
    return [...this.#connections, ...this.#retired].flatMap(({ sockets }) => sockets);
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /**
   * True if every endpoint presents an untrusted certificate and none has ever presented a trusted one.
   * Retrying is unlikely to help.
   */
  get isNoneTrusted(): boolean {
    return this.#connections.every(({ isServerUntrusted }) => isServerUntrusted);
  }

  /** Returns the connection to the endpoint that the client currently sends its calls to. */
  current(): Connection {
    return this.#failoverOrder[0]!;
  }

  at(index: number): Connection {
    return this.#connections[index]!;
  }

  /**
   * Switches to the next endpoint after `connection` has failed. Does nothing if the client has already
   * switched away from that connection.
   */
  failOver(connection: Connection): void {
    if (this.current() === connection) this.#failoverOrder.push(this.#failoverOrder.shift()!);
  }

  /**
   * Waits until `connection` is established. If that is slow, also tries the other endpoints in parallel. The
   * wait could otherwise be long, because a starting member accepts TCP connections but does not respond yet.
   *
   * @throws CallFailure on timeout, or if another endpoint responds first. The caller can then switch
   *   endpoints.
   */
  async waitForConnect(connection: Connection, timeoutMs: number): Promise<void> {
    if (this.size === 1 || connection.isReady) return connection.waitForConnect(timeoutMs);
    let timer: Timer | undefined;
    const overtaken = new Promise<never>((_, reject) => {
      const delayMs = Math.min(parallelDialDelayMsMax, timeoutMs / 2);
      const dial = async (other: Connection): Promise<void> => {
        await other.waitForConnect(timeoutMs - delayMs);
        if (!other.isReady) return;
        // An idle channel still reports "ready" after the network has dropped its connection, so probe it.
        const { bytesRead } = other;
        await other.probe();
        if (other.bytesRead > bytesRead)
          reject(
            new CallFailure(
              grpcCode.unavailable,
              "the server had not accepted the connection by the time another endpoint responded",
              false,
            ),
          );
      };
      timer = this.#options.clock.after(delayMs, () => {
        for (const other of this.#connections) if (other !== connection) dial(other).catch(() => undefined);
      });
    });
    await Promise.race([connection.waitForConnect(timeoutMs), overtaken]).finally(() => timer?.cancel());
  }

  /** Waits for `delayMs`, or until the client is closed or `signal` is aborted. */
  async pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    const closing = this.#closing.signal;
    const end = signal === undefined ? closing : AbortSignal.any([closing, signal]);
    await pause(this.#options.clock, delayMs, end);
  }

  /**
   * Replaces the endpoints. Those that remain keep their connections, and calls in flight on removed
   * endpoints may finish.
   */
  replace(endpoints: readonly Endpoint[]): void {
    const before = this.#connections;
    const current = this.current();
    this.#connections = endpoints.map(
      (endpoint) =>
        before.find(
          ({ endpoint: { target, secure } }) => target === endpoint.target && secure === endpoint.secure,
        ) ?? this.#connect(endpoint),
    );
    this.#failoverOrder = shuffled(this.#connections);
    if (this.#failoverOrder.includes(current))
      while (this.current() !== current) this.failOver(this.current());
    const retired = before.filter((connection) => !this.#connections.includes(connection));
    this.#retired = [...this.#retired.filter(({ isBusy }) => isBusy), ...retired];
    for (const connection of retired) connection.retire();
    if (this.isClosed) this.close();
  }

  close(): void {
    this.#closing.abort();
    for (const connection of [...this.#connections, ...this.#retired]) connection.close();
  }

  #connect(endpoint: Endpoint): Connection {
    const tls = this.#tls;
    if (!(endpoint.secure ?? tls !== undefined))
      return new Connection(endpoint, credentials.createInsecure(), this.#options);
    this.#secure ??= tlsCredentials(tls);
    return new Connection(endpoint, this.#secure, this.#options);
  }
}
