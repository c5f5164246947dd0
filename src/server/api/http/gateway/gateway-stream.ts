import type { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { fromJson } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Log } from "../../../../lib/logger.ts";
import type { CallContext, DuplexStream } from "../../transport/transport.ts";
import { statusByCode } from "../errors.ts";
import { tooSlow } from "../io/body.ts";
import { requestTurns } from "../io/yield-queue.ts";
import { errorBody, statusOf } from "./gateway-call.ts";
import { JsonObjects } from "./json-splitter.ts";
import { GatewayLines } from "./ndjson-writer.ts";

/** Each takes some tens of microseconds. */
const MESSAGES_PER_TURN = 32;

export interface GatewayStreamOptions {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  readonly context: CallContext;
  /** Of the messages that come, and that go. */
  readonly requestType: string;
  readonly responseType: string;
  readonly messageBytesMax: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** A streaming call over HTTP: requests are the JSON objects of the body, responses lines of the answer. */
export class GatewayStream implements DuplexStream {
  readonly context: CallContext;
  readonly #options: GatewayStreamOptions;
  readonly #objects: JsonObjects;
  readonly #lines: GatewayLines;
  #onDrain: (() => void) | undefined;
  #onMessage: (message: Buffer) => void = () => {};
  #onAllRead: (() => void) | undefined;
  /** Of the last piece of the body there is more to deliver. */
  #isReading = false;
  #isDue = false;
  #isPaused = false;
  #isOver = false;

  constructor(options: GatewayStreamOptions) {
    this.#options = options;
    this.context = options.context;
    this.#objects = new JsonObjects(options.messageBytesMax, () => this.end(tooSlow()));
    const { req, res, responseType: type, clock } = options;
    this.#lines = new GatewayLines({
      ...{ answer: res, type, clock },
      onRoom: () => this.#onDrain?.(),
      onError: (error) => this.#fail(error),
      onHoard: () =>
        options.log.warn("a connection was closed: its peer asks for more than it reads", {
          peer: options.context.peer,
          unreadBytes: this.queuedBytes,
        }),
    });
    // A watch may have nothing to say for hours: a client that has gone without a word is found by TCP. A request of HTTP/2 comes on
    // a stream in memory, which has no time-out.
    if (req.socket instanceof Socket)
      req.socket.setTimeout(0).setKeepAlive(true, limits.httpSocketIdleTimeoutMs);
    res.setHeader("Content-Type", "application/json");
    res.once("close", () => this.#stopReading());
  }

  send(message: Buffer): boolean {
    if (this.#isOver || this.context.isCancelled) return false;
    try {
      return this.#lines.send(message);
    } catch (error) {
      this.end(error as Error);
      return false;
    }
  }

  get queuedBytes(): number {
    return this.#lines.bytes;
  }

  get queuedMessages(): number {
    return this.#lines.messages;
  }

  onDrain(fn: () => void): void {
    this.#onDrain = fn;
  }

  end(error?: Error): void {
    if (this.#isOver) return;
    this.#stopReading();
    this.#lines.whenSent(() => {
      if (error === undefined) this.#options.res.end();
      else this.#fail(error);
    });
  }

  #fail(error: Error): void {
    this.#stopReading();
    this.#lines.forget();
    const { res, log } = this.#options;
    const status = statusOf(error, log);
    if (!res.headersSent) res.statusCode = statusByCode[status.code];
    res.end(`{"error":${errorBody(status)}}\n`);
  }

  #stopReading(): void {
    this.#isOver = true;
    this.#objects.forget();
    // What still comes is passed over.
    this.#options.req.resume();
  }

  onMessage(fn: (message: Buffer) => void): void {
    this.#onMessage = fn;
    const { req } = this.#options;
    req.on("data", (chunk: Buffer) => {
      if (this.#isOver) return;
      // The next one comes when this one is read.
      req.pause();
      this.#isReading = true;
      this.#objects.add(chunk);
      this.#deliver();
    });
  }

  onHalfClose(fn: () => void): void {
    this.#options.req.once("end", () => {
      this.#onAllRead = fn;
      if (!this.#isReading) fn();
    });
  }

  pause(): void {
    this.#isPaused = true;
    this.#options.req.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#isReading) this.#deliverLater();
    else this.#options.req.resume();
  }

  /** Some messages at a time: a piece of a body has room for thousands. */
  #deliver(): void {
    try {
      for (let count = 0; count < MESSAGES_PER_TURN; count++) {
        if (this.#isPaused || this.#isOver) return;
        const json = this.#objects.next();
        if (json === undefined) {
          this.#isReading = false;
          this.#options.req.resume();
          this.#onAllRead?.();
          return;
        }
        this.#onMessage(fromJson(this.#options.requestType, json));
      }
      this.#deliverLater();
    } catch (error) {
      this.end(error as Error);
    }
  }

  #deliverLater(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    void requestTurns.next(this.#options.clock).then(() => {
      this.#isDue = false;
      this.#deliver();
    });
  }
}
