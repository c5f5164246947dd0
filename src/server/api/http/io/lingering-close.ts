/**
 * Closes an HTTP/1.1 connection in stages if its last response ends before the request (RFC 9112 section 9.6).
 * Input that arrives at a closed socket makes the kernel reset the connection. A client that reads only after it has
 * sent its request would then get a network error instead of the response.
 */

import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Replaces the socket's `destroySoon`, which Node calls after the last response. The replacement half-closes the
 * socket, and discards the rest of the current request for at most `bytesMax` bytes and `rejectedUploadMsMax`.
 */
export function lingerBeforeClose(
  socket: Socket,
  currentRequest: () => IncomingMessage | undefined,
  bytesMax: number,
  clock: Clock,
): void {
  const close = socket.destroySoon.bind(socket);
  socket.destroySoon = () => {
    const req = currentRequest();
    if (req === undefined || req.complete || socket.destroyed) return close();
    const timer = clock.after(limits.rejectedUploadMsMax, () => socket.destroy());
    socket.once("close", () => timer.cancel());
    let discardedBytes = 0;
    socket.on("data", ({ length }: Buffer) => {
      discardedBytes += length;
      if (req.complete || discardedBytes > bytesMax) socket.destroy();
    });
    req.resume();
    socket.end();
  };
}
