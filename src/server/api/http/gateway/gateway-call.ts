/**
 * Presents a JSON gateway request to the gRPC handlers as a call, and converts their errors to JSON.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../../../lib/clock.ts";
import { DecodeError, type GrpcCode, grpcCode } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { type Logger, silentLogger } from "../../../../lib/logger.ts";
import { remoteAddressOf } from "../../../../lib/remote-address.ts";
import type { ClientAccount } from "../../memory/client-account.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { type CallStatus, deadlineExceeded, toStatus } from "../../transport/status.ts";
import type { CallContext, TransportObserver } from "../../transport/transport.ts";
import { closeOnException, HttpError, sendBody, statusByCode } from "../errors.ts";
import { tooSlow } from "../io/body.ts";
import { requestMemoryOf } from "../request-limit.ts";
import { metadataOf } from "./caller.ts";

/**
 * For this long after an HTTP request starts, a client that half-closes its connection is assumed to be
 * waiting for the response, as `nc` does. After that, a half-close is taken to mean that the client has given
 * up. Streaming calls and calls that wait for a lock or election get no such grace period.
 */
const HALF_CLOSE_GRACE_MS = 500;

/** Returns whether the client of an HTTP request that began `elapsedMs` ago has stopped waiting for the response. */
function hasClientLeft(socket: Socket, elapsedMs: number): boolean {
  return socket.destroyed || (socket.readableEnded && elapsedMs >= HALF_CLOSE_GRACE_MS);
}

export interface GatewayCallOptions {
  /** Path of the gRPC method, such as "/etcdserverpb.KV/Range". */
  readonly path: string;
  /** The metadata of the call. By default it is taken from the request headers, as in grpc-gateway. */
  readonly metadata?: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
  /**
   * The common name of the client certificate. Undefined if there is none, or if the JSON gateway must not
   * use it as the user name.
   */
  readonly commonName: string | undefined;
  readonly observer: TransportObserver;
  readonly memory: ClientMemory;
}

/** The context of a gRPC call that arrived as an HTTP request. It reports the call to the gRPC metrics. */
export class GatewayCall implements CallContext {
  readonly req: IncomingMessage;
  readonly metadata: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
  readonly peer: string;
  readonly commonName: string | undefined;
  readonly account: ClientAccount;
  isCancelled = false;
  /**
   * Sends an error that does not come from the handler, for example when the client's deadline (`grpc-timeout`) passes.
   * Streaming calls set their own callback.
   */
  sendError: (status: CallStatus) => void;
  readonly #res: ServerResponse;
  #isFinished = false;
  readonly #request: ReturnType<typeof requestMemoryOf>;
  readonly #path: string;
  readonly #observer: TransportObserver;
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #listeners: (() => void)[] = [];

  /** Creates the gRPC call context for a JSON gateway request, and records the start of the call in the metrics. */
  constructor(req: IncomingMessage, res: ServerResponse, options: GatewayCallOptions) {
    this.req = req;
    const { path, timeoutMs, observer, memory } = options;
    const { clock } = memory;
    this.account = memory.accountOf(req.socket);
    this.#request = requestMemoryOf(res);
    this.metadata = options.metadata ?? metadataOf(req);
    this.timeoutMs = timeoutMs;
    this.commonName = options.commonName;
    this.#path = path;
    this.#observer = observer;
    this.#res = res;
    this.sendError = (status) => sendStatus(res, status);
    observer.started(path, this.metadata);
    this.peer = `${remoteAddressOf(req.socket) ?? "unknown"}:${req.socket.remotePort ?? 0}`;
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
        : clock.after(this.timeoutMs, () => this.#endWith(deadlineExceeded));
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

  afterClose(fn: () => void): void {
    if (this.isCancelled) fn();
    else this.#res.once("close", fn);
  }

  terminate(error: Error): void {
    this.#endWith(toStatus(error, silentLogger));
  }

  #endWith(status: CallStatus): void {
    // Report the status first, or the handler would respond with "cancelled".
    this.finish(status.code);
    this.sendError(status);
    this.#cancel();
  }

  holdUntil(work: Promise<unknown>): void {
    this.#request?.holdUntil(work);
  }

  tryHoldRequest(bytes: number): boolean {
    return this.#request?.tryHoldBody(bytes) !== false;
  }

  /** Passes one message of a stream to `handle`, and counts it for as long as the work that this starts. */
  withMessageHeld(message: Buffer, handle: (message: Buffer) => void): void {
    this.#request?.releaseBody();
    if (!this.tryHoldRequest(message.length)) throw tooSlow();
    handle(this.countReceived(message));
    this.#request?.releaseBodyWhenUnused();
  }

  /** Records a received request message and its protobuf size in the gRPC metrics. Returns the message unchanged. */
  countReceived(message: Buffer): Buffer {
    this.#observer.received(this.#path, message.length);
    return message;
  }

  /** Records a sent response message and its protobuf size in the gRPC metrics. */
  countSent(message: Buffer): void {
    this.#observer.sent(this.#path, message.length);
  }

  /**
   * Records the call's status code and duration in the gRPC metrics. Does nothing if they have already been
   * recorded.
   */
  finish(code: GrpcCode): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#observer.handled(this.#path, code, this.#clock.nowMs() - this.#startMs);
  }

  #cancel(): void {
    this.finish(grpcCode.canceled);
    this.isCancelled = true;
    for (const listener of this.#listeners.splice(0)) listener();
  }
}

/** Maps an error to the gRPC status that the JSON gateway reports to the client. An exception closes the connection. */
export function statusOf(req: IncomingMessage, error: unknown, log: Logger): CallStatus {
  closeOnException(req, error, log);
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
