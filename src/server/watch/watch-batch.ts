/**
 * Buffers events for watchers that are behind the current revision and are catching up from the key history.
 */

import type { WatchEvent } from "../mvcc/index.ts";

/** Estimated memory of an event in addition to its keys and values, in bytes. */
const EVENT_OVERHEAD_BYTES = 256;

/**
 * Events of one or more revisions that have been read from history but not yet sent.
 *
 * Watchers with the same key range, options and first event share a batch. Otherwise a delete of very many
 * keys would be held in memory once per watcher.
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
   * True once this batch of events is full or has been sent to one of its watchers. The remaining watchers
   * then receive it as soon as all events of its last revision are added.
   */
  isOverdue = false;
  /** Index in `events` of the first event that belongs to the batch's last revision. */
  #lastAt = 0;

  constructor(firstRevision: number) {
    this.firstRevision = firstRevision;
  }

  /** Appends an event to the batch, unless it was just appended for another watcher that shares the batch. */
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
