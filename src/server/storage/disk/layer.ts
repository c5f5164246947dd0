/**
 * The write buffer of the disk (RocksDB) engine. New versions of keys are collected here, so that applying a
 * write does not have to wait for the database.
 */

import { type ByteString, EMPTY, keyAfter } from "../../../lib/bytes.ts";
import { SortedMap, type SortedMapCursor } from "../../util/sorted-map.ts";
import { isBeforeEnd, type KeyInterval, type VersionedRecord } from "../engine.ts";
import { costOf } from "../record-cost.ts";
import { type DiskOperation, RANGE_DELETION_KEYS_MIN } from "./database.ts";
import type { KeyCounts } from "./key-counts.ts";
import {
  type DiskLayout,
  encodeGarbage,
  encodeNewest,
  encodeOldVersion,
  encodeRecord,
  garbageKind,
} from "./layout.ts";
import { BLOCK_DELETIONS, BLOCK_KEY_BYTES_MAX, encodeBlock } from "./packed/deletion-block.ts";

/** The changes to one key within a layer (an in-memory batch of records). */
interface LayerKey {
  /**
   * The newest version that the key had before this write buffer was created, or undefined if the key did not
   * exist then.
   */
  readonly base: VersionedRecord | undefined;
  /** The versions of the key that are in this write buffer, oldest first. Never empty. */
  readonly history: VersionedRecord[];
}

/**
 * The result of looking up a key in the in-memory write buffer. Undefined means that the buffer has no
 * information about the key. `{ record: undefined }` means that the key is known not to have existed.
 */
export type LayerLookup = { readonly record: VersionedRecord | undefined } | undefined;

/** A key and its record at some revision. `record` is undefined if the key did not exist. */
export interface LayerEntry {
  readonly key: ByteString;
  readonly record: VersionedRecord | undefined;
}

/**
 * A write buffer that holds new key versions in memory until they are written to RocksDB together. Until
 * then, reads look in this buffer before they look in the database.
 */
export class DiskLayer {
  /** The store's newest revision when this in-memory batch of records was started. */
  readonly baseRevision: number;
  readonly #records: VersionedRecord[] = [];
  /**
   * For each buffered key version, the previous version of the same key, or undefined if the key did not
   * exist. The array has the same order as `#records`.
   */
  readonly #superseded: (VersionedRecord | undefined)[] = [];
  /**
   * Tracks keys in this write buffer that were deleted and then put again within one revision. Maps the
   * tombstone of each such deletion to the put that followed.
   */
  readonly #supersededTombstones = new Map<VersionedRecord, VersionedRecord>();
  readonly #keys = new SortedMap<LayerKey>();
  /** The greatest key in `#keys`. Lookups beyond it need no search, which speeds up writes in key order. */
  #keyMax = EMPTY;
  #deletions = 0;
  /** The sequences of `#keys` without a live key in between. Maps the rank of the first key to the number of keys. */
  readonly #emptied = new Map<number, number>();
  /**
   * Approximate memory use of this batch of records in bytes, including the older records that they
   * supersede.
   */
  sizeBytes = 0;

  constructor(baseRevision: number) {
    this.baseRevision = baseRevision;
  }

  get records(): readonly VersionedRecord[] {
    return this.#records;
  }

  /**
   * Adds a new version of a key to this write buffer. `previous` is the version that it replaces, or
   * undefined if the key does not exist.
   */
  append(record: VersionedRecord, previous: VersionedRecord | undefined): void {
    const { key } = record;
    this.#records.push(record);
    this.#superseded.push(previous);
    if (record.tombstone) this.#deletions++;
    this.sizeBytes += costOf(record) + (previous === undefined ? 0 : costOf(previous));
    const known = this.#get(key);
    if (known === undefined) {
      if (key > this.#keyMax) this.#keyMax = key;
      this.#keys.set(key, { base: previous, history: [record] });
      return;
    }
    const newest = known.history.at(-1) as VersionedRecord;
    if (newest.tombstone && newest.modRevision === record.modRevision)
      this.#supersededTombstones.set(newest, record);
    known.history.push(record);
  }

  /**
   * Looks up the version that `key` had at `revision`. Returns undefined if this write buffer does not hold
   * that information.
   */
  newest(key: ByteString, revision: number): LayerLookup {
    const known = this.#get(key);
    return known === undefined ? undefined : this.#lookup(known, revision);
  }

  /**
   * Yields the keys in the range `interval` in order, each with the version that it had at `revision`. Keys
   * for which this write buffer lacks that information are skipped. Do not append to the buffer while
   * iterating.
   */
  *entries(interval: KeyInterval, revision: number): Generator<LayerEntry, undefined> {
    const cursor = this.#keys.seek(interval.start);
    for (; !cursor.isDone && isBeforeEnd(cursor.key, interval.end); cursor.advance()) {
      const found = this.#lookup(cursor.value, revision);
      if (found !== undefined) yield { key: cursor.key, record: found.record };
    }
    return undefined;
  }

  #get(key: ByteString): LayerKey | undefined {
    return key > this.#keyMax ? undefined : this.#keys.get(key);
  }

  #lookup({ base, history }: LayerKey, revision: number): LayerLookup {
    for (let i = history.length - 1; i >= 0; i--) {
      const record = history[i] as VersionedRecord;
      if (record.modRevision <= revision) return { record };
    }
    // `base` is the key's state just before this layer. Older states are in earlier layers or in the
    // database.
    if (revision >= this.baseRevision || (base !== undefined && base.modRevision <= revision))
      return { record: base };
    return undefined;
  }

  /**
   * Encodes about `count` of the buffered key versions, starting at index `from`, as RocksDB write
   * operations. Appends the operations to the array `into`, and returns the index at which to continue.
   */
  encodeRecords(layout: DiskLayout, from: number, count: number, into: DiskOperation[]): number {
    const end = Math.min(this.#records.length, from + count);
    let at = from;
    while (at < end) {
      if (this.#isBlockAt(at)) {
        const deleted = this.#superseded.slice(at, at + BLOCK_DELETIONS) as VersionedRecord[];
        at += BLOCK_DELETIONS;
        encodeBlock(layout, this.#records[at - 1] as VersionedRecord, deleted, into);
      } else this.#encodeRecord(layout, at++, into);
    }
    return at;
  }

  /** Returns whether the records from the index `from` can be stored as a block of deletions. */
  #isBlockAt(from: number): boolean {
    const { modRevision, sub, stamp, streak } = this.#records[from] as VersionedRecord;
    if (sub % BLOCK_DELETIONS !== 0) return false;
    for (let i = 0; i < BLOCK_DELETIONS; i++) {
      const record = this.#records[from + i];
      if (record?.tombstone !== true || record.modRevision !== modRevision || record.sub !== sub + i)
        return false;
      if (record.stamp !== stamp || record.streak !== streak || record.key.length > BLOCK_KEY_BYTES_MAX)
        return false;
      if (this.#superseded[from + i] === undefined || this.#supersededTombstones.has(record)) return false;
    }
    return true;
  }

  #encodeRecord(layout: DiskLayout, index: number, into: DiskOperation[]): void {
    const record = this.#records[index] as VersionedRecord;
    const previous = this.#superseded[index];
    into.push({ key: layout.record(record), value: encodeRecord(record) });
    if (previous !== undefined) {
      into.push({ key: layout.oldVersion(previous.key, previous), value: encodeOldVersion(false) });
      into.push({ key: layout.garbage(record, garbageKind.superseded), value: encodeGarbage(previous) });
    }
    if (!record.tombstone) return;
    into.push({ key: layout.oldVersion(record.key, record), value: encodeOldVersion(true) });
    const successor = this.#supersededTombstones.get(record);
    // A tombstone must survive a compaction at its own revision, unless the same revision put the key again.
    const removableAt = successor ?? { modRevision: record.modRevision + 1, sub: record.sub };
    const kind = successor === undefined ? garbageKind.removal : garbageKind.superseded;
    into.push({ key: layout.garbage(removableAt, kind), value: encodeGarbage(record) });
  }

  /**
   * Notes which key ranges this write buffer has emptied, so that each can be deleted with one operation. Call this
   * after the last append, while `counts` describes the state after it.
   */
  close(counts: KeyCounts): void {
    if (this.#deletions < RANGE_DELETION_KEYS_MIN) return;
    for (const { start, end } of counts.emptyRanges()) {
      const from = this.#keys.rank(start);
      const to = end === EMPTY ? this.#keys.size : this.#keys.rank(end);
      if (to - from >= RANGE_DELETION_KEYS_MIN) this.#emptied.set(from, to - from);
    }
  }

  /**
   * Yields the RocksDB write operations that update the latest value and the attached lease of each key in
   * this write buffer. Call this only once.
   */
  *encodeKeys(layout: DiskLayout): Generator<DiskOperation> {
    const cursor = this.#keys.seek(EMPTY);
    for (let rank = 0; !cursor.isDone;) {
      const emptied = this.#emptied.get(rank);
      rank += emptied ?? 1;
      if (emptied !== undefined) {
        yield* encodeEmptied(layout, cursor, emptied);
        continue;
      }
      const { key } = cursor;
      const { base, history } = cursor.value;
      cursor.advance();
      const newest = history.at(-1) as VersionedRecord;
      yield { key: layout.newest(key), value: newest.tombstone ? undefined : encodeNewest(newest) };
      const before = base?.lease ?? 0n;
      const after = newest.tombstone ? 0n : newest.lease;
      if (before === after) continue;
      if (before !== 0n) yield { key: layout.attachment(before, key), value: undefined };
      if (after !== 0n) yield { key: layout.attachment(after, key), value: Buffer.alloc(0) };
    }
  }
}

/**
 * Yields the operations that delete the next `count` keys of `cursor` with their lease attachments, and advances the
 * cursor past them. No live key may lie between those keys.
 */
function* encodeEmptied(
  layout: DiskLayout,
  cursor: SortedMapCursor<LayerKey>,
  count: number,
): Generator<DiskOperation> {
  const start = cursor.key;
  let last = start;
  const attached = new Map<bigint, ByteString[]>();
  for (let i = 0; i < count; i++, cursor.advance()) {
    last = cursor.key;
    const lease = cursor.value.base?.lease ?? 0n;
    if (lease !== 0n && attached.get(lease)?.push(last) === undefined) attached.set(lease, [last]);
  }
  const end = keyAfter(last);
  yield { key: layout.newest(start), value: undefined, end: layout.newest(end) };
  for (const [lease, keys] of attached) {
    if (keys.length >= RANGE_DELETION_KEYS_MIN)
      yield { key: layout.attachment(lease, start), value: undefined, end: layout.attachment(lease, end) };
    else for (const key of keys) yield { key: layout.attachment(lease, key), value: undefined };
  }
}
