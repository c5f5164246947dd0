/**
 * Writes the response messages of a streaming gateway call as newline-delimited JSON, one `{"result":...}`
 * object per line.
 */

import { jsonChunks, toJson } from "../../../../codec/index.ts";
import type { ClientAccount } from "../../memory/client-account.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { jsonBatches, LARGE_BYTES } from "../io/chunked-json.ts";
import { type ResponseBody, StreamBackpressure, untilClosed } from "../io/stream-backpressure.ts";

const lines = new WeakMap<Buffer, Buffer>();
const largeLines = new WeakMap<Buffer, Promise<Buffer>>();

/**
 * Converts a protobuf message to one `{"result":...}` line of JSON. Watchers of the same key often receive
 * the same Buffer, so the line is cached per message.
 */
export function lineOf(type: string, message: Buffer): Buffer {
  let line = lines.get(message);
  if (line === undefined) {
    line = Buffer.from(`{"result":${JSON.stringify(toJson(type, message))}}\n`);
    lines.set(message, line);
  }
  return line;
}

/**
 * Converts a large protobuf message to one `{"result":...}` line of JSON, yielding to the event loop during
 * the conversion. The line is cached per message.
 */
function largeLineOf(type: string, message: Buffer, memory: ClientMemory): Promise<Buffer> {
  let line = largeLines.get(message);
  if (line === undefined) {
    line = convertLarge(type, message, memory);
    largeLines.set(message, line);
  }
  return line;
}

async function convertLarge(type: string, message: Buffer, memory: ClientMemory): Promise<Buffer> {
  const parts: Buffer[] = [Buffer.from('{"result":')];
  for await (const batch of jsonBatches(jsonChunks(type, message), memory)) parts.push(batch);
  return Buffer.concat([...parts, Buffer.from("}\n")]);
}

export interface NdjsonWriterOptions {
  readonly res: ResponseBody;
  /** Protobuf type name of the stream's response messages, such as "etcdserverpb.WatchResponse". */
  readonly type: string;
  /** Called when all queued messages have been written to the connection. */
  readonly onDrain: () => void;
  /** Called if a queued response message cannot be converted to JSON or written to the connection. */
  readonly onError: (error: Error) => void;
  readonly memory: ClientMemory;
  readonly account: ClientAccount;
}

/**
 * Sends messages as JSON lines, in order. A large message and the messages behind it are queued, and each is
 * sent in its own event-loop iteration.
 */
export class NdjsonWriter {
  readonly #options: NdjsonWriterOptions;
  readonly #output: StreamBackpressure;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** Callback to run once all queued response messages have been sent. */
  #onSent: (() => void) | undefined;

  constructor(options: NdjsonWriterOptions) {
    const { res, account } = options;
    this.#options = options;
    this.#output = new StreamBackpressure(res, account);
    res.on("drain", () => this.#notifyIfDrained());
    res.once("close", () => this.discard());
  }

  get bytes(): number {
    return this.#output.bytes + this.#waitingBytes;
  }

  get messages(): number {
    return this.#output.messages + this.#waiting.length;
  }

  /**
   * Sends a protobuf response message as one line of JSON, or queues it to be sent later. Returns false if
   * the caller should stop sending until the `onDrain` callback runs.
   *
   * @throws DecodeError if the message is converted immediately and is not valid protobuf.
   */
  send(message: Buffer): boolean {
    if (this.#waiting.length === 0 && message.length < LARGE_BYTES)
      return this.#output.write(lineOf(this.#options.type, message));
    this.#count(message.length);
    if (this.#waiting.push(message) === 1) void this.#sendWaiting();
    return false;
  }

  /** Runs `fn` once all queued messages have been sent. */
  whenSent(fn: () => void): void {
    if (this.#waiting.length === 0) fn();
    else this.#onSent = fn;
  }

  /** Drops the queued messages without sending them. */
  discard(): void {
    this.#waiting = [];
    this.#count(-this.#waitingBytes);
  }

  #count(bytes: number): void {
    this.#waitingBytes += bytes;
    this.#options.account.addUnread(bytes);
  }

  async #sendWaiting(): Promise<void> {
    const { res, type, memory, onError } = this.#options;
    const waiting = this.#waiting;
    while (waiting.length > 0) {
      await memory.responseTurns.next(untilClosed(res));
      const message = waiting[0];
      if (this.#waiting !== waiting || message === undefined) return;
      try {
        const isLarge = message.length >= LARGE_BYTES;
        const line = isLarge ? await largeLineOf(type, message, memory) : lineOf(type, message);
        if (this.#waiting !== waiting) return;
        this.#output.write(line);
      } catch (error) {
        onError(error as Error);
        return;
      }
      waiting.shift();
      this.#count(-message.length);
    }
    this.#onSent?.();
    this.#notifyIfDrained();
  }

  #notifyIfDrained(): void {
    if (this.messages === 0) this.#options.onDrain();
  }
}
