/**
 * The per-key data structure of the in-memory storage engine. It finds the version that a key had at a given
 * revision.
 */

import type { VersionedRecord } from "./engine.ts";

/**
 * Up to this length, the array of a key's older versions is reallocated at its exact size for each new
 * version. Using `push` would waste memory on every key, because V8 reserves spare array slots.
 */
const FEW_RECORDS = 8;

/**
 * All records of one key in the memory engine, oldest first. The newest record is stored separately, because
 * most keys have only one record and most reads need only the newest.
 */
export class KeyHistory {
  #latest: VersionedRecord;
  /** A single older record has no array, which would add 56 bytes to every deleted key. */
  #older: VersionedRecord[] | VersionedRecord | undefined = undefined;

  constructor(first: VersionedRecord) {
    this.#latest = first;
  }

  get latest(): VersionedRecord {
    return this.#latest;
  }

  get oldest(): VersionedRecord {
    return (Array.isArray(this.#older) ? this.#older[0] : this.#older) ?? this.#latest;
  }

  push(record: VersionedRecord): void {
    if (this.#older === undefined) this.#older = this.#latest;
    else if (!Array.isArray(this.#older)) this.#older = [this.#older, this.#latest];
    else if (this.#older.length < FEW_RECORDS) this.#older = withLast(this.#older, this.#latest);
    else this.#older.push(this.#latest);
    this.#latest = record;
  }

  /**
   * Returns this key's newest version at or before the given revision. That version may be a tombstone (a
   * deletion marker).
   */
  newest(revision: number): VersionedRecord | undefined {
    if (this.#latest.modRevision <= revision) return this.#latest;
    if (this.#older === undefined) return undefined;
    if (!Array.isArray(this.#older)) return this.#older.modRevision <= revision ? this.#older : undefined;
    return this.#older[countUpTo(this.#older, revision) - 1];
  }

  /**
   * Returns whether a compaction at `revision` would keep the given version of this key. The version need not
   * be in the key's history any more.
   */
  keeps(record: VersionedRecord, revision: number): boolean {
    if (record.modRevision > revision) return true;
    return !isDroppedTombstone(record, revision) && this.newest(revision) === record;
  }

  /**
   * Drops this key's records that a compaction at `revision` removes. The record visible at `revision` and
   * all later ones are kept, except for a tombstone older than `revision`. Returns false if no record is
   * left.
   */
  compact(revision: number): boolean {
    if (this.#latest.modRevision <= revision) {
      this.#older = undefined;
      return !isDroppedTombstone(this.#latest, revision);
    }
    if (this.#older === undefined) return true;
    if (!Array.isArray(this.#older)) {
      if (isDroppedTombstone(this.#older, revision)) this.#older = undefined;
      return true;
    }
    const newestIndex = countUpTo(this.#older, revision) - 1;
    if (newestIndex < 0) return true;
    const newest = this.#older[newestIndex] as VersionedRecord;
    const dropCount = isDroppedTombstone(newest, revision) ? newestIndex + 1 : newestIndex;
    if (dropCount === this.#older.length) this.#older = undefined;
    else if (dropCount > 0) this.#older = this.#older.slice(dropCount);
    return true;
  }
}

function withLast(records: readonly VersionedRecord[], last: VersionedRecord): VersionedRecord[] {
  const { length } = records;
  const all = new Array<VersionedRecord>(length + 1);
  for (let i = 0; i < length; i++) all[i] = records[i] as VersionedRecord;
  all[length] = last;
  return all;
}

function isDroppedTombstone(record: VersionedRecord, revision: number): boolean {
  return record.tombstone && record.modRevision < revision;
}

/** Returns how many of the records have modRevision <= revision. `records` must be in ascending order. */
function countUpTo(records: readonly VersionedRecord[], revision: number): number {
  let low = 0;
  let high = records.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((records[middle] as VersionedRecord).modRevision <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
