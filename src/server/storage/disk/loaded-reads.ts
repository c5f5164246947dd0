/**
 * Bridges the disk (RocksDB) engine's asynchronous reads and the key-value store's synchronous execution of
 * requests. The data that a request needs is loaded first and then read from here.
 */

import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { SortedMap } from "../../../lib/collections/sorted-map.ts";
import { RequestError } from "../../../lib/errors.ts";
import {
  type EngineView,
  isBeforeEnd,
  type KeyInterval,
  type KeyPage,
  keysPerSliceMax,
  type RangeRead,
  type VersionedRecord,
} from "../engine.ts";

/**
 * The records appended for a key since the last prefetch from disk, oldest first, and whether the key existed
 * at the time of that prefetch.
 */
interface Change {
  readonly wasAlive: boolean;
  readonly history: VersionedRecord[];
}

/**
 * Data that the disk engine has prefetched at one revision, so that it can be read synchronously. Records
 * that commands append after the prefetch are merged into range results and counts. Reading anything that was
 * not prefetched is a programming error.
 */
export class LoadedReads implements EngineView {
  readonly keysPerSlice = keysPerSliceMax;
  /** The store's newest revision when this data was prefetched. */
  readonly revision: number;
  /**
   * The newest record of each key that was prefetched from disk. A record can be a tombstone (deletion
   * marker) if the read asked for a specific revision.
   */
  readonly #newest = new Map<ByteString, VersionedRecord | undefined>();
  /** Prefetched records at past revisions, indexed by a string made of the revision and the key. */
  readonly #historical = new Map<string, VersionedRecord | undefined>();
  readonly #ranges = new Map<string, RangeRead>();
  readonly #keyRanges = new Map<string, RangeRead>();
  readonly #counts = new Map<string, number>();
  readonly #pages = new Map<string, KeyPage>();
  /**
   * The records appended since the data was prefetched from disk. They are tracked only if ranges or counts
   * were prefetched, because reads of single keys do not need them.
   */
  #changes: SortedMap<Change> | undefined;

  constructor(revision: number) {
    this.revision = revision;
  }

  /** Adds the prefetched record of `key` at `revision`. An undefined `revision` means the current state. */
  addKey(key: ByteString, revision: number | undefined, record: VersionedRecord | undefined): void {
    if (revision === undefined || revision >= this.revision) this.#newest.set(key, record);
    else this.#historical.set(keyName(key, revision), record);
  }

  /** Marks a range as too large to load. Reading it throws a RequestError. */
  markRangeTooLarge(interval: KeyInterval, revision: number | undefined): void {
    this.#ranges.set(rangeName(interval, this.#isCurrent(revision) ? undefined : revision), tooLarge);
  }

  /** Stores the result of a keys-only range read (one without values) that was prefetched from disk. */
  addKeysOfRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    this.#keyRanges.set(rangeName(interval, this.#isCurrent(revision) ? undefined : revision), read);
  }

  addRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    const name = rangeName(interval, this.#isCurrent(revision) ? undefined : revision);
    const known = this.#ranges.get(name);
    if (known === undefined || known.records.length < read.records.length) this.#ranges.set(name, read);
    if (this.#isCurrent(revision)) for (const record of read.records) this.#newest.set(record.key, record);
    this.#counts.set(name, read.count);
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
      assert(record !== undefined || this.#newest.has(key), "the key was read without being prefetched");
      return record;
    }
    const name = keyName(key, revision);
    const historical = this.#historical.get(name);
    assert(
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
    assert(
      hasUpTo(read, limit),
      "the range was read without being prefetched, or with a higher limit than it was prefetched with",
    );
    const isComplete = read.records.length === read.count;
    if (revision <= this.revision || this.#changes === undefined || this.#changes.size === 0) {
      // Return a copy, because the caller may sort it in place.
      return { records: read.records.slice(0, limit > 0 ? limit : undefined), count: read.count };
    }
    return this.#mergeChanges(interval, revision, read, limit, isComplete);
  }

  /**
   * Returns the prefetched page of keys for `interval`. The caller must not have changed any key in
   * `interval` since the prefetch.
   */
  page(interval: KeyInterval): KeyPage {
    const page = this.#pages.get(rangeName(interval, undefined));
    assert(page !== undefined, "a page of keys was read without being prefetched");
    return page;
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    const count = this.#counts.get(rangeName(interval, this.#isCurrent(revision) ? undefined : revision));
    assert(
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

  /** Merges a prefetched range with the records that were appended after the prefetch, up to `revision`. */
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
    assert(
      isComplete || isFull(),
      "a range read cannot fill its limit: too many of the keys prefetched from disk have since been deleted",
    );
    for (; next < changes.length && !isFull(); next++) {
      const { newest } = changes[next] as { newest: VersionedRecord };
      if (!newest.tombstone) records.push(newest);
    }
    return { records, count: read.count + this.#countChange(interval, revision) };
  }

  /**
   * Calls `visit` for each key in the range that was written after the data was prefetched from disk, up to
   * `revision`. The callback receives the key's newest record as of `revision`.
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

/** Placeholder for a range that was not loaded because the read exceeded its memory limit. */
const tooLarge: RangeRead = { records: [], count: -1 };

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

/** Returns a map key for a range at a revision. The length of `start` makes the concatenation unambiguous. */
function rangeName({ start, end }: KeyInterval, revision: number | undefined): string {
  return `${revision ?? "now"} ${start.length} ${start}${end}`;
}
