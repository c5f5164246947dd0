/** Buffers the events of one watcher until the application consumes them. */

import type { KeyValue } from "../kv/key-value.ts";
import type { WatchEvent } from "./watch-event.ts";

/**
 * A progress notification in a watcher's event queue. All events up to `revision` come before it in the
 * queue.
 */
interface ProgressEntry {
  readonly type: "progress";
  readonly revision: number;
}

/** Approximate memory that one buffered watch event uses besides its keys and values, in bytes. */
const eventBytes = 400;

/** A FIFO queue of watch events and progress notifications that tracks its size. */
export class EventQueue {
  /** Approximate memory used by the queued events, in bytes. */
  bytes = 0;
  #entries: (WatchEvent | ProgressEntry)[] = [];
  #start = 0;

  get isEmpty(): boolean {
    return this.#start === this.#entries.length;
  }

  push(event: WatchEvent): void {
    this.#entries.push(event);
    this.bytes += bytesOf(event);
  }

  /**
   * Adds a watch progress notification to the watcher's event queue. It replaces a progress notification at
   * the end of the queue, so that they do not pile up while nobody reads.
   */
  pushProgress(revision: number): void {
    const isAfterProgress = !this.isEmpty && this.#entries.at(-1)!.type === "progress";
    if (isAfterProgress) this.#entries.pop();
    this.#entries.push({ type: "progress", revision });
  }

  /** Removes and returns the events of `revision` that are at the front of the queue. */
  shiftRevision(revision: number): WatchEvent[] {
    const events: WatchEvent[] = [];
    for (;;) {
      const entry = this.#entries[this.#start];
      if (entry === undefined || entry.type === "progress" || entry.revision !== revision) return events;
      events.push(entry);
      this.shift();
    }
  }

  shift(): WatchEvent | ProgressEntry | undefined {
    if (this.isEmpty) return undefined;
    const entry = this.#entries[this.#start]!;
    this.#start += 1;
    if (entry.type !== "progress") this.bytes -= bytesOf(entry);
    // Release the consumed entries once they make up half of the array.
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
