/**
 * Passes WebSocket handshakes for the JSON gateway through the same limits, checks and routes as other HTTP
 * requests.
 */

import { type IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/**
 * The WebSocket handshake requests whose sockets Node's HTTP server has handed over with its "upgrade" event.
 */
const handshakes = new WeakSet<IncomingMessage>();

/**
 * Returns whether Node should honour a request's Upgrade header, which it should only for a WebSocket handshake
 * on a path of the JSON gateway.
 *
 * Otherwise Node would stop parsing every request that has an Upgrade header, and lose the body of a POST
 * from a client that merely offers HTTP/2.
 */
export function shouldUpgrade({ method, url = "", headers }: IncomingMessage): boolean {
  return /^\/v3(?:beta)?\//.test(url) && method === "GET" && headers.upgrade?.toLowerCase() === "websocket";
}

/**
 * Creates an HTTP response object for a WebSocket handshake, so that the handshake can be routed like any
 * other request. Ending the response rejects the handshake and closes the connection.
 *
 * @param head - The bytes that followed the handshake on the connection.
 */
export function handshakeResponse(req: IncomingMessage, head: Buffer): ServerResponse {
  const socket: Socket = req.socket;
  handshakes.add(req);
  // Node has removed its own listeners from the socket.
  socket.on("error", () => {}).on("timeout", () => socket.destroy());
  if (head.length > 0) socket.unshift(head);
  const res = new ServerResponse(req);
  res.shouldKeepAlive = false;
  res.assignSocket(socket);
  res.once("finish", () => socket.resume().end(() => socket.destroy()));
  return res;
}

/** Returns whether the request asks for a WebSocket and its connection is available for one. */
export function isWebSocketHandshake(req: IncomingMessage): boolean {
  return handshakes.has(req);
}
