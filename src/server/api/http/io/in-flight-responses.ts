/**
 * Supports graceful shutdown of the HTTP server for clients, so that responses that are still being sent are
 * not cut off.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { limits } from "../../../../lib/limits.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { WaitForPendingWrites } from "../../transport/transport.ts";

const knownResults = new WeakSet<ServerResponse>();

/**
 * Marks an HTTP response whose result is known and only has to be sent. A graceful shutdown gives such a
 * response extra time, because it may acknowledge a write.
 */
export function markResultKnown(res: ServerResponse): void {
  knownResults.add(res);
}

const shuttingDown = new WeakSet<ServerResponse>();

/**
 * Calls `fn` when the HTTP server begins to shut down, or immediately if it already has. A response that never
 * ends by itself uses this, so that it does not delay the shutdown.
 */
export function onShutdown(res: ServerResponse, fn: () => void): void {
  if (shuttingDown.has(res)) fn();
  else res.on("shutdown", fn);
}

function announceShutdown(res: ServerResponse): void {
  res.shouldKeepAlive = false;
  shuttingDown.add(res);
  res.emit("shutdown");
}

/**
 * Tracks an HTTP server's connections and the responses that have not been fully sent, so that shutdown can
 * wait for them.
 *
 * Node's own tracking is not enough. It considers a connection idle as soon as the response has been ended,
 * and closes it on shutdown even if much of the response is still buffered.
 */
export class InFlightResponses {
  readonly #memory: ClientMemory;
  /**
   * The unfinished HTTP responses of each connection. A connection's whole entry is removed when it closes,
   * because Node emits no "close" event for a pipelined response that never started.
   */
  readonly #connections = new Map<Duplex, Set<ServerResponse>>();
  #isClosing = false;
  #onAllClosed: () => void = () => {};

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  addConnection(socket: Duplex): void {
    this.#connections.set(socket, new Set());
    socket.once("close", () => {
      this.#connections.delete(socket);
      if (this.#connections.size === 0) this.#onAllClosed();
    });
  }

  add({ socket }: IncomingMessage, res: ServerResponse): void {
    const responses = this.#connections.get(socket);
    if (responses === undefined) return;
    responses.add(res);
    if (this.#isClosing) announceShutdown(res);
    // The response is complete. Bytes that the socket has not accepted yet stay in memory and count against
    // the budget for unread responses.
    res.once("prefinish", () => {
      if (res.writableLength === 0) return;
      const account = this.#memory.accountOf(socket);
      const bytes = res.writableLength;
      account.addUnread(bytes);
      res.once("close", () => account.addUnread(-bytes));
    });
    res.once("close", () => {
      responses.delete(res);
      if (this.#isClosing && responses.size === 0) socket.end(() => socket.destroy());
    });
  }

  /** Returns the oldest request on this connection whose response has not closed. */
  currentRequest(socket: Duplex): IncomingMessage | undefined {
    const [res] = this.#connections.get(socket) ?? [];
    return res?.req;
  }

  /** Returns whether a response on this connection has started and not yet ended. */
  isResponding(socket: Duplex): boolean {
    for (const res of this.#connections.get(socket) ?? [])
      if (res.headersSent && !res.writableEnded) return true;
    return false;
  }

  /** Closes keep-alive connections that have served a request and have no response in flight. */
  closeIdle(): void {
    for (const [socket, responses] of this.#connections)
      if (hasSentBytes(socket) && responses.size === 0) socket.destroy();
  }

  /**
   * Closes all HTTP connections. If `graceMs` is 0, they are closed at once.
   *
   * Otherwise, it first waits up to `graceMs` for running requests to finish, and then briefly for pending
   * key-value writes. Finally, it drops unfinished responses and allows a limited time for sending the
   * finished ones.
   */
  async close(graceMs: number, writesSettled?: WaitForPendingWrites): Promise<void> {
    this.#isClosing = true;
    for (const responses of this.#connections.values()) for (const res of responses) announceShutdown(res);
    this.#closeUnused();
    if (graceMs > 0) {
      await this.#allClosed(graceMs);
      if (this.#connections.size > 0) await writesSettled?.();
      for (const responses of this.#connections.values())
        for (const res of responses) if (!res.writableEnded && !knownResults.has(res)) responses.delete(res);
      this.#closeUnused();
      await this.#allClosed(limits.stopResponsesMsMax);
    }
    for (const socket of this.#connections.keys()) socket.destroy();
  }

  #closeUnused(): void {
    for (const [socket, responses] of this.#connections) if (responses.size === 0) socket.destroy();
  }

  async #allClosed(msMax: number): Promise<void> {
    if (this.#connections.size === 0) return;
    const allClosed = Promise.withResolvers<void>();
    this.#onAllClosed = allClosed.resolve;
    const timer = this.#memory.clock.after(msMax, allClosed.resolve);
    await allClosed.promise;
    timer.cancel();
  }
}

/** Returns whether any bytes have been written to the connection. */
export function hasSentBytes(socket: Duplex): boolean {
  const { bytesWritten } = socket as Partial<Socket>;
  return bytesWritten !== undefined && bytesWritten > 0;
}
