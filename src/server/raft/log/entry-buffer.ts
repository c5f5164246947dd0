/**
 * The container in which Raft keeps log entries in memory, and the functions that measure the size of
 * entries.
 */

import type { Entry } from "../types.ts";

/**
 * An empty placeholder that replaces a removed log entry in the array, so that the removed entry's data can
 * be garbage-collected.
 */
const DROPPED: Entry = { term: 0, index: 0, type: 0, data: new Uint8Array(0) };
/** Minimum number of unused slots, left by removed log entries, before the array is copied to free them. */
const DROPPED_MIN = 64;

/**
 * An in-memory sequence of Raft log entries with consecutive indexes. Appending, dropping from the front and
 * truncating the end take amortized constant time per entry. Reading a range of entries returns a new array,
 * which later changes to the sequence do not affect.
 */
export class EntryBuffer {
  #entries: Entry[] = [];
  /**
   * Array position of the oldest log entry. The slots before it belonged to removed entries and are unused.
   */
  #start = 0;
  #firstIndex: number;

  constructor(firstIndex: number) {
    this.#firstIndex = firstIndex;
  }

  /**
   * Raft log index of the first entry in this buffer. If the buffer is empty, it is the index that the next
   * appended entry will get.
   */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  get length(): number {
    return this.#entries.length - this.#start;
  }

  /** Log index that the next appended entry will get. */
  get endIndex(): number {
    return this.#firstIndex + this.length;
  }

  at(index: number): Entry | undefined {
    const offset = index - this.#firstIndex;
    return offset < 0 ? undefined : this.#entries[this.#start + offset];
  }

  push(entry: Entry): void {
    this.#entries.push(entry);
  }

  /**
   * Drops the log entries up to and including `index`. The index must be that of a stored entry, or the one
   * just before the first stored entry.
   */
  dropThrough(index: number): void {
    const start = this.#start + index + 1 - this.#firstIndex;
    this.#entries.fill(DROPPED, this.#start, start);
    this.#start = start;
    this.#firstIndex = index + 1;
    if (start === this.#entries.length) {
      this.#entries.length = 0;
      this.#start = 0;
    } else if (start >= DROPPED_MIN && start * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(start);
      this.#start = 0;
    }
  }

  /** Removes the entry at `index` and all later entries. */
  truncateFrom(index: number): void {
    if (index < this.endIndex) this.#entries.length = this.#start + index - this.#firstIndex;
  }

  /** Removes all entries. The next entry appended has index `firstIndex`. */
  reset(firstIndex: number): void {
    this.#entries.length = 0;
    this.#start = 0;
    this.#firstIndex = firstIndex;
  }

  /**
   * Returns the log entries from index `from` (inclusive) to `to` (exclusive), stopping before their total
   * size exceeds `bytesMax`. The first entry is returned even if it alone exceeds the limit.
   */
  slice(from: number, to: number, bytesMax: number): Entry[] {
    const start = this.#start + from - this.#firstIndex;
    const end = this.#start + to - this.#firstIndex;
    if (bytesMax === Number.POSITIVE_INFINITY) return this.#entries.slice(start, end);
    let bytes = 0;
    let stop = start;
    while (stop < end) {
      bytes += entryBytes(this.#entries[stop]!);
      if (bytes > bytesMax && stop > start) break;
      stop++;
    }
    return this.#entries.slice(start, stop);
  }
}

/**
 * Returns the size of an entry for the purpose of size limits: its data plus 16 bytes for term, index and
 * type.
 */
export function entryBytes(entry: Entry): number {
  return entry.data.length + 16;
}

export function entriesBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}

/**
 * Returns the total size of the entries' data, without per-entry overhead. The limits on in-flight appends
 * and on uncommitted proposals are measured this way.
 */
export function payloadBytes(entries: readonly Pick<Entry, "data">[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}
