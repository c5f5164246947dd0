/**
 * The part of the Raft log that is waiting to be written to disk. log.ts combines it with the persisted part.
 */

import { assert } from "../../../lib/assert.ts";
import type { Entry, Snapshot } from "../types.ts";
import { EntryBuffer } from "./entry-buffer.ts";

/**
 * Holds the entries at the end of the log that are not durable yet, and any snapshot that is not installed
 * yet. These entries override those in storage from `offset` on. Corresponds to `unstable` in etcd-io/raft.
 */
export class UnstableLog {
  readonly #entries: EntryBuffer;
  snapshot: Snapshot | undefined;
  #isSnapshotInProgress = false;
  /** Index of the first Raft log entry that has not yet been handed to storage for writing. */
  #offsetInProgress: number;

  constructor(offset: number) {
    this.#entries = new EntryBuffer(offset);
    this.#offsetInProgress = offset;
  }

  /**
   * Index of the first Raft log entry that is not durable yet. If all entries are durable, the index that the
   * next entry will get.
   */
  get offset(): number {
    return this.#entries.firstIndex;
  }

  get offsetInProgress(): number {
    return this.#offsetInProgress;
  }

  get length(): number {
    return this.#entries.length;
  }

  /**
   * Returns where the unstable log ends: at its newest entry, or else at the snapshot waiting to be installed.
   * Returns undefined if it holds neither.
   */
  lastIndex(): number | undefined {
    if (this.#entries.length > 0) return this.#entries.endIndex - 1;
    return this.snapshot?.metadata.index;
  }

  term(index: number): number | undefined {
    if (index >= this.#entries.firstIndex) return this.#entries.at(index)?.term;
    const metadata = this.snapshot?.metadata;
    return metadata?.index === index ? metadata.term : undefined;
  }

  /** Returns the entries for the next write to storage. */
  nextEntries(): Entry[] {
    return this.#entries.slice(this.#offsetInProgress, this.#entries.endIndex, Number.POSITIVE_INFINITY);
  }

  hasNextEntries(): boolean {
    return this.#entries.endIndex > this.#offsetInProgress;
  }

  nextSnapshot(): Snapshot | undefined {
    return this.#isSnapshotInProgress ? undefined : this.snapshot;
  }

  /**
   * Records that all unstable Raft log entries, and the pending snapshot if there is one, have been handed to
   * storage for writing.
   */
  acceptInProgress(): void {
    this.#offsetInProgress = this.#entries.endIndex;
    this.#isSnapshotInProgress = this.snapshot !== undefined;
  }

  /**
   * Removes the entries up to `index` from the unstable log, because they are now durable. Does nothing if
   * the entry at `index` was already removed, or was replaced during the write and now has a different term.
   */
  stableTo(term: number, index: number): void {
    if (this.#entries.at(index)?.term !== term) return;
    this.#entries.dropThrough(index);
    this.#offsetInProgress = Math.max(this.#offsetInProgress, this.offset);
  }

  /**
   * Removes the snapshot at `index` from the unstable log after the snapshot has been installed. Does nothing
   * if a newer snapshot has arrived in the meantime.
   */
  stableSnapshotTo(index: number): void {
    if (this.snapshot?.metadata.index !== index) return;
    this.snapshot = undefined;
    this.#isSnapshotInProgress = false;
  }

  restore(snapshot: Snapshot): void {
    this.#entries.reset(snapshot.metadata.index + 1);
    this.#offsetInProgress = this.offset;
    this.snapshot = snapshot;
    this.#isSnapshotInProgress = false;
  }

  /** Appends one entry to the end of the log. */
  push(entry: Entry): void {
    this.#entries.push(entry);
  }

  /** Appends entries, after discarding everything from the position at which they start. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const from = entries[0]!.index;
    assert(from <= this.#entries.endIndex, () => `appending at index ${from} leaves a gap in the Raft log`);
    if (from <= this.offset && this.#entries.endIndex !== from) {
      this.#entries.reset(from);
      this.#offsetInProgress = from;
    } else if (from < this.#entries.endIndex) {
      this.#entries.truncateFrom(from);
      this.#offsetInProgress = Math.min(this.#offsetInProgress, from);
    }
    for (const entry of entries) this.#entries.push(entry);
  }

  slice(from: number, to: number, bytesMax: number): Entry[] {
    return this.#entries.slice(from, to, bytesMax);
  }
}
