/**
 * Limits the bytes and the CPU time of incoming TLS handshakes, so that clients that have not authenticated
 * cannot block a server's event loop.
 */

import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Server } from "node:tls";
import { afterIdleTimeout, type Clock } from "../lib/clock.ts";
import { boundaryOf } from "../lib/exceptions/connection-boundary.ts";
import { limits } from "../lib/limits.ts";
import { HandshakeInput } from "../lib/node-internals.ts";

/** Time that one step of a handshake may take without a pause after it. An RSA 4096 signature takes half of it. */
const STEP_MS_FREE = 20;
/** Time after which a busy server starts no further step in the same event-loop iteration. */
const STEPS_MS_MAX = 25;
/** Ratio of the pause after a longer step to the excess time. */
const PAUSE_FACTOR = 4;
const PAUSE_MS_MAX = 1_000;
const CLOSE_LISTENERS_MAX = 20;
/**
 * Handshakes are queued by their size in units of this many bytes. The cost of a certificate chain grows with its
 * size, so costly handshakes wait for each other and ordinary ones overtake them.
 */
const SIZE_CLASS_BYTES = 2_048;

/**
 * Runs handshake steps between other work. A step processes what one client has sent so far.
 *
 * A step takes a millisecond or more, so a thousand clients that reconnect together would otherwise delay Raft
 * heartbeats for longer than an election timeout. Each event-loop iteration runs one step. A busy server runs more, for
 * as long as the rest of the iteration took, but at most for `STEPS_MS_MAX`.
 */
class StepQueue {
  readonly clock: Clock;
  /** The waiting steps by port, client address and size. The lanes take turns. */
  readonly #lanes = new Map<string, Set<() => void>>();
  #isScheduled = false;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Queues `step`. Returns a function that removes it. */
  add(key: string, step: () => void): () => void {
    const lane = this.#lanes.get(key) ?? new Set();
    this.#lanes.set(key, lane.add(step));
    if (!this.#isScheduled) this.#deferRun();
    this.#isScheduled = true;
    return () => {
      if (lane.delete(step) && lane.size === 0) this.#lanes.delete(key);
    };
  }

  #deferRun(): void {
    const deferredAtMs = this.clock.nowMs();
    this.clock.defer(() => this.#run(Math.min(this.clock.nowMs() - deferredAtMs, STEPS_MS_MAX)));
  }

  /** Runs one step, and then more until `budgetMs` has passed or a step was slow. */
  #run(budgetMs: number): void {
    let nowMs = this.clock.nowMs();
    const endMs = nowMs + budgetMs;
    let startMs = nowMs;
    try {
      do {
        startMs = nowMs;
        this.#takeNext()?.();
        nowMs = this.clock.nowMs();
      } while (this.#lanes.size > 0 && nowMs < endMs && nowMs - startMs <= STEP_MS_FREE);
    } finally {
      const pauseMs = Math.min(PAUSE_FACTOR * (this.clock.nowMs() - startMs - STEP_MS_FREE), PAUSE_MS_MAX);
      if (pauseMs > 0) this.clock.after(pauseMs, () => this.#run(0));
      else if (this.#lanes.size > 0) this.#deferRun();
      else this.#isScheduled = false;
    }
  }

  #takeNext(): (() => void) | undefined {
    const [first] = this.#lanes;
    if (first === undefined) return undefined;
    const [key, lane] = first;
    const [step] = lane;
    lane.delete(step!);
    this.#lanes.delete(key);
    if (lane.size > 0) this.#lanes.set(key, lane);
    return step;
  }
}

/** All listeners of a member have the same clock. They share one queue, because they share the event loop. */
const queues = new WeakMap<Clock, StepQueue>();

/** The handshake of one connection, from the client's first bytes until it completes or the connection closes. */
class Handshake {
  readonly #socket: Socket;
  readonly #queue: StepQueue;
  readonly #begin: () => void;
  #input: HandshakeInput | undefined;
  /** Input that OpenSSL has not seen yet. */
  #waiting: Buffer[] = [];
  #fedBytes = 0;
  #isComplete = false;
  #dequeue: (() => void) | undefined;

  constructor(socket: Socket, queue: StepQueue, begin: () => void) {
    this.#socket = socket;
    this.#queue = queue;
    this.#begin = begin;
    socket.once("close", () => this.#dequeue?.());
    this.#enqueue(socket.readableLength);
  }

  #enqueue(waitingBytes: number): void {
    const socket = this.#socket;
    const sizeBytes = Math.min(this.#fedBytes + waitingBytes, limits.tlsHandshakeBytesMax);
    const key = `${socket.localPort} ${socket.remoteAddress} ${Math.floor(sizeBytes / SIZE_CLASS_BYTES)}`;
    const boundary = boundaryOf(socket);
    this.#dequeue ??= this.#queue.add(
      key,
      boundary === undefined ? this.#step : () => boundary.run(this.#step),
    );
  }

  readonly #step = (): void => {
    this.#dequeue = undefined;
    if (this.#socket.destroyed) return;
    if (!HandshakeInput.isSupported) {
      this.#begin();
      return;
    }
    this.#input ??= this.#start();
    const input = this.#input;
    const bytes = Buffer.concat(this.#waiting.splice(0));
    const allowed = bytes.subarray(0, limits.tlsHandshakeBytesMax - this.#fedBytes);
    this.#fedBytes += allowed.length;
    input.feed(allowed);
    // A TLS 1.3 client may send requests right behind its last handshake message.
    if (this.#isComplete) input.feed(bytes.subarray(allowed.length));
    else if (this.#fedBytes < limits.tlsHandshakeBytesMax) input.resume();
    else
      input.tlsSocket.destroy(
        new Error(
          `tls: the handshake exceeds ${limits.tlsHandshakeBytesMax} bytes; send fewer or smaller certificates`,
        ),
      );
  };

  #start(): HandshakeInput {
    const first: Buffer | null = this.#socket.read();
    if (first !== null) this.#waiting.push(first);
    const input = new HandshakeInput(this.#socket, this.#begin, (chunk) => {
      this.#waiting.push(chunk);
      this.#enqueue(chunk.length);
    });
    input.tlsSocket.prependOnceListener("secure", () => {
      this.#isComplete = true;
      joinSmallRecords(input.tlsSocket, this.#queue.clock);
      input.release();
    });
    return input;
  }
}

/**
 * Makes a TLS server process its handshakes in steps that share the event loop with other work, and close a
 * connection whose handshake exceeds `limits.tlsHandshakeBytesMax`. Call this before the server listens.
 *
 * A connection whose first bytes do not arrive within `idleTimeoutMs` is closed. Node's `handshakeTimeout`
 * starts only with the first step. If Node cannot divert a handshake's input, only the first step is queued.
 */
export function queueHandshakes<S extends Server>(server: S, clock: Clock, idleTimeoutMs: number): S {
  const listeners = server.listeners("connection");
  server.removeAllListeners("connection");
  const queue = queues.get(clock) ?? new StepQueue(clock);
  queues.set(clock, queue);
  if (!HandshakeInput.isSupported)
    server.prependListener("secureConnection", (socket) => joinSmallRecords(socket, clock));
  server.on("connection", (socket: Socket) => {
    // Each layer from the listener to OpenSSL waits for "close", which exceeds the count at which Node warns of a leak.
    socket.setMaxListeners(CLOSE_LISTENERS_MAX);
    const idleTimer = afterIdleTimeout(clock, idleTimeoutMs, () => socket.destroy());
    socket.on("error", () => {}); // A "close" event follows.
    socket.once("close", () => idleTimer.cancel());
    socket.once("readable", () => {
      idleTimer.cancel();
      // The client closed the connection without sending anything, as a TCP probe does.
      if (socket.readableLength === 0) return void socket.destroy();
      new Handshake(socket, queue, () => {
        for (const listener of listeners) listener.call(server, socket);
      });
    });
  });
  return server;
}

const SMALL_RECORD_BYTES = 8_192;
/** Number of small records that a connection delivers immediately in one event-loop iteration. */
const IMMEDIATE_RECORDS_MAX = 4;

/**
 * Joins the small TLS records of a connection. Node delivers each record as a separate chunk, thousands per read.
 * The servers let a small chunk skip their time slices, so a flood in small records would otherwise block them.
 *
 * The socket stops reading after a few small records in one event-loop iteration. The records that it has already
 * read are delivered as one chunk at the end of the iteration.
 */
function joinSmallRecords(socket: Duplex, clock: Pick<Clock, "defer">): void {
  const push = socket.push.bind(socket);
  let count = 0;
  let held: Buffer[] = [];
  let isFlushing = false;

  const flush = (): void => {
    if (held.length === 0) return;
    const joined = Buffer.concat(held);
    held = [];
    isFlushing = true;
    try {
      // The HTTP server wraps `push` too, and must see the joined chunk.
      if (!socket.destroyed) socket.push(joined);
    } finally {
      isFlushing = false;
    }
  };
  const endIteration = (): void => {
    count = 0;
    const boundary = boundaryOf(socket);
    if (boundary === undefined) flush();
    else boundary.run(flush);
  };

  socket.push = (chunk: Buffer | null) => {
    if (isFlushing) return push(chunk);
    if (chunk === null || chunk.length >= SMALL_RECORD_BYTES) {
      flush();
      return push(chunk);
    }
    if (count++ === 0) clock.defer(endIteration);
    if (count <= IMMEDIATE_RECORDS_MAX) return push(chunk);
    held.push(chunk);
    return false;
  };
}
