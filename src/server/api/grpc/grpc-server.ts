/**
 * The network entry point for gRPC clients. It accepts HTTP/2 connections and routes each call to the handler
 * of its etcd API method.
 */

import type { Duplex } from "node:stream";
import type { Timer } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { grpcCode } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { remoteAddressOf } from "../../../lib/remote-address.ts";
import { timelineHeader } from "../../../lib/timeline.ts";
import { Listeners } from "../transport/listener.ts";
import type {
  MethodTable,
  Transport,
  TransportOptions,
  WaitForPendingWrites,
} from "../transport/transport.ts";
import { invalidContentType } from "./grpc-status.ts";
import { RepeatedField } from "./hpack/hpack-encoder.ts";
import { HttpStream } from "./http-stream.ts";
import { type ConnectionHooks, Http2Connection } from "./http2/connection.ts";
import { FairScheduler } from "./http2/fair-scheduler.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { Http2Stream, StreamHost } from "./http2/stream.ts";
import { RejectedCall } from "./rejected-call.ts";
import { StreamCall } from "./stream-call.ts";
import { UnaryCall } from "./unary-call.ts";

/**
 * How long an HTTP/2 PING acknowledgement may be delayed so that it shares a socket write with other frames. One
 * millisecond is the shortest delay that Node's timers support.
 */
const LATE_FLUSH_MS = 1;

const flush = (connection: Http2Connection): void => connection.flush();

/**
 * The gRPC server, built on this project's own HTTP/2 implementation (see ../DESIGN.md).
 *
 * It owns the listeners and connections, creates a call object for each request, and batches socket writes
 * per event-loop iteration.
 */
export class GrpcServer implements Transport, ConnectionHooks {
  readonly scheduler: FairScheduler;
  readonly #methods: MethodTable;
  readonly #services: ReadonlySet<string>;
  readonly #options: TransportOptions;
  readonly #listeners: Listeners;
  /** The open HTTP/2 connections, by connection number. */
  readonly #connections = new IntMap<Http2Connection>();
  #timelineField: RepeatedField | undefined;
  #lastNumber = 0;
  #toFlush: Http2Connection[] = [];
  #toFlushLate: Http2Connection[] = [];
  #sweepTimer: Timer | undefined;
  #isClosing = false;
  #onAllClosed: () => void = () => {};

  constructor(methods: MethodTable, options: TransportOptions) {
    this.#methods = methods;
    this.#options = options;
    this.#services = new Set([...methods.keys()].map((path) => path.slice(1, path.lastIndexOf("/"))));
    this.#listeners = new Listeners(
      options,
      (socket) => this.connect(socket, `${remoteAddressOf(socket) ?? "unknown"}:${socket.remotePort ?? 0}`),
      () => this.#notifyIfAllClosed(),
    );
    this.scheduler = new FairScheduler(options.clock, this.#listeners, () => this.#flush());
    options.connectionLimiter?.onFull(() => this.#closeIdle());
  }

  get ports(): readonly number[] {
    return this.#listeners.ports;
  }

  get timelineField(): RepeatedField | undefined {
    const id = this.#options.timelineId?.();
    if (id) this.#timelineField ??= new RepeatedField(timelineHeader, id);
    return this.#timelineField;
  }

  listen(): Promise<number> {
    return this.#listeners.listen();
  }

  /**
   * Serves an HTTP/2 connection that has already been accepted. The connection preface must still be unread.
   */
  connect(socket: Duplex, peer: string): void {
    if (this.#isClosing) {
      socket.destroy();
      return;
    }
    const { clock, config } = this.#options;
    const number = ++this.#lastNumber;
    this.#connections.set(number, new Http2Connection(number, socket, peer, this.#options, this));
    this.#sweepTimer ??= clock.every(
      Math.min(limits.livenessCheckIntervalMsMax, config.keepalive.intervalMs),
      () => {
        for (const connection of this.#connections.values())
          connection.boundary.run(() => connection.sweep());
      },
    );
  }

  async close(graceMs: number, waitForPendingWrites?: WaitForPendingWrites): Promise<void> {
    this.#isClosing = true;
    this.#listeners.stopAccepting();
    for (const connection of this.#connections.values()) connection.goAway();
    if (graceMs > 0) {
      await this.#allClosed(graceMs);
      if (!this.#isEmpty) await waitForPendingWrites?.();
      for (const connection of this.#connections.values())
        if (!connection.cancelUnfinishedCalls()) connection.destroy();
      await this.#allClosed(limits.stopResponsesMsMax);
    }
    this.#sweepTimer?.cancel();
    this.#sweepTimer = undefined;
    for (const connection of this.#connections.values()) connection.destroy();
    this.#listeners.closeConnections();
  }

  /** Resolves when all connections, including HTTP/1.1 connections, have closed, or after `msMax`. */
  async #allClosed(msMax: number): Promise<void> {
    if (this.#isEmpty) return;
    const allClosed = Promise.withResolvers<void>();
    this.#onAllClosed = allClosed.resolve;
    const timer = this.#options.clock.after(msMax, allClosed.resolve);
    await allClosed.promise;
    timer.cancel();
  }

  get #isEmpty(): boolean {
    return this.#connections.size === 0 && this.#listeners.openConnections === 0;
  }

  /**
   * Routes a request by content type and path, and returns its stream. Returns undefined if the stream must
   * be refused.
   */
  createStream(host: StreamHost, id: number, head: RequestHead): Http2Stream | undefined {
    const options = this.#options;
    options.onHead?.(head);
    if (!head.isGrpc) {
      if (head.contentType?.startsWith("application/grpc") === true)
        return new RejectedCall(host, id, head, invalidContentType(head.contentType));
      if (options.onHttp1 === undefined) return new RejectedCall(host, id, head, [":status", "415"]);
      if (host.plainRequests >= limits.http2PlainRequestsMax) return undefined;
      return new HttpStream(host, id, head, options.onHttp1, options.memory, options.log);
    }
    const handler = this.#methods.get(head.path);
    // A call to an unknown method is not reported to the metrics observer, because the client-chosen path
    // would become a metric label.
    if (handler === undefined) {
      return RejectedCall.withStatus(host, id, head, {
        code: grpcCode.unimplemented,
        text: unknownPathText(head.path, this.#services),
      });
    }
    return handler.kind === "unary"
      ? new UnaryCall(host, id, head, options, handler)
      : new StreamCall(host, id, head, options, handler);
  }

  /**
   * Schedules a flush at the end of this event-loop iteration, so that all responses on a connection share
   * one write.
   */
  requestFlush(connection: Http2Connection): void {
    this.#toFlush.push(connection);
    if (this.#toFlush.length === 1) this.#options.clock.defer(this.#flush);
  }

  /**
   * Schedules a write of the connection's buffered frames in about a millisecond. The delay lets a PING
   * acknowledgement share a system call with the next response. This matters because grpc-go clients send a
   * PING after nearly every response.
   */
  requestLateFlush(connection: Http2Connection): void {
    this.#toFlushLate.push(connection);
    if (this.#toFlushLate.length === 1) this.#options.clock.after(LATE_FLUSH_MS, this.#flushLate);
  }

  onClosed(connection: Http2Connection): void {
    this.#connections.delete(connection.number);
    this.#notifyIfAllClosed();
  }

  #notifyIfAllClosed(): void {
    if (this.#isClosing && this.#isEmpty) this.#onAllClosed();
  }

  /**
   * Frees capacity for new connections by sending GOAWAY to one eighth of the idle connections, oldest first.
   * Their clients reconnect when they have a request. A selected connection that ignored an earlier GOAWAY is
   * destroyed.
   */
  #closeIdle(): void {
    const idle = this.#connections.entries().filter(([, connection]) => connection.isIdle);
    for (const [, connection] of idle.slice(0, Math.ceil(idle.length / 8))) {
      if (connection.isGoingAway) connection.destroy();
      else connection.goAway();
    }
  }

  readonly #flush = (): void => {
    const connections = this.#toFlush;
    this.#toFlush = [];
    // Connections with a completed call are flushed first, because there may be thousands that only carry
    // watch events.
    const later: Http2Connection[] = [];
    for (const connection of connections) {
      if (connection.hasResponse) connection.boundary.run(flush, connection);
      else later.push(connection);
    }
    for (const connection of later) connection.boundary.run(flush, connection);
  };

  readonly #flushLate = (): void => {
    const connections = this.#toFlushLate;
    this.#toFlushLate = [];
    for (const connection of connections) connection.boundary.run(() => connection.flushLate());
  };
}

/**
 * Returns grpc-go's error text for a path that has no handler: a malformed name, an unknown service or an
 * unknown method.
 */
export function unknownPathText(path: string, services: ReadonlySet<string>): string {
  const slash = path.lastIndexOf("/");
  if (path.charCodeAt(0) !== 0x2f || slash <= 0) return `malformed method name: ${JSON.stringify(path)}`;
  const service = path.slice(1, slash);
  return services.has(service)
    ? `unknown method ${path.slice(slash + 1)} for service ${service}`
    : `unknown service ${service}`;
}
