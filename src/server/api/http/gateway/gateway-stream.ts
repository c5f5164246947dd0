/** Runs a streaming RPC, such as Watch or LeaseKeepAlive, over one HTTP request or WebSocket of the JSON gateway. */

import { ServerResponse } from "node:http";
import { Socket } from "node:net";
import type { Readable } from "node:stream";
import { fromJson } from "../../../../codec/index.ts";
import { grpcCode } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { DuplexStream } from "../../transport/transport.ts";
import { statusByCode } from "../errors.ts";
import { tooSlow, YIELD_BYTES } from "../io/body.ts";
import type { ResponseBody } from "../io/stream-backpressure.ts";
import { errorBody, type GatewayCall, statusOf } from "./gateway-call.ts";
import { JsonSplitter } from "./json-splitter.ts";
import { NdjsonWriter } from "./ndjson-writer.ts";

/**
 * Maximum number of request messages that a streaming call passes to its handler in one batch. Each takes
 * tens of microseconds.
 */
const MESSAGES_PER_BATCH = 32;

export interface GatewayStreamOptions {
  /** The bodies of the HTTP request and response. A WebSocket serves as both. */
  readonly req: Readable & { readonly socket: Socket };
  readonly res: ResponseBody;
  readonly context: GatewayCall;
  /** Protobuf type names of the request and response messages. */
  readonly requestType: string;
  readonly responseType: string;
  readonly messageBytesMax: number;
  readonly memory: ClientMemory;
  readonly log: Logger;
}

/**
 * A streaming call over HTTP. Each JSON object in the request body is a request message. Each line of the
 * response body is a response message, or the error that ends the call.
 */
export class GatewayStream implements DuplexStream {
  readonly context: GatewayCall;
  readonly #options: GatewayStreamOptions;
  readonly #splitter: JsonSplitter;
  readonly #writer: NdjsonWriter;
  #onDrain: (() => void) | undefined;
  #onMessage: (message: Buffer) => void = () => {};
  #onAllRead: (() => void) | undefined;
  /**
   * True while the received part of the HTTP request body may contain JSON messages that have not been passed
   * to the RPC handler yet.
   */
  #isReading = false;
  #isDeliveryScheduled = false;
  #isPaused = false;
  #isEnded = false;

  constructor(options: GatewayStreamOptions) {
    this.#options = options;
    this.context = options.context;
    this.#splitter = new JsonSplitter(
      options.messageBytesMax,
      () => this.end(tooSlow()),
      options.context.account,
    );
    const { req, res, responseType: type, memory, context } = options;
    this.#writer = new NdjsonWriter({
      res: res,
      type,
      memory,
      account: context.account,
      onDrain: () => this.#onDrain?.(),
      onError: (error) => this.#fail(error),
    });
    // A watch can be silent for hours, so TCP keepalive replaces the idle timeout. A request over HTTP/2
    // arrives on an in-memory stream, which has no timeout.
    if (req.socket instanceof Socket)
      req.socket.setTimeout(0).setKeepAlive(true, limits.httpSocketIdleTimeoutMs);
    if (res instanceof ServerResponse) res.setHeader("Content-Type", "application/json");
    res.once("close", () => this.#stopReading());
  }

  send(message: Buffer): boolean {
    if (this.#isEnded || this.context.isCancelled) return false;
    this.context.countSent(message);
    try {
      return this.#writer.send(message);
    } catch (error) {
      this.end(error as Error);
      return false;
    }
  }

  get queuedBytes(): number {
    return this.#writer.bytes;
  }

  get queuedMessages(): number {
    return this.#writer.messages;
  }

  onDrain(fn: () => void): void {
    this.#onDrain = fn;
  }

  end(error?: Error): void {
    if (this.#isEnded) return;
    this.#stopReading();
    this.#writer.whenSent(() => {
      if (error !== undefined) return this.#fail(error);
      this.context.finish(grpcCode.ok);
      this.#options.res.end();
    });
  }

  #fail(error: Error): void {
    this.#stopReading();
    this.#writer.discard();
    const { res, log } = this.#options;
    const status = statusOf(this.context.req, error, log);
    this.context.finish(status.code);
    if (res instanceof ServerResponse && !res.headersSent) res.statusCode = statusByCode[status.code];
    res.end(`{"error":${errorBody(status)}}\n`);
  }

  #stopReading(): void {
    this.#isEnded = true;
    this.#splitter.discard();
    // Discard the rest of the request body.
    this.#options.req.resume();
  }

  onMessage(fn: (message: Buffer) => void): void {
    this.#onMessage = fn;
    const { req } = this.#options;
    req.on("data", (chunk: Buffer) => {
      if (this.#isEnded) return;
      // Do not accept another chunk until this one has been processed.
      req.pause();
      this.#isReading = true;
      this.#splitter.add(chunk);
      if (this.#splitter.partialBytes + chunk.length < YIELD_BYTES) this.#deliver();
      else this.#deliverLater();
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

  /**
   * Parses the next batch of JSON messages from the HTTP request body and passes them to the RPC handler.
   * Batches are needed because a single read from the socket can contain thousands of messages.
   */
  #deliver(): void {
    try {
      for (let count = 0; count < MESSAGES_PER_BATCH; count++) {
        if (this.#isPaused || this.#isEnded) return;
        const json = this.#splitter.next();
        if (json === undefined) {
          this.#isReading = false;
          this.#options.req.resume();
          this.#onAllRead?.();
          return;
        }
        this.context.withMessageHeld(fromJson(this.#options.requestType, json), this.#onMessage);
      }
      this.#deliverLater();
    } catch (error) {
      this.end(error as Error);
    }
  }

  #deliverLater(): void {
    if (this.#isDeliveryScheduled) return;
    this.#isDeliveryScheduled = true;
    void this.#options.memory.requestTurns.next(this.context).then(() => {
      this.#isDeliveryScheduled = false;
      this.#deliver();
    });
  }
}
