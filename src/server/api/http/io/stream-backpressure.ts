import type { ServerResponse } from "node:http";
import type { Clock, Timer } from "../../../../lib/clock.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";

/** Where memory is short, a client has so long to take a tenth of what waits for it. */
const TENTH_MS_MAX = 10_000;

/**
 * What an answer without an end has for its client, and the client has not taken. It counts among unreadAnswers, with what waits over
 * gRPC: while these take all that they may, large messages are not made, and the connection is closed of whoever takes nothing, or
 * next to nothing.
 */
export class UnreadStream {
  readonly #answer: ServerResponse;
  readonly #clock: Clock;
  readonly #onHoard: () => void;
  #bytes = 0;
  #messages = 0;
  /** Of which the client has to take a tenth until the next look. */
  #lookedAtBytes = 0;
  /** What it has taken since, of whole writes. */
  #takenBytes = 0;
  #look: Timer | undefined;

  /** `onHoard`: the connection is about to be closed for that. */
  constructor(answer: ServerResponse, clock: Clock, onHoard: () => void) {
    this.#answer = answer;
    this.#clock = clock;
    this.#onHoard = onHoard;
    answer.on("drain", () => this.#taken());
    answer.once("close", () => this.#taken());
  }

  get bytes(): number {
    return this.#bytes;
  }

  get messages(): number {
    return this.#messages;
  }

  /** False: the client has to take something first; the answer's "drain" follows. */
  write(message: Buffer): boolean {
    const onTaken = (): void => {
      this.#takenBytes += message.length;
    };
    if (this.#answer.write(message, onTaken)) return true;
    this.#count(this.#answer.destroyed ? 0 : this.#answer.writableLength);
    this.#messages++;
    if (this.#look === undefined) {
      this.#lookedAtBytes = 0;
      this.#takenBytes = 0;
    }
    this.#lookedAtBytes = Math.max(this.#lookedAtBytes, untakenBytes(this.#answer));
    this.#look ??= this.#lookLater();
    return false;
  }

  #taken(): void {
    this.#count(0);
    this.#messages = 0;
    this.#look?.cancel();
    this.#look = undefined;
  }

  #count(bytes: number): void {
    unreadAnswers.add(bytes - this.#bytes);
    this.#bytes = bytes;
  }

  #lookLater(): Timer {
    return this.#clock.after(TENTH_MS_MAX, () => {
      const bytes = untakenBytes(this.#answer);
      const isReader = Math.max(this.#takenBytes, this.#lookedAtBytes - bytes) >= 0.1 * this.#lookedAtBytes;
      this.#lookedAtBytes = bytes;
      this.#takenBytes = 0;
      if (isReader || !unreadAnswers.isFull) {
        this.#look = this.#lookLater();
        return;
      }
      this.#onHoard();
      this.#answer.destroy();
    });
  }
}

/**
 * What the system still has to send of the write under way. The stream counts that as a whole until the last byte has gone, and Node
 * itself looks here to see whether a connection is idle. A request of HTTP/2 has a stream in memory, which does not tell.
 */
function untakenBytes(answer: ServerResponse): number {
  const socket = answer.socket as { readonly _handle?: { readonly writeQueueSize?: number } } | null;
  return socket?._handle?.writeQueueSize || answer.writableLength;
}
