/** Helpers for building and sending small HTTP responses on the peer port. */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import type { Clock } from "../../../lib/clock.ts";

/** An HTTP response whose entire body is in memory. */
export interface BufferedResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * How long a client may keep sending its request body after the response. Closing the connection sooner could
 * make it lose the response.
 */
const UNREAD_BODY_MS = 1_000;

export function jsonResponse(
  status: number,
  body: string,
  headers: BufferedResponse["headers"] = {},
): BufferedResponse {
  return { status, headers: { ...headers, "Content-Type": "application/json" }, body };
}

export function textResponse(
  status: number,
  text: string,
  headers: BufferedResponse["headers"] = {},
): BufferedResponse {
  return { status, headers: { ...headers, "Content-Type": "text/plain; charset=utf-8" }, body: `${text}\n` };
}

/**
 * Sends the response and discards any unread request body. Closes the connection if the body does not end
 * within UNREAD_BODY_MS.
 */
export function send(
  request: IncomingMessage,
  response: ServerResponse,
  { status, headers, body }: BufferedResponse,
  clock: Clock,
): void {
  if (response.headersSent || response.destroyed) return;
  response.writeHead(status, {
    ...headers,
    ...(status === 204 ? {} : { "Content-Length": Buffer.byteLength(body) }),
  });
  response.end(request.method === "HEAD" || status === 204 ? undefined : body);
  if (request.complete) return;
  request.resume();
  const timer = clock.after(UNREAD_BODY_MS, () => request.destroy());
  request.once("end", () => timer.cancel());
  request.once("close", () => timer.cancel());
}

/**
 * Writes the response directly to a socket that is detached from Node's HTTP parser, then closes the socket.
 */
export function sendRaw(socket: Duplex, { status, headers, body }: BufferedResponse): void {
  const lines = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    `Content-Length: ${Buffer.byteLength(body)}`,
    "Connection: close",
  ];
  socket.end(`${lines.join("\r\n")}\r\n\r\n${body}`);
  // Do not wait for a peer that keeps its side open.
  socket.once("finish", () => socket.destroy());
}
