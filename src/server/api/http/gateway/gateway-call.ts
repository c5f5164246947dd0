/**
 * Presents a JSON gateway request to the gRPC handlers as a call, and converts their results and errors to
 * JSON.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { toJson } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { DecodeError, grpcCode, StatusError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { type CallStatus, toStatus } from "../../transport/status.ts";
import type { CallContext } from "../../transport/transport.ts";
import { HttpError, sendBody, statusByCode } from "../errors.ts";
import { markAuthenticated } from "../request-limit.ts";

/**
 * For this long after an HTTP request starts, a client that half-closes its connection is assumed to be
 * waiting for the response, as `nc` does. After that, a half-close is taken to mean that the client has given
 * up. Streaming calls and calls that wait for a lock or election get no such grace period.
 */
const HALF_CLOSE_GRACE_MS = 500;

/** Returns whether the client of an HTTP request that began `elapsedMs` ago has stopped waiting for the response. */
export function hasClientLeft(socket: Socket, elapsedMs: number): boolean {
  return socket.destroyed || (socket.readableEnded && elapsedMs >= HALF_CLOSE_GRACE_MS);
}

/** The context of a gRPC call that arrived as an HTTP request. */
export class GatewayCall implements CallContext {
  readonly metadata: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
  readonly peer: string;
  isCancelled = false;
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #listeners: (() => void)[] = [];

  /**
   * Creates the call context of an HTTP request. `onTimeout` is called when the client's deadline
   * (`grpc-timeout`) passes.
   */
  constructor(
    req: IncomingMessage,
    res: ServerResponse,
    timeoutMs: number | undefined,
    clock: Clock,
    onTimeout: () => void,
  ) {
    this.metadata = metadataOf(req);
    this.timeoutMs = timeoutMs;
    this.peer = `${req.socket.remoteAddress}:${req.socket.remotePort}`;
    const { socket } = req;
    this.#socket = socket;
    this.#clock = clock;
    this.#startMs = clock.nowMs();
    const onHalfClose = (): void => {
      if (this.#listeners.length > 0) this.#cancel();
    };
    socket.once("end", onHalfClose);
    // An idle socket is normal while the client waits for a response, for example for a lock. TCP keepalive
    // detects a client that has disappeared.
    res.on("timeout", () => {
      if (res.headersSent) socket.destroy();
      else socket.setKeepAlive(true, limits.httpSocketIdleTimeoutMs);
    });
    const timer =
      this.timeoutMs === undefined
        ? undefined
        : clock.after(this.timeoutMs, () => {
            // Report the timeout first, or the handler would respond with "cancelled".
            onTimeout();
            this.#cancel();
          });
    res.once("close", () => {
      timer?.cancel();
      socket.off("end", onHalfClose);
      // The handler must also be notified if the gateway itself ended the stream.
      this.#cancel();
    });
  }

  get isAbandoned(): boolean {
    const elapsedMs = this.#clock.nowMs() - this.#startMs;
    const isLate = this.timeoutMs !== undefined && elapsedMs >= this.timeoutMs;
    return this.isCancelled || isLate || hasClientLeft(this.#socket, elapsedMs);
  }

  /**
   * Registers a listener that runs when this JSON gateway call is cancelled.
   *
   * Once a listener is registered, the call is also cancelled if the client half-closes its TCP connection.
   * This lets long-running calls such as Watch notice that the client has gone. Calls without a listener
   * still get their response after a half-close.
   */
  onCancel(fn: () => void): void {
    if (this.#socket.readableEnded) this.#cancel();
    if (this.isCancelled) fn();
    else this.#listeners.push(fn);
  }

  markAuthenticated(): void {
    markAuthenticated(this.#socket);
  }

  #cancel(): void {
    this.isCancelled = true;
    for (const listener of this.#listeners.splice(0)) listener();
  }
}

/** Builds the call's metadata from the `Authorization` header and the `Grpc-Metadata-*` headers. */
function metadataOf({ headers }: IncomingMessage): Map<string, string> {
  const metadata = new Map<string, string>();
  for (const [name, value] of Object.entries(headers)) {
    const key = name.startsWith("grpc-metadata-") ? name.slice("grpc-metadata-".length) : undefined;
    if (key !== undefined && value !== undefined) metadata.set(key, String(value));
  }
  const { authorization } = headers;
  if (authorization !== undefined) metadata.set("authorization", authorization.replace(/^Bearer /i, ""));
  return metadata;
}

/**
 * Converts a protobuf message to JSON. Throws StatusError if the message is so large that this would block
 * the event loop.
 */
export function jsonText(type: string, message: Buffer): string {
  const { httpGatewayResponseBytesMax: bytesMax, httpGatewayResponseMessagesMax: messagesMax } = limits;
  const json = message.length > bytesMax ? undefined : toJson(type, message, messagesMax);
  if (json !== undefined) return JSON.stringify(json);
  const text = `the response exceeds the JSON gateway's limit of ${messagesMax} entries (such as keys) or ${bytesMax} bytes; request fewer keys at a time, or use gRPC`;
  throw new StatusError(grpcCode.resourceExhausted, text);
}

/** Maps an error to the gRPC status that the JSON gateway reports to the client. Rethrows AssertionError. */
export function statusOf(error: unknown, log: Logger): CallStatus {
  // Here a decoding error means that the client's request body is malformed or too large, so it is reported
  // as an invalid argument.
  if (error instanceof DecodeError) return { code: grpcCode.invalidArgument, text: error.message };
  if (error instanceof HttpError) {
    const isTooLarge = error.status === 413;
    return { code: isTooLarge ? grpcCode.resourceExhausted : grpcCode.unavailable, text: error.message };
  }
  return toStatus(error, log);
}

export const errorBody = ({ code, text }: CallStatus): string => JSON.stringify({ code, message: text });

export function sendStatus(res: ServerResponse, status: CallStatus): void {
  if (res.headersSent) return;
  res.statusCode = statusByCode[status.code];
  sendBody(res, "application/json", errorBody(status));
}
