import { EventEmitter } from "node:events";
import type { ServerResponse } from "node:http";

/** A fake ServerResponse whose client reads only when the test says so. */
export class FakeResponse extends EventEmitter {
  readonly written: Buffer[] = [];
  writableLength = 0;
  destroyed = false;
  readonly #waiting: { readonly bytes: number; readonly onRead: (() => void) | undefined }[] = [];

  get asResponse(): ServerResponse {
    return this as unknown as ServerResponse;
  }

  write(message: Buffer, onRead?: () => void): boolean {
    this.#waiting.push({ bytes: message.length, onRead });
    this.written.push(message);
    this.writableLength += message.length;
    return false;
  }

  /** Lets the client read the oldest unread message. */
  readOne(): void {
    const first = this.#waiting.shift();
    this.writableLength -= first?.bytes ?? 0;
    first?.onRead?.();
  }

  read(): void {
    this.writableLength = 0;
    this.emit("drain");
  }

  destroy(): void {
    this.destroyed = true;
    this.emit("close");
  }
}
