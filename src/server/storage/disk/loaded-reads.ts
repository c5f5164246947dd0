/**
 * Holds data that was prefetched from RocksDB. The key-value store executes requests synchronously, but
 * RocksDB reads are asynchronous, so the data for a request is loaded in advance.
 */

import { type ByteString, compare, EMPTY } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { SortedMap } from "../../util/sorted-map.ts";
import type { Steps } from "../../util/time-slicing.ts";
import {
  type EngineView,
  isBeforeEnd,
  type KeyInterval,
  type KeyPage,
  keysPerStepMax,
  type RangeRead,
  type RangeSelection,
  type SelectedRead,
  type VersionedRecord,
} from "../engine.ts";
import { RecordSelector } from "../record-selector.ts";

/**
 * The writes to one key since data was last prefetched from disk, oldest first. Also records whether the key
 * existed before those writes.
 */
interface Change {
  readonly wasAlive: boolean;
  readonly history: VersionedRecord[];
}

/**
 * Data that was prefetched from disk so that requests can read it synchronously. Range reads and key counts
 * also reflect the writes made after the prefetch. Reading anything that was not prefetched throws a
 * `MissedPrefetchError`.
 */
export class LoadedReads implements EngineView {
  readonly keysPerStep = keysPerStepMax;
  /** The store's newest revision at the time when these keys were prefetched from disk. */
  readonly revision: number;
  /** Size of the records that were read for the keys and ranges, including those that were discarded. */
  scannedBytes = 0;
  /**
   * Maps each key that was prefetched from disk to its newest version. That version can be a tombstone
   * (deletion marker).
   */
  readonly #newest = new Map<ByteString, VersionedRecord | undefined>();
  /** Old versions of keys that were prefetched from disk, indexed by the requested revision and the key. */
  readonly #historical = new Map<string, VersionedRecord | undefined>();
  readonly #ranges = new Map<string, RangeRead>();
  readonly #keyRanges = new Map<string, RangeRead>();
  /** The results of filtered or sorted reads. A result is undefined if it was too large to load. */
  readonly #selections = new Map<string, SelectedRead | undefined>();
  readonly #counts = new Map<string, number>();
  readonly #pages = new Map<string, KeyPage>();
  /**
   * The writes made since the data was prefetched from disk. They are needed only to keep prefetched key
   * ranges and key counts up to date, so this is undefined if there are none of those.
   */
  #changes: SortedMap<Change> | undefined;

  readonly #isForCommands: boolean;

  /** @param isForCommands - True if writes may follow. They look up the keys of the loaded ranges one by one. */
  constructor(revision: number, isForCommands: boolean) {
    this.revision = revision;
    this.#isForCommands = isForCommands;
  }

  /**
   * Stores the result of prefetching one key from disk. `revision` is the revision at which the key was read,
   * or undefined for the latest.
   */
  addKey(key: ByteString, revision: number | undefined, record: VersionedRecord | undefined): void {
    if (record !== undefined) this.scannedBytes += record.key.length + record.value.length;
    if (revision === undefined || revision >= this.revision) this.#newest.set(key, record);
    else this.#historical.set(keyName(key, revision), record);
  }

  /**
   * Records that a key range was too large to prefetch from disk. A later range read that needs the missing
   * data throws a RequestError.
   */
  markRangeTooLarge(interval: KeyInterval, revision: number | undefined): void {
    this.#ranges.set(rangeName(interval, this.#isCurrent(revision) ? undefined : revision), tooLarge);
  }

  /** Stores the result of a keys-only range read (one without values) that was prefetched from disk. */
  addKeysOfRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    keepLongest(this.#keyRanges, rangeName(interval, this.#isCurrent(revision) ? undefined : revision), read);
  }

  addRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    const name = rangeName(interval, this.#isCurrent(revision) ? undefined : revision);
    keepLongest(this.#ranges, name, read);
    if (this.#isForCommands && this.#isCurrent(revision))
      for (const record of read.records) this.#newest.set(record.key, record);
    this.#counts.set(name, read.count);
    this.#changes ??= new SortedMap();
  }

  /**
   * Stores the result of a filtered or sorted read, or undefined if it was too large to load. `read` must have one record
   * beyond the limit for each key that may change before the result is used.
   */
  addSelection(
    interval: KeyInterval,
    revision: number | undefined,
    selection: RangeSelection,
    read: SelectedRead | undefined,
  ): void {
    this.#selections.set(this.#selectionName(interval, revision, selection), read);
    this.#changes ??= new SortedMap();
  }

  addPage(interval: KeyInterval, page: KeyPage): void {
    this.#pages.set(rangeName(interval, undefined), page);
    for (const record of page.records) this.#newest.set(record.key, record);
  }

  addCount(interval: KeyInterval, revision: number | undefined, count: number): void {
    this.#counts.set(rangeName(interval, this.#isCurrent(revision) ? undefined : revision), count);
    this.#changes ??= new SortedMap();
  }

  /**
   * Remembers a write that happened after this data was prefetched from disk, so that range reads include it.
   * `previous` is the key's record before the write, if the key existed.
   */
  append(record: VersionedRecord, previous: VersionedRecord | undefined): void {
    const change = this.#changes?.get(record.key);
    if (change !== undefined) change.history.push(record);
    else this.#changes?.set(record.key, { wasAlive: previous !== undefined, history: [record] });
  }

  /** Returns whether the current state of `key` has been prefetched from disk. */
  has(key: ByteString): boolean {
    return this.#newest.has(key);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return alive(this.newest(key, this.revision));
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    const record = this.#newest.get(key);
    if (revision >= this.revision || (record !== undefined && record.modRevision <= revision)) {
      assertPrefetched(
        record !== undefined || this.#newest.has(key),
        "a request read a key that had not been prefetched from disk",
      );
      return record;
    }
    const name = keyName(key, revision);
    const historical = this.#historical.get(name);
    assertPrefetched(
      historical !== undefined || this.#historical.has(name),
      "a key was read at a revision that had not been prefetched from disk",
    );
    return historical;
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    const name = rangeName(interval, this.#isCurrent(revision) ? undefined : revision);
    const withValues = this.#ranges.get(name);
    const read = hasUpTo(withValues, limit) ? withValues : (this.#keyRanges.get(name) ?? withValues);
    if (read === tooLarge) throw new RequestError("responseTooLarge");
    assertPrefetched(
      hasUpTo(read, limit),
      "a range read needs more keys than were prefetched from disk for it",
    );
    const isComplete = read.records.length === read.count;
    if (revision <= this.revision || this.#changes === undefined || this.#changes.size === 0) {
      // Return a copy, because the caller may sort it in place.
      return { records: read.records.slice(0, limit > 0 ? limit : undefined), count: read.count };
    }
    return this.#mergeChanges(interval, revision, read, limit, isComplete);
  }

  *select(interval: KeyInterval, revision: number, selection: RangeSelection): Steps<SelectedRead> {
    const name = this.#selectionName(interval, revision, selection);
    assertPrefetched(
      this.#selections.has(name),
      "a filtered or sorted range had not been prefetched from disk",
    );
    const read = this.#selections.get(name);
    if (read === undefined) throw new RequestError("responseTooLarge");
    // Return a copy, because the caller may sort it in place.
    if (!this.#isForCommands) return { ...read, records: read.records.slice() };
    const changed = new Map<ByteString, VersionedRecord>();
    this.#visitChanges(interval, revision, (key, newest) => changed.set(key, newest));
    const unchanged = read.records.filter(({ key }) => !changed.has(key));
    const records = [...unchanged, ...changed.values()].sort((left, right) => compare(left.key, right.key));
    const selector = new RecordSelector(selection);
    for (const [i, record] of records.entries()) {
      if (i > 0 && i % this.keysPerStep === 0) yield;
      if (!record.tombstone) selector.add(record);
    }
    const selected = selector.finish(read.count + this.#countChange(interval, revision));
    return { ...selected, hasMore: selected.hasMore || read.hasMore };
  }

  #selectionName(interval: KeyInterval, revision: number | undefined, { name }: RangeSelection): string {
    return `${name} ${rangeName(interval, this.#isCurrent(revision) ? undefined : revision)}`;
  }

  /**
   * Returns the batch of keys that was read from disk in advance for the given key range. Call this only if
   * no key in the range has changed since that read.
   */
  page(interval: KeyInterval): KeyPage {
    const page = this.#pages.get(rangeName(interval, undefined));
    assertPrefetched(
      page !== undefined,
      "a request read a batch of keys that had not been prefetched from disk",
    );
    return page;
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    const count = this.#counts.get(rangeName(interval, this.#isCurrent(revision) ? undefined : revision));
    assertPrefetched(
      count !== undefined,
      "the number of keys in a range was needed, but had not been prefetched from disk",
    );
    return revision <= this.revision ? count : count + this.#countChange(interval, revision);
  }

  #isCurrent(revision: number | undefined): boolean {
    return revision === undefined || revision >= this.revision;
  }

  #countChange(interval: KeyInterval, revision: number): number {
    let change = 0;
    this.#visitChanges(interval, revision, (_key, newest, wasAlive) => {
      change += (newest.tombstone ? 0 : 1) - (wasAlive ? 1 : 0);
    });
    return change;
  }

  /**
   * Updates the result of a range read that was prefetched from disk with the writes made since then. Writes
   * newer than `revision` are ignored.
   */
  #mergeChanges(
    interval: KeyInterval,
    revision: number,
    read: RangeRead,
    limit: number,
    isComplete: boolean,
  ): RangeRead {
    const changes: { key: ByteString; newest: VersionedRecord }[] = [];
    this.#visitChanges(interval, revision, (key, newest) => changes.push({ key, newest }));
    const records: VersionedRecord[] = [];
    let next = 0;
    const isFull = (): boolean => limit > 0 && records.length >= limit;
    for (const record of read.records) {
      while (next < changes.length && (changes[next] as { key: ByteString }).key < record.key && !isFull()) {
        const { newest } = changes[next++] as { newest: VersionedRecord };
        if (!newest.tombstone) records.push(newest);
      }
      if (isFull()) break;
      const change = changes[next];
      if (change === undefined || change.key !== record.key) records.push(record);
      else {
        next++;
        if (!change.newest.tombstone) records.push(change.newest);
      }
    }
    assertPrefetched(
      isComplete || isFull(),
      "a range read would return too few keys: it ran out of keys prefetched from disk, because too many of them have since been deleted",
    );
    for (; next < changes.length && !isFull(); next++) {
      const { newest } = changes[next] as { newest: VersionedRecord };
      if (!newest.tombstone) records.push(newest);
    }
    return { records, count: read.count + this.#countChange(interval, revision) };
  }

  /**
   * Calls `visit` with the latest write to each key in the range that has changed since the prefetch from
   * disk. Writes newer than `revision` are ignored.
   */
  #visitChanges(
    interval: KeyInterval,
    revision: number,
    visit: (key: ByteString, newest: VersionedRecord, wasAlive: boolean) => void,
  ): void {
    const cursor = this.#changes?.seek(interval.start);
    for (; cursor !== undefined && !cursor.isDone; cursor.advance()) {
      if (!isBeforeEnd(cursor.key, interval.end)) return;
      const { history, wasAlive } = cursor.value;
      const newest = history.findLast(({ modRevision }) => modRevision <= revision);
      if (newest !== undefined) visit(cursor.key, newest, wasAlive);
    }
  }
}

/**
 * A read of data that the prefetch did not load. It is a bug in the planning of that prefetch, and says nothing about the
 * stored state. A read therefore fails on its own. In the applier it is fatal, like every error that members need not share.
 */
export class MissedPrefetchError extends Error {
  override readonly name = "MissedPrefetchError";
}

export function assertPrefetched(condition: boolean, message: string): asserts condition {
  if (!condition) throw new MissedPrefetchError(message);
}

/** Tracks how many more bytes a read may load into memory. */
export class ReadBudget {
  #sizeBytesLeft: number;
  readonly #countsDiscarded: boolean;

  /** @param countsDiscarded - True if records count towards the limit even after the read has discarded them. */
  constructor(sizeBytes: number, countsDiscarded = false) {
    this.#sizeBytesLeft = sizeBytes;
    this.#countsDiscarded = countsDiscarded;
  }

  get isSpent(): boolean {
    return this.#sizeBytesLeft < 0;
  }

  /** Counts a loaded record, and one that was discarded for it. A spent budget stays spent. */
  spend(sizeBytes: number, discardedBytes = 0): void {
    if (!this.isSpent) this.#sizeBytesLeft -= this.#countsDiscarded ? sizeBytes : sizeBytes - discardedBytes;
  }
}

/** Placeholder for a key range that was too large to prefetch from disk into memory. */
const tooLarge: RangeRead = { records: [], count: -1 };

/** A transaction can read one range with several limits, and those reads finish in any order. The longest serves them all. */
function keepLongest(reads: Map<string, RangeRead>, name: string, read: RangeRead): void {
  const known = reads.get(name);
  if (known === undefined || known.records.length < read.records.length) reads.set(name, read);
}

function hasUpTo(read: RangeRead | undefined, limit: number): read is RangeRead {
  if (read === undefined) return false;
  return read.records.length === read.count || (limit > 0 && limit <= read.records.length);
}

export function alive(record: VersionedRecord | undefined): VersionedRecord | undefined {
  return record?.tombstone === false ? record : undefined;
}

function keyName(key: ByteString, revision: number): string {
  return `${revision} ${key}`;
}

/**
 * Returns a string that identifies a key range and a revision, for use as a Map key. It includes the length
 * of the start key, so that different ranges never produce the same string.
 */
function rangeName({ start, end }: KeyInterval, revision: number | undefined): string {
  return `${revision ?? "now"} ${start.length} ${start}${end}`;
}
