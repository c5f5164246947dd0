/**
 * Passes WebSocket handshakes for the JSON gateway through the same limits, checks and routes as other HTTP
 * requests.
 */

import { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/**
 * The WebSocket handshake requests whose sockets Node's HTTP server has handed over with its "upgrade" event.
 */
const handshakes = new WeakSet<IncomingMessage>();

/**
 * A request that Node treats as a protocol upgrade only if it asks for a WebSocket on a path of the gateway, or
 * if its method is CONNECT.
 *
 * Once a server listens for "upgrade", Node stops parsing every request that has an Upgrade header. That would
 * lose the body of a POST from a client that merely offers HTTP/2, as Java's does. Node 20 has no option to
 * decide per request, but its parser sets and then reads the `upgrade` property.
 */
export class SelectiveUpgradeRequest extends IncomingMessage {
  declare isUpgradeOffered: boolean | null;

  get upgrade(): boolean {
    if (this.isUpgradeOffered !== true) return false;
    if (this.method === "CONNECT") return true;
    const isGateway = /^\/v3(?:beta)?\//.test(this.url ?? "");
    return isGateway && this.method === "GET" && this.headers.upgrade?.toLowerCase() === "websocket";
  }

  set upgrade(isOffered: boolean | null) {
    this.isUpgradeOffered = isOffered;
  }
}

/**
 * Creates the response object for a WebSocket handshake. Ending the response rejects the handshake and closes
 * the connection. If the handshake is accepted, the response stays open and emits "close" with the connection,
 * so the request limit and shutdown treat the WebSocket like any other stream.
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
