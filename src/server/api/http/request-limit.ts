/**
 * Counts HTTP/1.1 requests toward the same limit as gRPC streams, which bounds the memory that
 * open requests use.
 */

import type { RequestListener } from "node:http";
import type { Socket } from "node:net";
import { type StreamAccount, type StreamLimit, streamWeightOf } from "../stream-limit.ts";
import { acceptsEventStream, sendPlainError } from "./errors.ts";

/**
 * Number of gRPC streams that one HTTP/1.1 request with small headers counts as, in the server's limit on
 * open requests. An HTTP/1.1 request counts for more because it uses more memory.
 */
const REQUEST_WEIGHT = 4;
/**
 * Overhead counted for each header name and each header value, in bytes. RFC 9113 counts 32 bytes per header
 * field.
 */
const STRING_OVERHEAD_BYTES = 16;

/**
 * Records that the client on this socket has authenticated. When too many requests are open, the server
 * prefers to close anonymous connections, unless those hold only a small share of the requests. If the socket
 * carries a request that arrived over HTTP/2, the HTTP/2 connection counts as authenticated too.
 */
export function markAuthenticated(socket: Socket): void {
  socket.emit("authenticated");
}

/**
 * Wraps an HTTP listener so that each request counts toward the member's limit on open requests until its
 * response is closed. At the limit, the server either closes busier connections to free capacity or rejects the
 * new request with status 503. A rejected EventSource is disconnected instead, because it retries after a network
 * error but never after an error status.
 */
export function withinStreamLimit(listener: RequestListener, limit: StreamLimit): RequestListener {
  const accounts = new WeakMap<Socket, StreamAccount>();
  const openAccount = (socket: Socket): StreamAccount => {
    const account = limit.open(socket.remoteAddress ?? "unknown", () => socket.destroy());
    accounts.set(socket, account);
    // Release all of the socket's requests when it closes, because pipelined responses that never started do
    // not emit "close".
    socket.once("close", account.close);
    socket.once("authenticated", account.markAuthenticated);
    return account;
  };
  return (req, res) => {
    if (req.socket.destroyed) return;
    const account = accounts.get(req.socket) ?? openAccount(req.socket);
    const headerBytes = req.rawHeaders.reduce((sum, text) => sum + text.length + STRING_OVERHEAD_BYTES, 0);
    const weight = REQUEST_WEIGHT - 1 + streamWeightOf(headerBytes + (req.url?.length ?? 0));
    if (account.acquire(weight)) {
      res.once("close", () => account.release(weight));
      listener(req, res);
      return;
    }
    if (acceptsEventStream(req)) {
      req.socket.destroy();
      return;
    }
    res.shouldKeepAlive = false;
    res.setHeader("Retry-After", "1");
    sendPlainError(res, 503, "too many open requests; retry later");
  };
}
