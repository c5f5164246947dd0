/** Applies backpressure to streaming HTTP responses, and counts what their clients have not read yet. */

import type { Socket } from "node:net";
import type { Writable } from "node:stream";
import type { Cancellable } from "../../../util/wait-list.ts";
import { type ClientAccount, costBytes } from "../../memory/client-account.ts";

/** The destination of a streaming call's responses: an HTTP response or a WebSocket. */
export type ResponseBody = Writable & { readonly socket: Socket | null };

/** Presents a response to a queue as a call that is cancelled when the response closes. */
export function untilClosed(res: Writable): Cancellable {
  return {
    get isCancelled() {
      return res.destroyed;
    },
  };
}

/** Tracks the data that has been written to a streaming HTTP response but not yet read by the client. */
export class StreamBackpressure {
  readonly #res: ResponseBody;
  readonly #account: ClientAccount;
  #bytes = 0;
  #messages = 0;
  /** Memory of the writes that have not completed. Small writes take far more than their size. */
  #heldBytes = 0;
  #isClosed = false;

  constructor(res: ResponseBody, account: ClientAccount) {
    this.#res = res;
    this.#account = account;
    res.on("drain", () => this.#reset());
    res.once("close", () => {
      this.#reset();
      this.#count(-this.#heldBytes);
      this.#isClosed = true;
    });
  }

  /** Unsent bytes, or 0 if the response accepts more. */
  get bytes(): number {
    return this.#bytes;
  }

  get messages(): number {
    return this.#messages;
  }

  /** Writes a message. Returns false if the caller should wait for the response's "drain" event. */
  write(message: Buffer): boolean {
    if (this.#res.destroyed) return false;
    const heldBytes = message.length + costBytes.chunk;
    this.#count(heldBytes);
    if (this.#res.write(message, () => this.#count(-heldBytes))) return true;
    this.#bytes = this.#res.writableLength;
    this.#messages++;
    return false;
  }

  /** Resolves when the response accepts more data or has closed. */
  drained(): Promise<void> | undefined {
    const res = this.#res;
    if (res.destroyed) return undefined;
    return new Promise((resolve) => {
      const wake = (): void => {
        res.off("drain", wake).off("close", wake);
        resolve();
      };
      res.on("drain", wake).on("close", wake);
    });
  }

  #reset(): void {
    this.#bytes = 0;
    this.#messages = 0;
  }

  #count(bytes: number): void {
    if (this.#isClosed) return;
    this.#heldBytes += bytes;
    this.#account.addUnread(bytes);
  }
}
