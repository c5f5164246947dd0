/**
 * Makes HTTP/1.1 pipelining safe, in which a client sends several requests on one connection without waiting
 * for the responses.
 */

import type { RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { limits } from "../../../../lib/limits.ts";

interface Connection {
  last: ServerResponse;
  /** Number of requests received on this HTTP connection whose responses have not finished yet. */
  open: number;
}

/**
 * Wraps a listener so that the requests of one connection run one at a time.
 *
 * Node dispatches pipelined requests concurrently and only orders the responses, so a read could miss the
 * write sent before it (RFC 9112, section 9.3.2). A connection with more than
 * `limits.httpPipelinedRequestsMax` unfinished requests is closed.
 */
export function inRequestOrder(listener: RequestListener): RequestListener {
  const connections = new WeakMap<Socket, Connection>();
  return (req, res) => {
    const { socket } = req;
    const connection = connections.get(socket) ?? { last: res, open: 0 };
    const before = connection.last;
    connection.last = res;
    connection.open += 1;
    connections.set(socket, connection);
    if (connection.open > limits.httpPipelinedRequestsMax) {
      socket.destroy();
      return;
    }
    res.once("close", () => {
      connection.open -= 1;
    });
    // The first request on a connection starts immediately. A pipelined request starts when the previous
    // response has closed.
    if (connection.open === 1) {
      listener(req, res);
      return;
    }
    before.once("close", () => {
      // Skip a queued request if the client has disconnected.
      if (!socket.destroyed) listener(req, res);
    });
  };
}
