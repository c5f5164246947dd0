import type { Socket } from "node:net";
import type { Server } from "node:tls";
import { afterIdleTimeout, type Clock } from "../lib/clock.ts";

/**
 * Has a TLS server that does not listen yet begin one handshake in each turn of the event loop, in the order in which
 * the clients' first bytes came. A handshake takes a millisecond or more: of a thousand clients that come back at once, the
 * last would keep the heartbeats waiting for longer than an election timeout. Who sends nothing within `silenceMsMax` is
 * cut off; handshakeTimeout counts from the first bytes.
 */
export function queueHandshakes<S extends Server>(server: S, clock: Clock, silenceMsMax: number): S {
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
    const silence = afterIdleTimeout(clock, silenceMsMax, () => socket.destroy());
    socket.on("error", () => {}); // 'close' follows
    socket.once("close", () => silence.cancel());
    socket.once("readable", () => {
      silence.cancel();
      if (waiting.push(socket) === 1) clock.defer(beginNext);
    });
  });
  return server;
}
