import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { toJson } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { DecodeError, grpcCode, StatusError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Log } from "../../../../lib/logger.ts";
import { type CallStatus, toStatus } from "../../transport/status.ts";
import type { CallContext } from "../../transport/transport.ts";
import { HttpError, sendBody, statusByCode } from "../errors.ts";
import { markAuthenticated } from "../request-limit.ts";

/**
 * How long a request on a half-closed connection still counts as awaited. A client that times out and one that only shuts down its
 * sending side after the request (as `nc` does) look the same to the server.
 */
const HALF_CLOSE_GRACE_MS = 500;

/** Returns whether the client of an HTTP request that began `elapsedMs` ago has stopped waiting for the response. */
export function hasClientLeft(socket: Socket, elapsedMs: number): boolean {
  return socket.destroyed || (socket.readableEnded && elapsedMs >= HALF_CLOSE_GRACE_MS);
}

/** A gRPC call that came as an HTTP request. */
export class GatewayCall implements CallContext {
  readonly metadata: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
  readonly peer: string;
  isCancelled = false;
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #listeners: (() => void)[] = [];

  /** `onTimeout`: the caller's own deadline has passed. */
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
    // That nothing moves for long is no fault while the client waits, perhaps for a lock: one that has gone is found by TCP.
    res.on("timeout", () => {
      if (res.headersSent) socket.destroy();
      else socket.setKeepAlive(true, limits.httpSocketIdleTimeoutMs);
    });
    const timer =
      this.timeoutMs === undefined
        ? undefined
        : clock.after(this.timeoutMs, () => {
            // Before the handler hears of it, and says that it was cancelled.
            onTimeout();
            this.#cancel();
          });
    res.once("close", () => {
      timer?.cancel();
      socket.off("end", onHalfClose);
      // A stream may have been ended from this side, and its handler does not know.
      this.#cancel();
    });
  }

  get isAbandoned(): boolean {
    const elapsedMs = this.#clock.nowMs() - this.#startMs;
    const isLate = this.timeoutMs !== undefined && elapsedMs >= this.timeoutMs;
    return this.isCancelled || isLate || hasClientLeft(this.#socket, elapsedMs);
  }

  /**
   * Who shuts its side down may still read, and gets what can be answered now. Most who do so have gone: what waits for something
   * to happen, and so listens here, has to end.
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

/** The token, and what the caller wants to have as metadata. */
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

/** The JSON of a message. Throws StatusError for one that would hold the event loop for too long. */
export function jsonText(type: string, message: Buffer): string {
  const { httpGatewayAnswerBytesMax: bytesMax, httpGatewayAnswerMessagesMax: messagesMax } = limits;
  const json = message.length > bytesMax ? undefined : toJson(type, message, messagesMax);
  if (json !== undefined) return JSON.stringify(json);
  const text = `the answer has more than ${messagesMax} keys, or ${bytesMax} bytes: ask for less at a time, or over gRPC`;
  throw new StatusError(grpcCode.resourceExhausted, text);
}

/** What came of the call, as etcd's gateway says it. AssertionError passes through. */
export function statusOf(error: unknown, log: Log): CallStatus {
  // What the caller wrote is at fault, not what a client has encoded.
  if (error instanceof DecodeError) return { code: grpcCode.invalidArgument, text: error.message };
  if (error instanceof HttpError) {
    const isFull = error.status === 413;
    return { code: isFull ? grpcCode.resourceExhausted : grpcCode.unavailable, text: error.message };
  }
  return toStatus(error, log);
}

export const errorBody = ({ code, text }: CallStatus): string => JSON.stringify({ code, message: text });

export function sendStatus(res: ServerResponse, status: CallStatus): void {
  if (res.headersSent) return;
  res.statusCode = statusByCode[status.code];
  sendBody(res, "application/json", errorBody(status));
}
