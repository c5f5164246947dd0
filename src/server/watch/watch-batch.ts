/**
 * Buffers events for watchers that are behind the current revision and are catching up from the key history.
 */

import type { WatchEvent } from "../mvcc/index.ts";

/** Estimated memory use of one watch event, excluding its keys and values, in bytes. */
const EVENT_OVERHEAD_BYTES = 256;

/**
 * A batch of watch events that have been read from the store's history but not yet sent. To save memory,
 * watchers that need the same events can share a batch.
 */
export class WatchBatch<Watcher> {
  readonly firstRevision: number;
  readonly events: WatchEvent[] = [];
  /**
   * The watchers that share this batch of events. The list may include watchers that have since been
   * cancelled or suspended.
   */
  readonly watchers: Watcher[] = [];
  lastRevision = 0;
  revisionCount = 0;
  sizeBytes = 0;
  /**
   * True if this batch of watch events is due to be sent, for example because it is full. Only the remaining
   * events of its last revision may still be added.
   */
  isOverdue = false;
  /** Array index of the first watch event that belongs to the newest revision in this batch. */
  #lastAt = 0;

  constructor(firstRevision: number) {
    this.firstRevision = firstRevision;
  }

  /**
   * Appends a watch event to this batch, unless another watcher that shares the batch has just appended the
   * same event.
   */
  add(event: WatchEvent): void {
    if (this.events.at(-1) === event) return;
    const { kv, prevKv } = event.event;
    if (this.lastRevision !== kv.modRevision) {
      this.lastRevision = kv.modRevision;
      this.revisionCount++;
      this.#lastAt = this.events.length;
    }
    this.events.push(event);
    this.sizeBytes += kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
  }

  get memoryBytes(): number {
    return this.sizeBytes + this.events.length * EVENT_OVERHEAD_BYTES;
  }

  eventsBeforeLastRevision(): readonly WatchEvent[] {
    return this.events.slice(0, this.#lastAt);
  }
}
