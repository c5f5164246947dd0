import type { ServerResponse } from "node:http";
import { toJson } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import { longJson } from "../io/chunked-json.ts";
import { UnreadStream } from "../io/stream-backpressure.ts";
import { answerTurns } from "../io/yield-queue.ts";

/** The JSON of more than this takes a millisecond or several. */
const LARGE_BYTES = 1 << 16;

const lines = new WeakMap<Buffer, Buffer>();
const longLines = new WeakMap<Buffer, Promise<Buffer>>();

/** A message as a line of the answer. All who watch a key are sent the same message: its line is made once, and takes memory once. */
export function lineOf(type: string, message: Buffer): Buffer {
  let line = lines.get(message);
  if (line === undefined) {
    line = Buffer.from(`{"result":${JSON.stringify(toJson(type, message))}}\n`);
    lines.set(message, line);
  }
  return line;
}

/** The same of a large one. */
function longLineOf(type: string, message: Buffer, clock: Clock): Promise<Buffer> {
  let line = longLines.get(message);
  if (line === undefined) {
    const whole = (json: Buffer): Buffer =>
      Buffer.concat([Buffer.from('{"result":'), json, Buffer.from("}\n")]);
    line = longJson(type, message, clock).then(whole);
    longLines.set(message, line);
  }
  return line;
}

export interface GatewayLinesOptions {
  readonly answer: ServerResponse;
  /** Of the messages. */
  readonly type: string;
  /** The client has taken all that there was. */
  readonly onRoom: () => void;
  /** A message cannot be sent. */
  readonly onError: (error: Error) => void;
  /** The client reads nothing, and is about to lose the connection. */
  readonly onHoard: () => void;
  readonly clock: Clock;
}

/** What a streaming call answers: messages as lines, in their order. Large ones wait for a turn, each for one. */
export class GatewayLines {
  readonly #options: GatewayLinesOptions;
  readonly #unread: UnreadStream;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** What to do behind those that wait. */
  #end: (() => void) | undefined;

  constructor(options: GatewayLinesOptions) {
    const { answer, clock, onHoard } = options;
    this.#options = options;
    this.#unread = new UnreadStream(answer, clock, onHoard);
    answer.on("drain", () => this.#tellRoom());
    answer.once("close", () => this.forget());
  }

  get bytes(): number {
    return this.#unread.bytes + this.#waitingBytes;
  }

  get messages(): number {
    return this.#unread.messages + this.#waiting.length;
  }

  /** False: onRoom follows. Throws DecodeError. */
  send(message: Buffer): boolean {
    if (this.#waiting.length === 0 && message.length < LARGE_BYTES)
      return this.#unread.write(lineOf(this.#options.type, message));
    this.#count(message.length);
    if (this.#waiting.push(message) === 1) void this.#sendWaiting();
    return false;
  }

  /** Runs `fn` when all is sent. */
  whenSent(fn: () => void): void {
    if (this.#waiting.length === 0) fn();
    else this.#end = fn;
  }

  /** What waits is not sent. */
  forget(): void {
    this.#waiting = [];
    this.#count(-this.#waitingBytes);
  }

  #count(bytes: number): void {
    this.#waitingBytes += bytes;
    unreadAnswers.add(bytes);
  }

  async #sendWaiting(): Promise<void> {
    const { type, clock, onError } = this.#options;
    const waiting = this.#waiting;
    while (waiting.length > 0) {
      await answerTurns.next(clock);
      const message = waiting[0];
      if (this.#waiting !== waiting || message === undefined) return;
      try {
        const isLarge = message.length >= LARGE_BYTES;
        const line = isLarge ? await longLineOf(type, message, clock) : lineOf(type, message);
        if (this.#waiting !== waiting) return;
        this.#unread.write(line);
      } catch (error) {
        onError(error as Error);
        return;
      }
      waiting.shift();
      this.#count(-message.length);
    }
    this.#end?.();
    this.#tellRoom();
  }

  #tellRoom(): void {
    if (this.messages === 0) this.#options.onRoom();
  }
}
