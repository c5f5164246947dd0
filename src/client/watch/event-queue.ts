import type { KeyValue } from "../kv/key-value.ts";
import type { WatchEvent } from "./watch-event.ts";

/** A place in the queue up to which all is delivered. */
interface ProgressMark {
  readonly type: "progress";
  readonly revision: number;
}

/** What an event takes in memory beside its keys and values, about. */
const eventBytes = 400;

/** Events that nobody has taken yet, in order, with their size. */
export class EventQueue {
  /** About what the events take in memory. */
  bytes = 0;
  #entries: (WatchEvent | ProgressMark)[] = [];
  #start = 0;

  get isEmpty(): boolean {
    return this.#start === this.#entries.length;
  }

  push(event: WatchEvent): void {
    this.#entries.push(event);
    this.bytes += bytesOf(event);
  }

  /** Marks in a row are one mark: nobody may be reading. */
  mark(revision: number): void {
    const isAfterMark = !this.isEmpty && this.#entries.at(-1)!.type === "progress";
    if (isAfterMark) this.#entries.pop();
    this.#entries.push({ type: "progress", revision });
  }

  shift(): WatchEvent | ProgressMark | undefined {
    if (this.isEmpty) return undefined;
    const entry = this.#entries[this.#start]!;
    this.#start += 1;
    if (entry.type !== "progress") this.bytes -= bytesOf(entry);
    // What was taken is let go of once it is half of all.
    if (this.#start * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#start);
      this.#start = 0;
    }
    return entry;
  }
}

function bytesOf({ kv, previous }: WatchEvent): number {
  return eventBytes + contentBytes(kv) + (previous === undefined ? 0 : contentBytes(previous));
}

function contentBytes({ message }: KeyValue): number {
  return message.key.length + message.value.length;
}
