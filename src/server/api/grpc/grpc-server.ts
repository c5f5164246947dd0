import type { Duplex } from "node:stream";
import { createDeferred } from "../../../lib/async/deferred.ts";
import type { Timer } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { grpcCode } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { Listeners } from "../transport/listener.ts";
import { unreadAnswers } from "../transport/response-budget.ts";
import type { MethodTable, Transport, TransportOptions, WritesAnswered } from "../transport/transport.ts";
import { unknownPathText } from "../transport/unknown-path.ts";
import { foreignType } from "./grpc-status.ts";
import { HttpStream } from "./http-stream.ts";
import { Connection, type ConnectionHooks } from "./http2/connection.ts";
import { Turn } from "./http2/fair-scheduler.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { StreamHost, WireStream } from "./http2/stream.ts";
import { roomForMessages } from "./message-reader.ts";
import { RefusedCall } from "./rejected-call.ts";
import { StreamCall } from "./stream-call.ts";
import { UnaryCall } from "./unary-call.ts";

/** How long the answer to a PING waits for another to leave with; the shortest that a timer waits. */
const LATE_FLUSH_MS = 1;

/** While memory is short, what peers have read is looked at this often. */
const HOARD_LOOK_MS = 1_000;
/** After so many looks at which somebody waited for room, those go too who read slowly. */
const LOOKS_IN_NEED_MAX = 10;

/** Our own HTTP/2 as a Transport: DESIGN.md. */
export class WireTransport implements Transport, ConnectionHooks {
  readonly turn: Turn;
  readonly #methods: MethodTable;
  readonly #services: ReadonlySet<string>;
  readonly #options: TransportOptions;
  readonly #listeners: Listeners;
  /** By their numbers; no Set, for the reason that IntMap gives. */
  readonly #connections = new IntMap<Connection>();
  #lastNumber = 0;
  #toFlush: Connection[] = [];
  #toFlushLate: Connection[] = [];
  #sweep: Timer | undefined;
  #hoardLook: Timer | undefined;
  /** Looks, one after the other, at which somebody waited for room. */
  #looksInNeed = 0;
  /** Of messages that have not come whole, over all connections. */
  #keptBytes = 0;
  #isClosing = false;
  #onAllClosed: () => void = () => {};

  constructor(methods: MethodTable, options: TransportOptions) {
    this.#methods = methods;
    this.#options = options;
    this.turn = new Turn(options.clock, () => this.#flush());
    this.#services = new Set([...methods.keys()].map((path) => path.slice(1, path.lastIndexOf("/"))));
    this.#listeners = new Listeners(
      options,
      (socket) => this.connect(socket, `${socket.remoteAddress ?? "unknown"}:${socket.remotePort ?? 0}`),
      () => this.#noteClosed(),
    );
    options.room?.onFull(() => this.#closeIdle());
  }

  get ports(): readonly number[] {
    return this.#listeners.ports;
  }

  listen(): Promise<number> {
    return this.#listeners.listen();
  }

  /** Serves a connection of HTTP/2 that somebody else accepted; its preface is still to come. */
  connect(socket: Duplex, peer: string): void {
    if (this.#isClosing) {
      socket.destroy();
      return;
    }
    const { clock, keepalive } = this.#options;
    const number = ++this.#lastNumber;
    this.#connections.set(number, new Connection(number, socket, peer, this.#options, this));
    this.#sweep ??= clock.every(Math.min(limits.livenessCheckIntervalMsMax, keepalive.intervalMs), () => {
      for (const connection of this.#connections.values()) connection.sweep();
    });
    this.#hoardLook ??= clock.every(HOARD_LOOK_MS, () => this.#endHoarders());
  }

  async close(graceMs: number, writesAnswered?: WritesAnswered): Promise<void> {
    this.#isClosing = true;
    this.#listeners.stopAccepting();
    for (const connection of this.#connections.values()) connection.goAway();
    if (graceMs > 0) {
      await this.#allClosed(graceMs);
      if (!this.#isEmpty) await writesAnswered?.();
      for (const connection of this.#connections.values())
        if (!connection.giveUpCalls()) connection.destroy();
      await this.#allClosed(limits.stopResponsesMsMax);
    }
    this.#sweep?.cancel();
    this.#sweep = undefined;
    this.#hoardLook?.cancel();
    this.#hoardLook = undefined;
    for (const connection of this.#connections.values()) connection.destroy();
    this.#listeners.closeConnections();
  }

  /** Resolves when no connection is left, of HTTP/1.1 neither, or after `msMax`. */
  async #allClosed(msMax: number): Promise<void> {
    if (this.#isEmpty) return;
    const allClosed = createDeferred<void>();
    this.#onAllClosed = allClosed.resolve;
    const timer = this.#options.clock.after(msMax, allClosed.resolve);
    await allClosed.promise;
    timer.cancel();
  }

  get #isEmpty(): boolean {
    return this.#connections.size === 0 && this.#listeners.openConnections === 0;
  }

  accept(host: StreamHost, id: number, head: RequestHead): WireStream | undefined {
    const options = this.#options;
    options.onHead?.(head);
    if (!head.isGrpc) {
      if (head.contentType?.startsWith("application/grpc") === true)
        return new RefusedCall(host, id, head, foreignType(head.contentType));
      if (options.onHttp1 === undefined) return new RefusedCall(host, id, head, [":status", "415"]);
      if (host.plainRequests >= limits.http2PlainRequestsMax) return undefined;
      return new HttpStream(host, id, head, options.onHttp1, options.clock, options.log);
    }
    const handler = this.#methods.get(head.path);
    // Not observed: the path is the caller's invention and would become a label of the metrics.
    if (handler === undefined) {
      return RefusedCall.withStatus(host, id, head, {
        code: grpcCode.unimplemented,
        text: unknownPathText(head.path, this.#services),
      });
    }
    return handler.kind === "unary"
      ? new UnaryCall(host, id, head, options, handler.handle)
      : new StreamCall(host, id, head, options, handler);
  }

  /** One write per connection and turn of the loop: what the turn's reads have asked is answered together. */
  requestFlush(connection: Connection): void {
    this.#toFlush.push(connection);
    if (this.#toFlush.length === 1) this.#options.clock.defer(this.#flush);
  }

  /**
   * Within a millisecond. grpc-go sends a PING with nearly every answer it reads, and each answer to one by itself is a
   * write here and a read there; the answer to the next call takes it along.
   */
  requestLateFlush(connection: Connection): void {
    this.#toFlushLate.push(connection);
    if (this.#toFlushLate.length === 1) this.#options.clock.after(LATE_FLUSH_MS, this.#flushLate);
  }

  onClosed(connection: Connection): void {
    this.#connections.delete(connection.number);
    this.#noteClosed();
  }

  #noteClosed(): void {
    if (this.#isClosing && this.#isEmpty) this.#onAllClosed();
  }

  keep(connection: Connection, bytes: number): boolean {
    this.#keptBytes += bytes;
    const mostBytes = roomForMessages(this.#options.messageBytesMax, limits.unfinishedRequestBytesMax);
    if (bytes <= 0 || this.#keptBytes <= mostBytes) return true;
    let heaviest = connection;
    for (const each of this.#connections.values()) if (each.keptBytes > heaviest.keptBytes) heaviest = each;
    if (heaviest === connection) return false;
    this.#options.log.warn("a connection was closed: it sends more requests than it ends", {
      peer: heaviest.peer,
      keptBytes: heaviest.keptBytes,
    });
    heaviest.endForMemory();
    return true;
  }

  /**
   * Where unread answers take all that they may, those go who read nothing, whoever has most of them first. A sound client may
   * have a slow line, and be alone with a list that is longer than that: it goes only when others have waited for it.
   */
  #endHoarders(): void {
    this.#looksInNeed = unreadAnswers.isFull && unreadAnswers.isAwaited ? this.#looksInNeed + 1 : 0;
    if (!unreadAnswers.isFull) return;
    const isNeeded = this.#looksInNeed > LOOKS_IN_NEED_MAX;
    const hoarders = this.#connections
      .values()
      .map((connection) => ({ connection, bytes: connection.hoardedBytes(isNeeded) }))
      .filter(({ bytes }) => bytes > 0)
      .sort((left, right) => right.bytes - left.bytes);
    for (const { connection, bytes } of hoarders) {
      if (!unreadAnswers.isHalfFull) return;
      this.#options.log.warn("a connection was closed: its peer asks for more than it reads", {
        peer: connection.peer,
        unreadBytes: bytes,
      });
      connection.endForMemory();
    }
  }

  /**
   * The oldest eighth of those without a call: sound clients come back when they have something to ask. Who was told before, and
   * has not gone, is closed: the same eighth would keep all others out for ever.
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
    // Whoever waits for the answer to a call goes before those who are told of events, of which there may be thousands.
    const later: Connection[] = [];
    for (const connection of connections) {
      if (connection.hasAnswer) connection.flush();
      else later.push(connection);
    }
    for (const connection of later) connection.flush();
  };

  readonly #flushLate = (): void => {
    const connections = this.#toFlushLate;
    this.#toFlushLate = [];
    for (const connection of connections) connection.flushLate();
  };
}
