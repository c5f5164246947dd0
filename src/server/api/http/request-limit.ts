/** Counts HTTP/1.1 connections and requests in the member's client memory, like gRPC connections and streams. */

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { bufferedChunksOf } from "../../../lib/node-internals.ts";
import {
  type ClientAccount,
  type ConnectionProtocol,
  costBytes,
  headerCostOf,
  SMALL_REQUEST_BYTES,
} from "../memory/client-account.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { Hold } from "../memory/memory-pool.ts";
import { acceptsEventStream, sendPlainError } from "./errors.ts";
import { isWebSocketHandshake } from "./io/upgrade.ts";

/** Overhead counted for each header name and each header value, in bytes. RFC 9113 counts 32 bytes per field. */
const STRING_OVERHEAD_BYTES = 16;

/** The memory of one request. It is released when the response has closed and the handler has finished. */
class RequestMemory {
  readonly #account: ClientAccount;
  readonly #bytes: number;
  /** One while the response is open, and one for each piece of unfinished work. */
  #userCount = 1;
  #isStream = false;
  #body: Hold | undefined;

  constructor(account: ClientAccount, bytes: number) {
    this.#account = account;
    this.#bytes = bytes;
  }

  holdUntil(work: Promise<unknown>): void {
    if (this.#userCount === 0) return;
    this.#userCount++;
    const release = (): void => this.release();
    work.then(release, release);
  }

  tryHoldBody(bytes: number): boolean {
    if (bytes <= SMALL_REQUEST_BYTES) return true;
    if (this.#userCount === 0) return false;
    this.#body ??= this.#account.openRunningRequest();
    return this.#account.pools.requests.tryAdd(this.#body, bytes);
  }

  /** Releases the body, which is one message of a stream, as soon as no work is pending. */
  releaseBodyWhenUnused(): void {
    this.#isStream = true;
    if (this.#userCount === 1) this.releaseBody();
  }

  releaseBody(): void {
    if (this.#body !== undefined) this.#account.pools.requests.release(this.#body);
    this.#body = undefined;
  }

  release(): void {
    if (--this.#userCount === 1 && this.#isStream) this.releaseBody();
    if (this.#userCount > 0) return;
    this.#account.releaseStream(this.#bytes);
    this.releaseBody();
  }
}

const requests = new WeakMap<ServerResponse, RequestMemory>();

/** Returns the memory of the request that `res` responds to, or undefined if the request was rejected. */
export function requestMemoryOf(res: ServerResponse): RequestMemory | undefined {
  return requests.get(res);
}

/** The unfinished requests of one connection, and an estimate of the input that Node buffers for it. */
class HttpConnection implements ConnectionProtocol {
  readonly open = new Map<IncomingMessage, RequestMemory>();
  /** Upper bound on the size of the incomplete headers in Node's parser, in bytes. */
  #headerBytes = 0;
  #latest: IncomingMessage | undefined;
  /** True if the chunk that is being parsed began in a request's body or contained the end of a request's headers. */
  #hasAdvanced = false;
  #isUpgraded = false;

  get inputBytes(): number {
    let bytes = this.#headerBytes;
    for (const req of this.open.keys()) {
      if (req.readableLength === 0) continue;
      bytes += req.readableLength + bufferedChunksOf(req) * costBytes.chunk;
    }
    return bytes;
  }

  onRequest(req: IncomingMessage): void {
    this.#latest = req;
    this.#hasAdvanced = true;
    this.#isUpgraded = isWebSocketHandshake(req);
  }

  /** Called after Node has parsed a chunk. Any part of the chunk may belong to the headers of the next request. */
  onParsed(chunkBytes: number): void {
    const isInBody = this.#isUpgraded || this.#latest?.complete === false;
    this.#headerBytes = isInBody ? 0 : chunkBytes + (this.#hasAdvanced ? 0 : this.#headerBytes);
    this.#hasAdvanced = isInBody;
    if (!isInBody) this.#latest = undefined;
  }
}

/** Counts the connections and requests of one HTTP server. */
export class RequestLimit {
  readonly #memory: ClientMemory;
  readonly #connections = new WeakMap<Duplex, HttpConnection>();

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  /** Starts counting a connection. Node's HTTP server must already have attached its parser. */
  addConnection(socket: Duplex): void {
    const connection = new HttpConnection();
    const account = this.#memory.accountOf(socket);
    this.#connections.set(socket, connection);
    // A pipelined response that never started does not emit "close".
    socket.once("close", () => {
      for (const request of connection.open.values()) request.release();
      connection.open.clear();
    });
    // An in-memory stream carries a request of an HTTP/2 connection, which counts its own input.
    if (!(socket instanceof Socket)) return;
    account.serve(socket, connection);
    socket.on("data", ({ length }: Buffer) => {
      connection.onParsed(length);
      account.measureInput();
    });
  }

  /**
   * Wraps a listener so that each request is counted. If there is no memory for a request, it gets status 503. An
   * EventSource is disconnected instead, because it retries after a network error but never after an error status.
   */
  wrap(listener: RequestListener): RequestListener {
    return (req, res) => {
      const connection = this.#connections.get(req.socket);
      if (connection === undefined || req.socket.destroyed) return;
      connection.onRequest(req);
      const account = this.#memory.accountOf(req.socket);
      const headerBytes = req.rawHeaders.reduce((sum, text) => sum + text.length + STRING_OVERHEAD_BYTES, 0);
      const bytes = costBytes.httpRequest + headerCostOf(headerBytes + (req.url?.length ?? 0));
      if (!account.tryOpenStream(bytes)) {
        // Behind an unfinished response, the rejection itself would have to wait in memory.
        if (acceptsEventStream(req) || res.socket === null) req.socket.destroy();
        else reject(res);
        return;
      }
      account.recordProgress(this.#memory.clock.nowMs());
      const request = new RequestMemory(account, bytes);
      requests.set(res, request);
      connection.open.set(req, request);
      res.once("close", () => {
        if (res.writableFinished && res.statusCode < 400) account.hasCompletedRequest = true;
        if (connection.open.delete(req)) request.release();
      });
      listener(req, res);
    };
  }
}

function reject(res: ServerResponse): void {
  res.shouldKeepAlive = false;
  res.setHeader("Retry-After", "1");
  sendPlainError(res, 503, "too many open requests; retry later");
}
