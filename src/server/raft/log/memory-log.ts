/** Lets Raft read persisted log entries without disk I/O, for example to send them to a follower. */

import { assert } from "../../../lib/assert.ts";
import type { Entry, Snapshot } from "../types.ts";
import { EntryBuffer } from "./entry-buffer.ts";

/**
 * An in-memory copy of the durable log entries, like `MemoryStorage` in etcd-io/raft. The caller appends
 * entries once the WAL has persisted them, and may compact entries once they are applied.
 */
export class MemoryLog {
  readonly #entries = new EntryBuffer(1);
  readonly #openSnapshot: () => Snapshot | undefined;
  /** Raft term of the entry just before the first entry that is still in the log. */
  #snapshotTerm = 0;
  #sizeBytes = 0;

  /**
   * Creates an empty in-memory Raft log.
   *
   * @param openSnapshot - Returns a snapshot for a follower that needs compacted entries. By default, no
   *   snapshot is available.
   */
  constructor(openSnapshot: () => Snapshot | undefined = () => undefined) {
    this.#openSnapshot = openSnapshot;
  }

  /** Total payload size of the Raft log entries held in memory, in bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  firstIndex(): number {
    return this.#entries.firstIndex;
  }

  lastIndex(): number {
    return this.#entries.endIndex - 1;
  }

  /** Looks up the term at `index`. Returns undefined outside [firstIndex - 1, lastIndex]. */
  term(index: number): number | undefined {
    if (index === this.#entries.firstIndex - 1) return this.#snapshotTerm;
    return this.#entries.at(index)?.term;
  }

  /**
   * Returns the log entries with indexes in [from, to), which must all be in the log. The result is cut short
   * so that it fits in `bytesMax` bytes, but the first entry is always included.
   */
  entries(from: number, to: number, bytesMax: number): Entry[] {
    assert(
      from >= this.firstIndex(),
      () =>
        `cannot read entry ${from}: it has been compacted, and the Raft log now starts at index ${this.firstIndex()}`,
    );
    assert(
      to <= this.lastIndex() + 1,
      () => `cannot read up to entry ${to - 1}: the Raft log ends at index ${this.lastIndex()}`,
    );
    return this.#entries.slice(from, to, bytesMax);
  }

  /**
   * Returns a snapshot at index firstIndex - 1 or later, for a peer that needs compacted entries. Returns
   * undefined if no snapshot is available right now, in which case Raft retries later.
   */
  snapshot(): Snapshot | undefined {
    return this.#openSnapshot();
  }

  /**
   * Appends entries, replacing any existing entries with the same or higher indexes. Entries at indexes that
   * are already compacted are skipped. Throws AssertionError if appending would leave a gap.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const skip = Math.max(0, this.firstIndex() - first.index);
    if (skip >= entries.length) return;
    const from = first.index + skip;
    assert(
      from <= this.lastIndex() + 1,
      () =>
        `cannot append entry ${from} without leaving a gap: the Raft log ends at index ${this.lastIndex()}`,
    );
    this.#sizeBytes -= this.#bytesOf(from, this.#entries.endIndex);
    this.#entries.truncateFrom(from);
    for (let i = skip; i < entries.length; i++) {
      const entry = entries[i]!;
      this.#entries.push(entry);
      this.#sizeBytes += entry.data.length;
    }
  }

  /** Drops the entries up to and including `index`, which must not be beyond the end of the log. */
  compact(index: number): void {
    if (index < this.firstIndex()) return;
    const term = this.term(index);
    assert(
      term !== undefined,
      () => `cannot compact the Raft log up to index ${index}: it ends at index ${this.lastIndex()}`,
    );
    this.#sizeBytes -= this.#bytesOf(this.firstIndex(), index + 1);
    this.#entries.dropThrough(index);
    this.#snapshotTerm = term;
  }

  /**
   * Drops the oldest entries until the log takes at most `sizeBytesMax`. Entries after `index` are always
   * kept.
   */
  trim(sizeBytesMax: number, index: number): void {
    let last = this.firstIndex() - 1;
    for (let bytes = this.#sizeBytes; bytes > sizeBytesMax && last < index;) {
      last++;
      bytes -= this.#bytesOf(last, last + 1);
    }
    this.compact(last);
  }

  /** Discards all entries and restarts the log after a snapshot whose last entry is (index, term). */
  reset(index: number, term: number): void {
    this.#entries.reset(index + 1);
    this.#snapshotTerm = term;
    this.#sizeBytes = 0;
  }

  #bytesOf(from: number, to: number): number {
    let bytes = 0;
    for (let index = from; index < to; index++) bytes += this.#entries.at(index)!.data.length;
    return bytes;
  }
}
