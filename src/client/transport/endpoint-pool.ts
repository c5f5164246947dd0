import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { grpcCode } from "../../lib/errors.ts";
import type { ResolvedOptions, TlsOptions } from "../options.ts";
import { shuffled } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import { Connection } from "./connection.ts";
import type { Endpoint } from "./endpoint.ts";
import { tlsCredentials } from "./tls-credentials.ts";

/** A connection that takes longer is not waited for alone. */
const dialAloneMsMax = 500;

/**
 * The connections of a client. Calls and streams stay with one server while it answers and move to the next when it does
 * not. Which is first, and which next, is chance: many clients are spread over the members, also after one has died.
 */
export class EndpointPool {
  readonly #tls: TlsOptions | undefined;
  readonly #connectTimeoutMs: number;
  /** Made for the first endpoint with TLS, since reading the system's authorities takes its time. */
  #secure: ChannelCredentials | undefined;
  /** In the order given. */
  #connections: readonly Connection[];
  /** The same; the first is in use. */
  #turns: Connection[];
  /** No longer in use, but calls may still be under way there. */
  #retired: readonly Connection[] = [];
  readonly #closing = new AbortController();

  constructor(endpoints: readonly Endpoint[], { tls, connectTimeoutMs }: ResolvedOptions) {
    setMaxListeners(0, this.#closing.signal);
    this.#tls = tls;
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#connections = endpoints.map((endpoint) => this.#connect(endpoint));
    this.#turns = shuffled(this.#connections);
  }

  get size(): number {
    return this.#connections.length;
  }

  get endpoints(): readonly Endpoint[] {
    return this.#connections.map(({ endpoint }) => endpoint);
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /** Whether each server shows a certificate that is not trusted, and none ever had a good one: nobody mends that soon. */
  get isNoneTrusted(): boolean {
    return this.#connections.every(({ isServerUntrusted }) => isServerUntrusted);
  }

  /** The connection that calls should use now. */
  current(): Connection {
    return this.#turns[0]!;
  }

  at(index: number): Connection {
    return this.#connections[index]!;
  }

  /** Moves on from `connection`; a second failure of a server already left changes nothing. */
  leave(connection: Connection): void {
    if (this.current() === connection) this.#turns.push(this.#turns.shift()!);
  }

  /**
   * Connection.settle, for a call that may go elsewhere. A member that starts takes connections and says nothing: where this one is slow
   * the others are dialled beside it.
   *
   * @throws CallFailure also as soon as another one answers
   */
  async settle(connection: Connection, timeoutMs: number): Promise<void> {
    if (this.size === 1 || connection.isReady) return connection.settle(timeoutMs);
    let timer: NodeJS.Timeout | undefined;
    const overtaken = new Promise<never>((_, reject) => {
      const aloneMs = Math.min(dialAloneMsMax, timeoutMs / 2);
      const dial = async (other: Connection): Promise<void> => {
        await other.settle(timeoutMs - aloneMs);
        if (!other.isReady) return;
        // One that has long been idle is "ready" also when the network has forgotten it.
        const { bytesRead } = other;
        await other.ask();
        if (other.bytesRead > bytesRead)
          reject(new CallFailure(grpcCode.unavailable, "it is slow to take a connection", false));
      };
      timer = setTimeout(() => {
        for (const other of this.#connections) if (other !== connection) dial(other).catch(() => undefined);
      }, aloneMs);
    });
    await Promise.race([connection.settle(timeoutMs), overtaken]).finally(() => clearTimeout(timer));
  }

  /** Waits; no longer than until the client is closed or `signal` aborted. */
  async pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    const closing = this.#closing.signal;
    const end = signal === undefined ? closing : AbortSignal.any([closing, signal]);
    await sleep(delayMs, undefined, { signal: end }).catch(() => undefined);
  }

  /** Other servers from now on. Those that stay keep their connection; calls under way at the others may finish. */
  replace(endpoints: readonly Endpoint[]): void {
    const before = this.#connections;
    const current = this.current();
    this.#connections = endpoints.map(
      (endpoint) =>
        before.find(
          ({ endpoint: { target, secure } }) => target === endpoint.target && secure === endpoint.secure,
        ) ?? this.#connect(endpoint),
    );
    this.#turns = shuffled(this.#connections);
    if (this.#turns.includes(current)) while (this.current() !== current) this.leave(this.current());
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
      return new Connection(endpoint, credentials.createInsecure(), this.#connectTimeoutMs);
    this.#secure ??= tlsCredentials(tls);
    return new Connection(endpoint, this.#secure, this.#connectTimeoutMs);
  }
}
