/**
 * Throttles incoming TLS handshakes, so that a burst of new connections does not block a server's event loop.
 */

import type { Socket } from "node:net";
import type { Server } from "node:tls";
import { afterIdleTimeout, type Clock } from "../lib/clock.ts";

/**
 * Makes a TLS server start only one handshake per event-loop iteration, in the order in which the clients'
 * first bytes arrived. Call this before the server listens.
 *
 * A handshake takes a millisecond or more, so a thousand clients that reconnect together would otherwise
 * delay Raft heartbeats for longer than an election timeout. A connection whose first bytes do not arrive
 * within `idleTimeoutMs` is closed. Node's `handshakeTimeout` starts only after the first bytes have arrived.
 */
export function queueHandshakes<S extends Server>(server: S, clock: Clock, idleTimeoutMs: number): S {
  const begin = server.listeners("connection");
  server.removeAllListeners("connection");
  const waiting: Socket[] = [];

  const beginNext = (): void => {
    let socket = waiting.shift();
    while (socket?.destroyed === true) socket = waiting.shift();
    if (waiting.length > 0) clock.defer(beginNext);
    if (socket !== undefined) for (const listener of begin) listener.call(server, socket);
  };

  server.on("connection", (socket: Socket) => {
    const idleTimer = afterIdleTimeout(clock, idleTimeoutMs, () => socket.destroy());
    socket.on("error", () => {}); // A "close" event follows.
    socket.once("close", () => idleTimer.cancel());
    socket.once("readable", () => {
      idleTimer.cancel();
      if (waiting.push(socket) === 1) clock.defer(beginNext);
    });
  });
  return server;
}
