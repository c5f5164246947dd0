/** What one client connection holds of its member's memory. Every protocol on the connection uses the same account. */

import type { Duplex } from "node:stream";
import { limits } from "../../../lib/limits.ts";
import { sentBytesOf, setKernelReading } from "../../../lib/node-internals.ts";
import type { Hold, MemoryPool } from "./memory-pool.ts";
import type { Reader, ResponsePool } from "./response-pool.ts";

/** Estimated memory of each kind of object, in bytes. */
export const costBytes = {
  socket: 8_192,
  tls: 32_768,
  /** The HPACK tables, the cache of header blocks and the record of closed streams. */
  http2: 8_192,
  /** A stream with ordinary headers, a small request and a small response. */
  stream: 4_096,
  /** The same for Node's HTTP server. */
  httpRequest: 16_384,
  /** One Buffer object or queued write, apart from its content. */
  chunk: 256,
} as const;

/** A request up to this size is covered by the cost of its stream, so it is never rejected for lack of memory. */
export const SMALL_REQUEST_BYTES = 2_048;

/** Returns the memory that parsed headers take beyond the cost of their stream. */
export function headerCostOf(headerBytes: number): number {
  return headerBytes < 1_024 ? 0 : 2 * headerBytes;
}

export interface Pools {
  readonly connections: MemoryPool;
  readonly requests: MemoryPool;
  readonly responses: ResponsePool;
  readonly isAuthEnabled: () => boolean;
  /** Called when a connection has been closed to free its memory. */
  onEvicted(): void;
}

/** What the protocol on a connection tells the account about its buffers. */
export interface ConnectionProtocol {
  /** Memory of the input that has been read from the socket but not yet passed to a request, in bytes. */
  readonly inputBytes: number;
  /** True if responses wait for the client outside the socket, for example for flow-control credit. */
  readonly hasQueuedOutput?: boolean;
  /** Tells the client why its connection is about to be destroyed. */
  closeForMemory?(): void;
}

export class ClientAccount implements Reader {
  readonly host: string;
  readonly pools: Pools;
  readonly reading = { sentBytes: 0, stalledChecks: 0 };
  isTrusted = false;
  isClosed = false;
  hasCompletedRequest = false;
  #hasLostRequest = false;
  /** The socket that the protocol uses. With TLS, it is layered on the one that was accepted. */
  #socket: Duplex;
  #protocol: ConnectionProtocol | undefined;
  readonly #accepted: Duplex;
  readonly #open: Hold;
  readonly #unread: Hold<Reader>;
  #fixedBytes = 0;
  #inputBytes = 0;

  constructor(accepted: Duplex, host: string, pools: Pools) {
    this.host = host;
    this.pools = pools;
    this.#accepted = accepted;
    this.#socket = accepted;
    const evict = (): void => this.evict();
    this.#open = pools.connections.open(this, evict);
    this.#unread = pools.responses.open(this, evict);
  }

  get isSuspect(): boolean {
    return !this.isTrusted && this.pools.isAuthEnabled();
  }

  get isProven(): boolean {
    return this.hasCompletedRequest && !this.#hasLostRequest;
  }

  onDropped(): void {
    this.#hasLostRequest = true;
  }

  /** Records the protocol that serves the connection from now on. */
  serve(socket: Duplex, protocol: ConnectionProtocol): void {
    this.#socket = socket;
    this.#protocol = protocol;
  }

  /** Counts memory that the connection needs for as long as it is open. Other connections may be closed for it. */
  addFixed(bytes: number): void {
    if (this.isClosed) return;
    this.#fixedBytes += bytes;
    this.pools.connections.add(this.#open, bytes);
    this.pools.connections.enforceLimit();
  }

  /** Updates the count of buffered input. This or another connection may be closed as a result. */
  measureInput(): void {
    if (this.isClosed) return;
    const measured = (this.#protocol?.inputBytes ?? 0) + this.#socket.readableLength;
    const bytes = measured > SMALL_REQUEST_BYTES ? measured : 0;
    const addedBytes = bytes - this.#inputBytes;
    if (addedBytes === 0) return;
    this.#inputBytes = bytes;
    this.pools.connections.add(this.#open, addedBytes);
    if (addedBytes > 0) this.pools.connections.enforceLimit();
  }

  /** Counts a new stream or HTTP request. Returns false if it must be rejected. */
  tryOpenStream(bytes: number): boolean {
    return this.pools.connections.tryAdd(this.#open, bytes);
  }

  /** Stops counting a stream. Call this when its handler has finished, which may be after the connection has closed. */
  releaseStream(bytes: number): void {
    this.pools.connections.add(this.#open, -bytes);
  }

  /** Records that the connection is in use, so that idle ones are closed before it. */
  recordProgress(nowMs: number): void {
    this.#open.progressAtMs = nowMs;
  }

  /**
   * Creates the hold for a complete request that a handler is about to use. Dropping it closes the connection, because
   * the request may already have taken effect. It is not dropped before an ordinary request would have finished, unless
   * the client is a suspect, whose queued logins could otherwise occupy the whole pool.
   */
  openRunningRequest(): Hold {
    const hold = this.pools.requests.open(this, () => this.evict());
    if (!this.isSuspect) hold.progressAtMs += limits.runningRequestProtectedMs;
    return hold;
  }

  /** Memory of the connection, its streams and its unread responses, in bytes. */
  get heldBytes(): number {
    return this.#open.bytes + this.#unread.bytes;
  }

  get unreadBytes(): number {
    return this.#unread.bytes;
  }

  /** Counts responses that the client has not read yet. A negative number releases them, and so does closing. */
  addUnread(bytes: number): void {
    if (!this.isClosed && bytes !== 0) this.pools.responses.add(this.#unread, bytes);
  }

  get sentBytes(): number {
    return sentBytesOf(this.#accepted);
  }

  /** Leaves input in the kernel until `resumeReading`. */
  suspendReading(): void {
    if (!this.isClosed) setKernelReading(this.#accepted, false);
  }

  resumeReading(): void {
    if (!this.isClosed) setKernelReading(this.#accepted, true);
  }

  get isBlocking(): boolean {
    return this.#socket.writableLength > 0 || this.#protocol?.hasQueuedOutput === true;
  }

  /** Closes the connection immediately, to free its memory. */
  evict(): void {
    if (this.isClosed) return;
    this.close();
    this.#protocol?.closeForMemory?.();
    this.#socket.destroy();
    // A destroyed socket keeps its unread input, and stays referenced for as long as it waits for its turn to be read.
    this.#socket.removeAllListeners("data");
    while (this.#socket.read() !== null);
    this.pools.onEvicted();
  }

  /** Releases everything except the streams and requests, which their handlers release. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    const { connections, responses } = this.pools;
    connections.add(this.#open, -this.#fixedBytes - this.#inputBytes);
    connections.abandon(this.#open);
    responses.release(this.#unread);
  }
}
