/**
 * Range scans of the disk engine. A scan visits the keys that existed at one revision, in key order. It
 * merges the database's contents with the recent records that are still only in memory.
 */

import { assert } from "../../../lib/assert.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { EMPTY, keyAfter, OPEN_END } from "../../../lib/bytes.ts";
import type { KeyInterval, VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskIterator, DiskPair, DiskRange } from "./database.ts";
import type { DiskLayer, LayerEntry } from "./layer.ts";
import {
  type DiskLayout,
  decodeNewest,
  decodeNewestPosition,
  decodeRecord,
  isOldVersionTombstone,
  missingRecord,
  type RecordPosition,
  space,
} from "./layout.ts";
import { blockGarbageKeys, decodeBlock, deletingBlockOf } from "./packed/deletion-block.ts";
import { type NewestPair, withLargeValues } from "./packed/large-values.ts";

/**
 * Maximum number of records in the first database read of a range scan that has no limit.
 * The maximum doubles with each later read, up to `PAGE_KEYS_MAX`. A scan of a past revision also
 * processes keys in batches of this size.
 */
const PAGE_KEYS = 256;
const PAGE_KEYS_MAX = 1_024;
const PAGE_BYTES = 1_048_576;
/**
 * Maximum number of records that a range scan fetches in one database read when their sizes are unknown and
 * the read has no byte limit.
 */
const UNSIZED_KEYS_MAX = 16;
/**
 * Number of old versions of one key after which a scan at a past revision stops fetching further ones. It then
 * looks up the version that it needs, and opens a new iterator at the next key.
 */
const SCANNED_VERSIONS_MAX = 128;

/**
 * The state of the disk engine at the start of a read: its revision, and the writes that had not reached
 * RocksDB yet. It lets the read return a consistent result while later writes continue.
 */
export interface ReadPoint {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  /**
   * The batches of records that were in memory and not yet written to RocksDB when the read began, oldest
   * first.
   */
  readonly layers: readonly DiskLayer[];
  /** The store's newest revision when the read began. */
  readonly revision: number;
}

/**
 * Returns the newest version of `key` at or before `revision`, searching only the writes that are still in
 * memory. If `needsTombstone` is true, a deleted key is reported by its deletion record instead of merely as
 * absent.
 */
export function newestInLayers(
  { layers }: ReadPoint,
  key: ByteString,
  revision: number,
  needsTombstone: boolean,
): { readonly record: VersionedRecord | undefined } | undefined {
  for (let i = layers.length - 1; i >= 0; i--) {
    const found = (layers[i] as DiskLayer).newest(key, revision);
    if (found !== undefined && (found.record !== undefined || !needsTombstone)) return found;
  }
  return undefined;
}

/**
 * Returns the newest record of `key` at or before `revision` among the database's old versions, which are the
 * superseded records and tombstones. Records that are still in memory are ignored.
 */
export async function newestOldVersion(
  { database, layout }: ReadPoint,
  key: ByteString,
  revision: number,
): Promise<VersionedRecord | undefined> {
  const iterator = database.iterate({
    start: layout.oldVersionsStart(key),
    end: layout.oldVersion(key, { modRevision: revision + 1, sub: 0 }),
    isReverse: true,
  });
  let found: DiskPair | undefined;
  try {
    [found] = await iterator.next(1);
  } finally {
    await iterator.close();
  }
  if (found === undefined) return undefined;
  const block = deletingBlockOf(found.value);
  const isInBlock = block !== undefined && block.modRevision <= revision;
  const position = isInBlock ? block : layout.positionOfOldVersion(found.key);
  const [bytes] = await database.getMany([layout.record(position)]);
  if (bytes !== undefined && !isInBlock) return decodeRecord(position, bytes);
  const deletion = bytes && decodeBlock(position, bytes).find(({ record }) => record.key === key);
  if (deletion !== undefined) return deletion.record;
  // A compaction may have removed both the record and its index entry since the iterator was opened. That
  // happens only to a key that was deleted before the compact revision. A version that a block has deleted is removed
  // with the block's entry in `G` instead.
  const [entry] = await database.getMany([
    block === undefined || isInBlock ? found.key : blockGarbageKeys(layout, block).versions,
  ]);
  if (entry === undefined) return undefined;
  throw missingRecord(position);
}

/**
 * Returns the changes to a key range that are in memory and not yet in RocksDB, in key order. A non-zero
 * `limit` ends the list after `limit + 1` keys that are not deleted.
 */
function layerEntries(
  point: ReadPoint,
  interval: KeyInterval,
  revision: number,
  limit: number,
): LayerEntry[] {
  const layers = point.layers.map((layer) => {
    const entries = layer.entries(interval, revision);
    return { entries, next: entries.next().value };
  });
  const found: LayerEntry[] = [];
  for (let alive = 0; limit === 0 || alive <= limit;) {
    let key: ByteString | undefined;
    for (const { next } of layers) key = least(key, next?.key);
    if (key === undefined) break;
    let record: VersionedRecord | undefined;
    // A newer layer overrides an older one.
    for (const layer of layers) {
      if (layer.next?.key !== key) continue;
      record = layer.next.record?.tombstone ? undefined : layer.next.record;
      layer.next = layer.entries.next().value;
    }
    found.push({ key, record });
    if (record !== undefined) alive++;
  }
  return found;
}

/**
 * A callback that receives each key-value record of a range scan, in key order. It returns false to stop the
 * scan.
 */
export type VisitRecord = (key: ByteString, record: VersionedRecord) => boolean;

export interface ScanOptions {
  readonly interval: KeyInterval;
  readonly revision: number;
  /** Maximum number of keys that the caller needs from the range scan, or 0 for no limit. */
  readonly limit: number;
  /** Number of keys after which the caller is likely to stop, if that is known. Defaults to `limit`. */
  readonly expectedKeys?: number;
  /** True if no key in the range has been deleted since `revision`. The scan can then read less. */
  readonly hasNoDeletions?: boolean;
}

/**
 * Calls `visit` for each key that existed in a range at the requested revision, in key order. `point` must
 * describe the storage engine's current state, so capture it immediately before this call.
 */
export function scan(point: ReadPoint, options: ScanOptions, visit: VisitRecord): Promise<void> {
  if (isEmpty(options.interval)) return Promise.resolve();
  if (options.revision >= point.revision || options.hasNoDeletions === true)
    return scanNewest(point, options, visit);
  return scanHistorical(point, options, false, (key, record) => visit(key, record as VersionedRecord));
}

/**
 * A prepared scan of the keys in a range, which has not read anything yet. The caller must either run it with
 * visit() or cancel it with drop().
 */
export interface KeyScan {
  visit(take: (key: ByteString) => void): Promise<void>;
  drop(): void;
}

/**
 * Prepares a scan of the keys that existed in a range at `revision`. `point` must describe the storage engine's
 * current state, so capture it immediately before this call.
 */
export function scanKeys(point: ReadPoint, interval: KeyInterval, revision: number): KeyScan {
  const drop = (): void => {};
  if (isEmpty(interval)) return { visit: () => Promise.resolve(), drop };
  if (revision >= point.revision) return newestKeys(point, interval);
  const visit = (take: (key: ByteString) => void): Promise<void> =>
    scanHistorical(point, { interval, revision, limit: 0 }, true, (key) => {
      take(key);
      return true;
    });
  return { visit, drop };
}

function isEmpty({ start, end }: KeyInterval): boolean {
  return end !== OPEN_END && end <= start;
}

/**
 * Prepares a scan of the keys in a range that exist at the store's current revision. Each key in the database
 * counts as existing, unless a newer record in memory has deleted it.
 */
function newestKeys(point: ReadPoint, interval: KeyInterval): KeyScan {
  const bounds = boundsOf(point.layout, interval);
  const iterator = point.database.iterate({ ...bounds, isKeysOnly: true });
  const fromLayers = layerEntries(point, interval, point.revision, 0);
  return {
    visit: (take) => {
      const visit = (key: ByteString): boolean => {
        take(key);
        return true;
      };
      const next = (): Promise<DiskPair[]> => iterator.next(PAGE_KEYS_MAX);
      return merge(point.layout, next, fromLayers, visit, visit).finally(() => void iterator.close());
    },
    drop: () => void iterator.close(),
  };
}

/**
 * Scans a key range through the index of current versions. Old versions are read only from the first key that
 * changed after the requested revision. The caller must ensure that no key in the range was deleted after that
 * revision.
 */
async function scanNewest(point: ReadPoint, options: ScanOptions, visit: VisitRecord): Promise<void> {
  const { interval, revision, limit, expectedKeys = limit } = options;
  const { database, layout } = point;
  const fromLayers = layerEntries(point, interval, revision, limit);
  const newest = new Pages(database, boundsOf(layout, interval), expectedPairs(expectedKeys), layout);
  let visited = 0;
  let changedKey: ByteString | undefined;
  const count: VisitRecord = (key, record) => {
    visited++;
    return visit(key, record);
  };
  const take = (key: ByteString, { value, referenced }: NewestPair): boolean => {
    const record = decodeNewest(key, value, referenced);
    if (record.modRevision <= revision) return count(key, record);
    changedKey = key;
    return false;
  };
  let oldVersions: Pages | undefined;
  try {
    await merge(layout, () => newest.nextPage(), fromLayers, count, take);
    const start = changedKey;
    if (start === undefined) return;
    assert(
      revision < point.revision,
      "the database iterator returned a record that was written after the iterator was created",
    );
    while (layout.keyOfNewest((newest.peekNow() as DiskPair).key) < start) newest.take();
    const remaining = (keys: number): number => keys && Math.max(1, keys - visited);
    const rest = { interval: { ...interval, start }, revision, limit: remaining(limit) };
    oldVersions = new Pages(
      database,
      oldVersionBoundsOf(layout, rest.interval),
      expectedPairs(remaining(expectedKeys)),
    );
    const sources = { newest, oldVersions, fromLayers: fromLayers.filter(({ key }) => key >= start) };
    await mergeHistorical(point, sources, rest, false, visit as VisitFound);
  } finally {
    newest.close();
    oldVersions?.close();
  }
}

/**
 * Merges the current records from the database with the records that are still in memory, in key order. For
 * the same key, the record in memory wins. Stops when a callback returns false.
 */
async function merge(
  layout: DiskLayout,
  nextPage: () => Promise<DiskPair[]>,
  fromLayers: readonly LayerEntry[],
  visit: VisitRecord,
  take: (key: ByteString, pair: NewestPair) => boolean,
): Promise<void> {
  let at = 0;
  /**
   * Advances the range scan through the records that are still in memory, up to but excluding the key
   * `until`. Returns false if the scan should stop.
   */
  const visitLayers = (until: ByteString | undefined): boolean => {
    for (; at < fromLayers.length; at++) {
      const { key, record } = fromLayers[at] as LayerEntry;
      if (until !== undefined && key >= until) return true;
      if (record !== undefined && !visit(key, record)) return false;
    }
    return true;
  };
  const visitPair = (pair: NewestPair): boolean => {
    const key = layout.keyOfNewest(pair.key);
    if (at === fromLayers.length) return take(key, pair);
    if (!visitLayers(key)) return false;
    const layer = fromLayers[at];
    if (layer?.key !== key) return take(key, pair);
    at++;
    return layer.record === undefined || visit(key, layer.record);
  };
  for (let page = await nextPage(); page.length > 0; page = await nextPage()) {
    if (!page.every(visitPair)) return;
  }
  visitLayers(undefined);
}

/**
 * One version of a key, which a scan at a past revision considers while it looks for the version that was
 * current then. Its `record` field is undefined until the version has been fetched from the database.
 */
interface Candidate {
  readonly position: RecordPosition;
  readonly isTombstone: boolean;
  readonly record: VersionedRecord | undefined;
}

/**
 * The three sorted sources that a range read at a past revision merges: the latest key versions in RocksDB, the
 * older versions in RocksDB, and the writes that are still in memory.
 */
interface Sources {
  readonly newest: Pages;
  readonly oldVersions: Pages;
  readonly fromLayers: readonly LayerEntry[];
}

type VisitFound = (key: ByteString, record: VersionedRecord | undefined) => boolean;

/**
 * Calls `visit` for the keys in a range that existed at a past revision. If `isCountOnly` is true, `visit`
 * may receive a key without its record.
 */
function scanHistorical(
  point: ReadPoint,
  options: ScanOptions,
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<void> {
  const { database, layout } = point;
  const { interval, revision, limit, expectedKeys = limit } = options;
  const fromLayers = layerEntries(point, interval, revision, limit);
  // The merge looks one pair ahead of the keys that it visits.
  const firstSize = expectedPairs(expectedKeys && expectedKeys + 1);
  const newest = new Pages(database, boundsOf(layout, interval), firstSize, isCountOnly ? undefined : layout);
  const oldVersions = new Pages(database, oldVersionBoundsOf(layout, interval), firstSize);
  return mergeHistorical(point, { newest, oldVersions, fromLayers }, options, isCountOnly, visit).finally(
    () => {
      newest.close();
      oldVersions.close();
    },
  );
}

/**
 * Calls `visit` for each key that existed at a past revision, until it returns false. Each key's version
 * comes from one of three sources: the current versions in RocksDB, the older versions in RocksDB, or the
 * writes still in memory.
 */
async function mergeHistorical(
  point: ReadPoint,
  { newest, oldVersions, fromLayers }: Sources,
  { revision, limit }: ScanOptions,
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<void> {
  const { layout } = point;
  let waiting: Waiting[] = [];
  let waitingBytes = 0;
  let foundCount = 0;
  let nextLayer = 0;
  let newestPair = await newest.peek();
  let oldPair = await oldVersions.peek();
  for (;;) {
    const newestKey = newestPair === undefined ? undefined : layout.keyOfNewest(newestPair.key);
    const oldKey = oldPair === undefined ? undefined : layout.keyOfOldVersion(oldPair.key);
    const key = least(least(newestKey, oldKey), fromLayers[nextLayer]?.key);
    if (key === undefined) break;
    const layer = fromLayers[nextLayer];
    let best: Candidate | undefined;
    if (newestKey === key && newestPair !== undefined) {
      // If a layer has replaced the version, a compaction may already have removed its large value.
      if (layer?.key !== key) best = candidateOfNewest(key, newestPair, revision, isCountOnly);
      newest.take();
      newestPair = newest.peekNow() ?? (await newest.peek());
    }
    for (let seen = 1; oldPair !== undefined && layout.keyOfOldVersion(oldPair.key) === key; seen++) {
      const position = layout.positionOfOldVersion(oldPair.key);
      if (position.modRevision <= revision && (best === undefined || isBefore(best.position, position)))
        best = { position, isTombstone: isOldVersionTombstone(oldPair.value, revision), record: undefined };
      oldVersions.take();
      if (seen >= SCANNED_VERSIONS_MAX && oldVersions.peekNow() === undefined) {
        oldVersions.skipTo(layout.oldVersionsStart(keyAfter(key)));
        // If the version just read is the best so far, a better one may be among those skipped.
        if (best?.position === position) best = candidateOf(await newestOldVersion(point, key, revision));
      }
      oldPair = oldVersions.peekNow() ?? (await oldVersions.peek());
    }
    if (layer?.key === key) {
      nextLayer++;
      // An entry from the layers takes precedence over the database.
      if (layer.record === undefined) continue;
      best = candidateOf(layer.record);
    }
    if (best === undefined || best.isTombstone) continue;
    waiting.push({ key, candidate: best });
    // One key beyond the limit shows that more keys follow.
    if (++foundCount > limit && limit > 0) break;
    waitingBytes += key.length + (best.record?.value.length ?? 0);
    if (waiting.length < PAGE_KEYS && waitingBytes < PAGE_BYTES) continue;
    if (!(await visitWaiting(point, waiting, isCountOnly, visit))) return;
    waiting = [];
    waitingBytes = 0;
  }
  await visitWaiting(point, waiting, isCountOnly, visit);
}

function candidateOf(record: VersionedRecord | undefined): Candidate | undefined {
  return record === undefined ? undefined : { position: record, isTombstone: record.tombstone, record };
}

/**
 * Decodes the latest stored version of a key. Returns undefined if that version was written after `revision`,
 * the revision being read.
 */
function candidateOfNewest(
  key: ByteString,
  { value, referenced }: NewestPair,
  revision: number,
  isCountOnly: boolean,
): Candidate | undefined {
  const position = decodeNewestPosition(value);
  if (position.modRevision > revision) return undefined;
  return {
    position,
    isTombstone: false,
    record: isCountOnly ? undefined : decodeNewest(key, value, referenced),
  };
}

/**
 * A key that a range scan has found but not yet visited. Its record may still have to be fetched from the
 * database.
 */
interface Waiting {
  readonly key: ByteString;
  readonly candidate: Candidate;
}

/**
 * Visits the keys that a range scan has collected, first fetching any of their records that are not loaded.
 * Returns false if the scan should stop.
 */
async function visitWaiting(
  { database, layout }: ReadPoint,
  waiting: readonly Waiting[],
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<boolean> {
  const missing = isCountOnly ? [] : waiting.filter(({ candidate }) => candidate.record === undefined);
  const positions = missing.map(({ candidate }) => candidate.position);
  let fetched: (Buffer | undefined)[] = [];
  let at = 0;
  for (const { key, candidate } of waiting) {
    let { record } = candidate;
    if (record === undefined && !isCountOnly) {
      if (at === fetched.length) {
        // Fetch only a few records at first, because each can be larger than a megabyte.
        const next = positions.splice(0, fittingCount(fetched));
        fetched = await database.getMany(next.map((position) => layout.record(position)));
        at = 0;
      }
      const bytes = fetched[at++];
      if (bytes === undefined) throw missingRecord(candidate.position);
      record = decodeRecord(candidate.position, bytes);
    }
    if (!visit(key, record)) return false;
  }
  return true;
}

/**
 * Returns how many records a range scan should fetch from the database next. It uses the average record size
 * of the previous fetch to aim for at most about 1 MiB.
 */
function fittingCount(last: readonly (Buffer | undefined)[]): number {
  if (last.length === 0) return UNSIZED_KEYS_MAX;
  const lastBytes = last.reduce((sum, bytes) => sum + (bytes?.length ?? 0), 1);
  return Math.max(1, Math.min(PAGE_KEYS, Math.floor((PAGE_BYTES * last.length) / lastBytes)));
}

/**
 * Returns how many key-value pairs a range scan should request first. It requests one beyond the limit to learn
 * whether more follow.
 */
function expectedPairs(keys: number): number {
  return keys === 0 ? PAGE_KEYS : keys + 1;
}

function least(left: ByteString | undefined, right: ByteString | undefined): ByteString | undefined {
  if (left === undefined) return right;
  return right === undefined || left < right ? left : right;
}

export function isBefore(left: RecordPosition, right: RecordPosition): boolean {
  return (
    left.modRevision < right.modRevision || (left.modRevision === right.modRevision && left.sub < right.sub)
  );
}

function boundsOf(layout: DiskLayout, { start, end }: KeyInterval) {
  return {
    start: start === EMPTY ? layout.start(space.newest) : layout.newest(start),
    end: end === OPEN_END ? layout.end(space.newest) : layout.newest(end),
  };
}

function oldVersionBoundsOf(layout: DiskLayout, { start, end }: KeyInterval) {
  return {
    start: start === EMPTY ? layout.start(space.oldVersions) : layout.oldVersionsStart(start),
    end: end === OPEN_END ? layout.end(space.oldVersions) : layout.oldVersionsStart(end),
  };
}

/** Reads a database iterator one pair at a time, fetching pages of increasing size. */
class Pages {
  readonly #database: DiskDatabase;
  readonly #range: DiskRange;
  #iterator: DiskIterator;
  /** Number of pairs that the scan is expected to need from here on. */
  #size: number;
  #fetched = 0;
  #page: DiskPair[] = [];
  #at = 0;

  /** With `layout`, the range is in `N` and its large values are read too. skipTo() must not be called then. */
  constructor(database: DiskDatabase, range: DiskRange, firstSize: number, layout?: DiskLayout) {
    this.#database = database;
    this.#range = range;
    const iterator = database.iterate(range);
    this.#iterator = layout === undefined ? iterator : withLargeValues(database, layout, iterator);
    this.#size = firstSize;
  }

  /**
   * Moves the scan forward to the database key `start`. This opens a new iterator, which may see newer data than the
   * previous one.
   */
  skipTo(start: Buffer): void {
    this.close();
    this.#iterator = this.#database.iterate({ ...this.#range, start });
    this.#page = [];
    this.#size = SCANNED_VERSIONS_MAX;
    this.#fetched = 0;
  }

  peekNow(): DiskPair | undefined {
    return this.#page[this.#at];
  }

  async peek(): Promise<DiskPair | undefined> {
    if (this.#at >= this.#page.length) await this.nextPage();
    return this.#page[this.#at];
  }

  /** Fetches and returns the next page of key-value pairs, and moves the cursor to the first of them. */
  async nextPage(): Promise<DiskPair[]> {
    this.#page = await this.#iterator.next(Math.min(PAGE_KEYS_MAX, this.#size), PAGE_BYTES);
    this.#fetched += this.#page.length;
    // After a short page, request only the missing pairs, because the scan may need no more.
    this.#size = this.#size - this.#page.length || Math.min(PAGE_KEYS_MAX, 2 * this.#fetched);
    this.#at = 0;
    return this.#page;
  }

  take(): void {
    this.#at++;
  }

  close(): void {
    void this.#iterator.close();
  }
}
