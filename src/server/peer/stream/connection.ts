/**
 * A long-lived connection that carries Raft messages between two members. It is established with an HTTP
 * Upgrade request.
 */

import type { Socket } from "node:net";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { DecodeError, type ErrorName } from "../../../lib/errors.ts";
import { guardConnection } from "../../../lib/exceptions/connection-boundary.ts";
import type { Logger } from "../../../lib/logger.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { PeerHandler } from "../../node/index.ts";
import { type Message, messageType } from "../../raft/index.ts";
import { type PeerLimits, queueBytesMaxOf } from "../limits.ts";
import type { PeerMetrics } from "../peer-metrics.ts";
import type { Channel } from "../types.ts";
import { Calls } from "./calls.ts";
import { type CallFrame, decodeFrame, encodeFrame } from "./frame.ts";
import { PeerFrameReader } from "./frame-reader.ts";
import { StreamWriter } from "./stream-writer.ts";

/** A socket to another member on which the HTTP Upgrade handshake has succeeded. */
export interface UpgradedSocket {
  readonly socket: Socket;
  /** Bytes that followed the HTTP Upgrade handshake and have already been read from the socket. */
  readonly head: Buffer;
  readonly channel: Channel;
  /** The newest cluster version that the connected peer supports. */
  readonly versionKnown: number;
  /** The URL that this member dialled, or undefined if the peer dialled. */
  readonly url: string | undefined;
}

export interface ConnectionOptions extends UpgradedSocket {
  readonly peer: bigint;
  readonly self: bigint;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly metrics: PeerMetrics;
  readonly handler: Pick<PeerHandler, "receive" | "handleCall">;
  readonly onOversized: (message: Message) => void;
  /**
   * Called once when the connection closes. `isViolation` is true if the peer sent corrupt data or violated
   * the protocol.
   */
  readonly onClosed: (reason: string, isViolation: boolean) => void;
}

/** Message types that a member may forward to the leader on behalf of another member. */
const forwardedTypes = new Set<number>([messageType.prop, messageType.readIndex, messageType.transferLeader]);

/**
 * One connection to another member. It carries Raft messages and member-to-member RPCs in both directions.
 *
 * The member that opened the connection sends keepalive pings. Either member closes the connection if it
 * receives a corrupt or forbidden frame, or nothing for about `linkSilenceHeartbeatsMax` ping intervals.
 */
export class PeerConnection {
  readonly calls: Calls;
  readonly url: string | undefined;
  readonly versionKnown: number;
  readonly sinceMs: number;
  /** Time at which data last arrived from the peer. */
  heardMs: number;
  /** True once the peer has sent valid data on this connection, proving that the connection works. */
  hasWorked = false;
  readonly #options: ConnectionOptions;
  readonly #writer: StreamWriter;
  readonly #reader: PeerFrameReader;
  readonly #heartbeat: Timer;
  #state: "open" | "ending" | "closed" = "open";
  /**
   * Number of keepalive intervals since data last arrived from the peer. Counting intervals instead of
   * elapsed time keeps a pause of this process from looking like a silent peer.
   */
  #silentHeartbeats = 0;
  #pingsSent = 0;
  /** Time at which the outstanding ping was sent, or undefined if there is none. */
  #pingedAtMs: number | undefined;
  #lastPingReceived = 0;

  constructor(options: ConnectionOptions) {
    const { socket, peer, clock, limits, channel, log, metrics, handler, onOversized } = options;
    this.#options = options;
    this.url = options.url;
    this.versionKnown = options.versionKnown;
    this.sinceMs = clock.nowMs();
    this.heardMs = this.sinceMs;
    this.#writer = new StreamWriter(socket, {
      limits,
      queueBytesMax: queueBytesMaxOf(channel, limits),
      onOversized,
      onSent: (bytes) => {
        metrics.of(peer).sentBytes.value += bytes;
      },
    });
    this.#reader = new PeerFrameReader(limits.frameBytesMax, (payload) => this.#onFrame(payload));
    const boundary = guardConnection(socket, log);
    this.calls = new Calls({
      onException: (error) => boundary.fail(error),
      clock,
      limits,
      write: (frame) => this.#writeCall(frame),
      execute: (method, body) => handler.handleCall(peer, method, body),
      onFailure: (method, error) =>
        log.error("failed to handle an RPC from a peer", { peer: hexId(peer), method, error }),
    });
    this.#heartbeat = clock.every(limits.linkHeartbeatMs, () => boundary.run(() => this.#onHeartbeat()));
    socket.setNoDelay(true);
    socket.setTimeout(0);
    socket.on("error", (error) => this.close(error.message));
    for (const event of ["end", "close"])
      socket.on(event, () => this.close("the peer closed the connection"));
  }

  /** Starts reading from the socket and delivering messages to the handler. */
  start(): void {
    const { socket, head } = this.#options;
    if (head.length > 0) this.#onData(head);
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    this.#ping();
  }

  /** Queues a Raft message for the peer. Returns false if the queue is full or the connection is ending. */
  send(message: Message): boolean {
    return this.#state === "open" && this.#writer.enqueue(message);
  }

  /**
   * Begins a graceful shutdown: stops delivering incoming messages and flushes the send queue. The peer then
   * closes the connection.
   *
   * @param error - The error for pending calls (see `Calls.abort`).
   */
  end(error?: ErrorName): void {
    if (this.#state !== "open") return;
    this.#state = "ending";
    this.calls.abort(error);
    this.#writer.end();
  }

  close(reason: string, isViolation = false): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#heartbeat.cancel();
    this.#options.socket.destroy();
    this.calls.abort();
    this.#options.onClosed(reason, isViolation);
  }

  #writeCall(call: CallFrame): boolean {
    const { socket, limits, metrics, peer } = this.#options;
    if (this.#state !== "open" || socket.writableLength > limits.callQueueBytesMax) return false;
    const frame = encodeFrame({ messages: [], ping: 0, pong: 0, call });
    socket.write(frame);
    metrics.of(peer).sentBytes.value += frame.length;
    return true;
  }

  #onHeartbeat(): void {
    if (this.#state === "open") {
      // A ping cannot overtake a long frame on a slow link, so the arrival of any data is acknowledged too.
      if (this.#silentHeartbeats === 0) this.#writer.acknowledge(this.#lastPingReceived);
      this.#ping();
    }
    this.#silentHeartbeats++;
    if (this.#silentHeartbeats >= this.#options.limits.linkSilenceHeartbeatsMax)
      this.close("the peer did not respond in time");
  }

  #ping(): void {
    if (this.url === undefined || this.#pingedAtMs !== undefined) return;
    this.#pingedAtMs = this.#options.clock.nowMs();
    this.#writer.ping(++this.#pingsSent);
  }

  #onData(chunk: Buffer): void {
    if (this.#state !== "open") return;
    const { clock, metrics, peer } = this.#options;
    this.#silentHeartbeats = 0;
    this.heardMs = clock.nowMs();
    metrics.of(peer).receivedBytes.value += chunk.length;
    try {
      this.#reader.push(chunk);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.close(error.message, true);
    }
  }

  #onFrame(payload: Buffer): void {
    if (this.#state !== "open") return;
    const { limits, peer, self, channel, handler, metrics, clock } = this.#options;
    const { messages, ping, pong, call } = decodeFrame(payload, limits);
    checkMessages(messages, peer, self);
    this.hasWorked = true;
    if (ping > 0) {
      this.#lastPingReceived = ping;
      this.#writer.acknowledge(ping);
    }
    if (pong === this.#pingsSent && this.#pingedAtMs !== undefined) {
      // Measure the round-trip time on the urgent stream only. On the bulk stream it would include the time
      // spent sending entries.
      if (channel === "urgent")
        metrics.of(peer).roundTripSeconds.observe((clock.nowMs() - this.#pingedAtMs) / 1e3);
      this.#pingedAtMs = undefined;
    }
    if (messages.length > 0) handler.receive(messages);
    if (call !== undefined) this.calls.receive(call);
  }
}

/**
 * Validates Raft messages received from another member. Throws DecodeError if a message has the wrong sender
 * or recipient. Also throws for a snapshot message, because snapshots are sent over a separate connection.
 */
function checkMessages(messages: readonly Message[], peer: bigint, self: bigint): void {
  for (const { type, from, to } of messages) {
    if (to !== self) throw new DecodeError(`received a message addressed to another member (${hexId(to)})`);
    if (from !== peer && !forwardedTypes.has(type))
      throw new DecodeError(`received a message that claims to be from another member (${hexId(from)})`);
    if (type === messageType.snap)
      throw new DecodeError("received a snapshot message on a Raft stream, without the snapshot data");
  }
}
