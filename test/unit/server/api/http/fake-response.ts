import { EventEmitter } from "node:events";
import type { ServerResponse } from "node:http";

/** A fake ServerResponse whose client reads only when the test says so. */
export class FakeResponse extends EventEmitter {
  readonly written: Buffer[] = [];
  writableLength = 0;
  destroyed = false;
  readonly #waiting: ((() => void) | undefined)[] = [];

  get asResponse(): ServerResponse {
    return this as unknown as ServerResponse;
  }

  write(message: Buffer, onRead?: () => void): boolean {
    this.#waiting.push(onRead);
    this.written.push(message);
    this.writableLength += message.length;
    return false;
  }

  read(): void {
    const waiting = this.#waiting.splice(0);
    this.writableLength = 0;
    this.emit("drain");
    for (const onRead of waiting) onRead?.();
  }

  destroy(): void {
    this.destroyed = true;
    this.emit("close");
  }
}
