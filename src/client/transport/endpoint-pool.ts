/** Chooses which endpoint the client uses, and fails over to the next. */

import { setMaxListeners } from "node:events";
import type { Socket } from "node:net";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { grpcCode } from "../../lib/errors.ts";
import type { Timer } from "../clock.ts";
import { reasonOf } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import { Warnings } from "../warnings.ts";
import { abortWith, pause, unlessAborted } from "./abort.ts";
import { AddressList } from "./address-list.ts";
import { shuffled } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import { Connection } from "./connection.ts";
import { afterSilence } from "./dialer.ts";
import type { Endpoint } from "./endpoint.ts";
import { EndpointCheck } from "./endpoint-check.ts";
import { ObservedCredentials } from "./observed-credentials.ts";
import { tlsCredentials } from "./tls-credentials.ts";

/**
 * Maximum time to wait for a connection to one endpoint before the others are tried in parallel, in
 * milliseconds.
 */
const parallelDialDelayMsMax = 500;
/**
 * Minimum average time between two connections that replace failed ones, in milliseconds. During an election
 * every member rejects calls, and the clients must not flood the members with handshakes.
 */
const replacementIntervalMs = 250;
/** The interval grows to this multiple while no replacement helps. */
const replacementSlowdownMax = 4;

/**
 * The connections of a client. Calls and streams stay on one endpoint while it responds, and move to the next
 * when it fails. The order is random, so that many clients spread evenly over the members, even after a
 * member has failed.
 */
export class EndpointPool {
  readonly warnings = new Warnings(this);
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
  /** Connections that take no new calls, for example because they were replaced. They may still have calls in flight. */
  #retired: readonly Connection[] = [];
  #check: EndpointCheck;
  readonly #closing = new AbortController();

  constructor(endpoints: readonly Endpoint[], options: ResolvedOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closing.signal);
    this.#connections = endpoints.map((endpoint) => this.#connect(endpoint));
    this.#failoverOrder = shuffled(this.#connections);
    this.#check = new EndpointCheck(options, (used) => this.#connectOthers(used), true);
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

  /** A signal that is aborted when the connections are closed. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /**
   * True if every endpoint presents an untrusted certificate and none has ever presented a trusted one.
   * Retrying is unlikely to help.
   */
  get isNoneTrusted(): boolean {
    return this.#connections.every(({ destination }) => destination.credentials.isServerUntrusted);
  }

  /** True if a connection to one of the current endpoints has ever been established. */
  get hasConnected(): boolean {
    return this.#connections.some(({ destination }) => destination.hasConnected);
  }

  /** Returns the connection to the endpoint that the client currently sends its calls to. */
  current(): Connection {
    return this.#failoverOrder[0]!;
  }

  at(index: number): Connection {
    return this.#connections[index]!;
  }

  /** Returns the connection that the client now uses for the endpoint of `connection`. */
  latest(connection: Connection): Connection {
    return this.#connections.find(({ destination }) => destination === connection.destination) ?? connection;
  }

  /**
   * Switches to the next endpoint after `connection` has failed, unless the client has already switched away
   * from that connection.
   *
   * An established connection is also replaced, because an endpoint can be a load balancer or a host name with
   * several addresses, where only a new connection reaches another member. Calls and streams on the old connection
   * continue.
   */
  failOver(connection: Connection, failure: CallFailure): void {
    const reason = reasonOf(failure.grpc, failure.message);
    if (reason === "mixedEndpoints") return;
    if (this.current() === connection) this.#rotate();
    // A firewall may have dropped the idle connections too, and detecting that would take seconds for each.
    if (reason === "connectionSilent") for (const other of this.#connections) other.disconnectIfIdle();
    // A connection that is ready after a failed attempt to connect is newer than that failure.
    if (!this.#connections.includes(connection) || !connection.isReady || failure.isUnconnected) return;
    if (failure.grpc === grpcCode.deadlineExceeded && !connection.isStalled) return;
    const { destination } = connection;
    const nowMs = this.#options.clock.nowMs();
    const slowdown = Math.min(Math.max(destination.replacementCount, 1), replacementSlowdownMax);
    if (nowMs - destination.replacedMs < replacementIntervalMs * slowdown * this.size) return;
    destination.replacementCount += 1;
    destination.replacedMs = nowMs;
    const successor = new Connection(destination, this.#options);
    const swap = (each: Connection): Connection => (each === connection ? successor : each);
    this.#connections = this.#connections.map(swap);
    this.#failoverOrder = this.#failoverOrder.map(swap);
    this.#retired = [...this.#retired.filter(({ isInUse }) => isInUse), connection];
    connection.drain();
  }

  #rotate(): void {
    this.#failoverOrder.push(this.#failoverOrder.shift()!);
  }

  /**
   * Waits until `connection` is established, and compares its server with the other endpoints if it is new.
   *
   * @throws CallFailure if there is no connection in time, or if the endpoints belong to different clusters or timelines.
   */
  async waitForConnect(connection: Connection, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (this.size === 1 || this.#check.isPassedBy(connection))
      return this.#dial(connection, timeoutMs, signal);
    this.#check.assertNoRecentMismatch();
    const deadlineMs = this.#options.clock.nowMs() + timeoutMs;
    await this.#dial(connection, timeoutMs, signal);
    if (connection.isReady)
      await this.#check.compare(connection, (deadlineMs - this.#options.clock.nowMs()) / 2, signal);
  }

  /** Returns a temporary connection to each endpoint except that of `used`. */
  #connectOthers(used: Connection): Connection[] {
    const others = this.isClosed ? [] : this.#connections.filter((each) => each !== this.latest(used));
    return others.map(({ destination }) => {
      const connection = new Connection(destination, this.#options);
      // A draining connection reports no events to the application.
      connection.hold();
      connection.drain();
      this.#retired = [...this.#retired.filter(({ isInUse }) => isInUse), connection];
      return connection;
    });
  }

  /**
   * Waits until `connection` is established. If the server is silent, also tries the other endpoints in parallel. The
   * wait could otherwise be long, because a starting member accepts TCP connections but does not respond yet.
   *
   * @throws CallFailure on timeout, or if another endpoint responds first. The caller can then switch
   *   endpoints.
   */
  async #dial(connection: Connection, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.size === 1 || connection.isReady)
      return unlessAborted(connection.waitForConnect(timeoutMs), signal);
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
      timer = afterSilence(
        this.#options.clock,
        delayMs,
        () => connection.bytesRead,
        () => {
          for (const other of this.#connections) if (other !== connection) dial(other).catch(() => undefined);
        },
      );
    });
    const connected = Promise.race([connection.waitForConnect(timeoutMs), overtaken]);
    await unlessAborted(connected, signal).finally(() => timer?.cancel());
  }

  /** Waits for `delayMs`, or until the client is closed or `signal` is aborted. */
  async pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    const end = new AbortController();
    abortWith(end, this.closed, signal);
    await pause(this.#options.clock, delayMs, end.signal);
    end.abort();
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
    if (this.#failoverOrder.includes(current)) while (this.current() !== current) this.#rotate();
    this.#retired = [
      ...this.#retired.filter(({ isInUse }) => isInUse),
      ...before.filter((connection) => !this.#connections.includes(connection)),
    ];
    for (const connection of this.#retired) if (this.latest(connection) === connection) connection.retire();
    this.#check = new EndpointCheck(this.#options, (used) => this.#connectOthers(used), false);
    if (this.isClosed) this.close();
  }

  close(): void {
    this.#closing.abort();
    for (const connection of [...this.#connections, ...this.#retired]) connection.close();
  }

  #connect(endpoint: Endpoint): Connection {
    const options = this.#options;
    const isSecure = endpoint.secure ?? options.tls !== undefined;
    if (isSecure) this.#secure ??= tlsCredentials(options, this.closed);
    const destination = {
      endpoint,
      credentials: new ObservedCredentials(isSecure ? this.#secure! : credentials.createInsecure()),
      addresses: new AddressList(endpoint, options.clock, options.lookUpHost),
      replacedMs: Number.NEGATIVE_INFINITY,
      replacementCount: 0,
      hasConnected: false,
    };
    return new Connection(destination, options);
  }
}
