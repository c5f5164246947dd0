/**
 * The asynchronous read path of the disk (RocksDB) engine. It loads the data that a request needs before the
 * request is executed.
 */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import type { CountHistory } from "../count-history.ts";
import {
  isBeforeEnd,
  type KeyInterval,
  type KeyPrefetchRequest,
  keysLoadedMin,
  type PrefetchRequest,
  type RecordCursor,
  type VersionedRecord,
} from "../engine.ts";
import { costOf, RECORD_OVERHEAD_BYTES } from "../record-cost.ts";
import { RecordSelector } from "../record-selector.ts";
import { BUCKET_KEYS_MAX, countTogether, type KeyCounts } from "./key-counts.ts";
import {
  decodeGarbage,
  decodeNewest,
  decodeNewestPosition,
  decodeNewestWithoutValue,
  decodeRecord,
  type Garbage,
  garbageKind,
  type RecordPosition,
  type StoreTotals,
} from "./layout.ts";
import type { LoadedReads, ReadBudget } from "./loaded-reads.ts";
import { readDeletions } from "./packed/deletion-block.ts";
import { readReferenced } from "./packed/large-values.ts";
import { absenceTest, cachedCount, type RecordCache, visitCached } from "./record-cache.ts";
import {
  isBefore,
  newestInLayers,
  newestOldVersion,
  type ReadPoint,
  type ScanOptions,
  scan,
  scanKeys,
  type VisitRecord,
} from "./scan.ts";

/**
 * Maximum number of keys in one batched database read. The limit is a key count because the size of the
 * values is not known in advance.
 */
const LOOKUP_KEYS_MAX = 128;
/** Maximum number of ranges that one read scans concurrently. Each holds a page that the memory limit does not cover. */
const CONCURRENT_SCANS_MAX = 4;
/**
 * Approximate maximum size, in bytes, of one page of keys. A large write, such as a range delete, loads its
 * key range page by page.
 */
const PAGE_BYTES_MAX = 1_048_576;
/**
 * Approximate maximum size, in bytes, of the records that a range scan holds before it adds them to the cache.
 * The memory limit of a keys-only read does not cover their values.
 */
const FILL_BYTES_MAX = 1_048_576;
/**
 * Chooses between two ways to count the keys of a range at a past revision. The count is derived from the
 * current count if at most about this many keys were created or deleted since then, per key in the range.
 * Otherwise the range is scanned.
 */
const CHANGES_PER_KEY = 16;
/** Number of records in one read of the history, when a count at a past revision is derived from it. */
const HISTORY_PAGE_RECORDS = 256;
/** Number of value bytes that take about as long to read from disk as one small record. */
const VALUE_BYTES_PER_RECORD = 2_048;

/** The records of the disk engine in revision order. */
interface StoredHistory {
  readonly totals: StoreTotals;
  records(fromRevision: number, toRevision: number): RecordCursor;
  readPoint(): ReadPoint;
  yieldControl(): Promise<void>;
}

/** A requested key that must be read from the database, and its index in the list of requested keys. */
interface MissingKey {
  readonly prefetch: KeyPrefetchRequest;
  readonly index: number;
}

/**
 * Loads the keys, ranges and key counts that a request needs into memory, within a memory limit. All data
 * reflects one point in time. It comes from the cache, from RocksDB, and from recent writes that have not
 * reached RocksDB yet.
 */
export class ViewReader {
  readonly #cache: RecordCache;
  readonly #counts: KeyCounts;
  readonly #countHistory: CountHistory;
  readonly #appendCount: () => number;
  readonly #history: StoredHistory;

  /**
   * Creates a reader that loads keys from disk into memory. The `appendCount` callback returns the number of
   * writes to the store so far, so that a read can detect a concurrent write.
   */
  constructor(
    cache: RecordCache,
    counts: KeyCounts,
    countHistory: CountHistory,
    appendCount: () => number,
    history: StoredHistory,
  ) {
    this.#cache = cache;
    this.#counts = counts;
    this.#countHistory = countHistory;
    this.#appendCount = appendCount;
    this.#history = history;
  }

  /**
   * Prefetches the keys and key ranges in `readSet` into `loaded`. The returned `count` says how many items
   * were loaded, counted from the start of the list.
   *
   * @param point - The storage engine's current state, captured immediately before this call.
   * @param isForCommands - True if the data is for applying Raft commands, false if it is for a read-only
   *   request.
   * @param areKeysBounded - True if single keys count towards the memory limit. Ranges always do.
   */
  async read(
    point: ReadPoint,
    readSet: readonly PrefetchRequest[],
    loaded: LoadedReads,
    budget: ReadBudget,
    isForCommands: boolean,
    areKeysBounded: boolean,
  ): Promise<{ readonly loaded: LoadedReads; readonly count: number }> {
    const keys = readSet.filter((prefetch) => prefetch.kind === "key");
    const readKeys = () => this.#readKeys(point, keys, loaded, areKeysBounded ? budget : undefined);
    if (keys.length === readSet.length) return { loaded, count: await readKeys() };
    let intervals = readSet.filter((prefetch) => prefetch.kind !== "key");
    if (isForCommands && intervals.length > CONCURRENT_SCANS_MAX) {
      const counted = new Set(
        intervals.filter((each) => each.kind === "count" && each.revision === undefined),
      );
      if (!budget.isSpent)
        await this.#readCurrentCounts(
          Array.from(counted, (each) => each.interval),
          loaded,
        );
      intervals = intervals.filter((prefetch) => !counted.has(prefetch));
    }
    // A command can delete the keys of its unlimited ranges before it reads a range with a limit. The unlimited ranges
    // are therefore loaded first, and the others with as many extra keys.
    const isFirst = (prefetch: PrefetchRequest): boolean =>
      isForCommands && prefetch.kind === "range" && prefetch.limit === 0;
    const first = intervals.filter(isFirst);
    const rest = intervals.filter((prefetch) => !isFirst(prefetch));
    const firstCount = first.length === 0 ? 0 : await this.#readIntervals(first, 0, loaded, budget);
    const extra = isForCommands ? keys.length + firstCount : 0;
    const [count] = await Promise.all([readKeys(), this.#readIntervals(rest, extra, loaded, budget)]);
    return { loaded, count: budget.isSpent || count < keys.length ? 0 : readSet.length };
  }

  /** Counts the ranges of a transaction. A scan for each of thousands of ranges would delay other writes for seconds. */
  async #readCurrentCounts(intervals: readonly KeyInterval[], loaded: LoadedReads): Promise<void> {
    const totals = await countTogether(
      this.#counts,
      intervals,
      (part) => cachedCount(this.#cache, this.#counts, part),
      ({ start, end }, take) =>
        scanKeys(this.#history.readPoint(), { start, end: end || OPEN_END }, loaded.revision).visit(take),
    );
    for (const [i, interval] of intervals.entries()) loaded.addCount(interval, undefined, totals[i]!);
  }

  /** Loads ranges, pages and counts, a few at a time. Returns the number of records that the ranges hold. */
  async #readIntervals(
    readSet: readonly Exclude<PrefetchRequest, KeyPrefetchRequest>[],
    extra: number,
    loaded: LoadedReads,
    budget: ReadBudget,
  ): Promise<number> {
    const remaining = readSet.values();
    let recordCount = 0;
    const readRemaining = async (): Promise<void> => {
      for (const prefetch of remaining) {
        if (budget.isSpent && prefetch.kind === "count") continue;
        // A scan needs the engine's current state. It still reads at the revision of `loaded`.
        const point = this.#history.readPoint();
        if (prefetch.kind === "count") await this.#readCount(point, prefetch, loaded);
        else if (prefetch.kind === "page") await this.#readPage(point, prefetch, loaded);
        else {
          const count = await this.#readRange(point, prefetch, extra, loaded, budget);
          recordCount += count;
        }
      }
    };
    await Promise.all(readSet.slice(0, CONCURRENT_SCANS_MAX).map(readRemaining));
    return recordCount;
  }

  /**
   * Loads the requested keys into memory in order, and returns how many were loaded. Stops early if the
   * memory limit is reached, but only after a fixed minimum number of keys.
   */
  async #readKeys(
    point: ReadPoint,
    readSet: readonly KeyPrefetchRequest[],
    loaded: LoadedReads,
    budget: ReadBudget | undefined,
  ): Promise<number> {
    const appends = this.#appendCount();
    let missing = this.#readKeysInMemory(point, readSet, loaded);
    if (missing.some(({ prefetch }) => prefetch.nextSub !== undefined))
      missing = await this.#readSuperseded(point, missing, loaded, budget);
    const { database, layout } = point;
    for (let at = 0; at < missing.length;) {
      const { index: next } = missing[at] as MissingKey;
      if (budget?.isSpent === true && next >= keysLoadedMin) return next;
      const batch = missing.slice(at, at + (at === 0 ? keysLoadedMin : LOOKUP_KEYS_MAX));
      const values = await database.getMany(batch.map(({ prefetch }) => layout.newest(prefetch.key)));
      const needed = batch.map(({ prefetch: { revision = point.revision, isKeysOnly } }, i) =>
        values[i] && isKeysOnly !== true && decodeNewestPosition(values[i]).modRevision <= revision
          ? values[i]
          : undefined,
      );
      const referenced = await readReferenced(database, layout, needed);
      for (let i = 0; i < batch.length; i++) {
        const { prefetch, index } = batch[i] as MissingKey;
        if (budget?.isSpent === true && index >= keysLoadedMin) return index;
        const found = this.#recordOf(
          point,
          prefetch,
          values[i],
          referenced[i],
          appends === this.#appendCount(),
        );
        const record = found instanceof Promise ? await found : found;
        loaded.addKey(prefetch.key, prefetch.revision, record);
        if (record !== undefined) budget?.spend(costOf(record));
      }
      at += batch.length;
    }
    return readSet.length;
  }

  /** Loads the requested keys that are in a write buffer or in the cache, and returns the others. */
  #readKeysInMemory(
    point: ReadPoint,
    readSet: readonly KeyPrefetchRequest[],
    loaded: LoadedReads,
  ): MissingKey[] {
    const missing: MissingKey[] = [];
    readSet.forEach((prefetch, index) => {
      const { key, revision = point.revision } = prefetch;
      const found = newestInLayers(point, key, revision, prefetch.revision !== undefined);
      const record = found === undefined ? this.#cache.rewind(this.#cache.get(key), revision) : found.record;
      if (found !== undefined || (record !== undefined && record.modRevision <= revision))
        loaded.addKey(key, prefetch.revision, record);
      else missing.push({ prefetch, index });
    });
    if (point.revision !== this.#history.totals.last.modRevision) return missing;
    // This is a second pass, because marking a key as used can evict others.
    const isAbsent = absenceTest(this.#cache, this.#counts);
    return missing.filter(({ prefetch: { key, revision } }) => {
      if (revision !== undefined || !isAbsent(key)) return true;
      loaded.addKey(key, undefined, undefined);
      return false;
    });
  }

  /**
   * Loads old key versions for the requests that identify the write that replaced them, which is faster than a
   * search by key. Stays within the memory limit, and returns the requests that were not served.
   */
  async #readSuperseded(
    point: ReadPoint,
    missing: readonly MissingKey[],
    loaded: LoadedReads,
    budget: ReadBudget | undefined,
  ): Promise<MissingKey[]> {
    const requests = missing.map(({ prefetch }) => prefetch);
    const records = await readSuperseded(point, requests, (at, { key, valueBytes }) => {
      if (budget?.isSpent === true && (missing[at] as MissingKey).index >= keysLoadedMin) return false;
      budget?.spend(key.length + valueBytes + RECORD_OVERHEAD_BYTES);
      return true;
    });
    return missing.filter(({ prefetch }, at) => {
      const record = records[at];
      if (record !== undefined) loaded.addKey(prefetch.key, prefetch.revision, record);
      return record === undefined;
    });
  }

  /**
   * Returns the version that a key had at the requested revision.
   *
   * @param value - The key's newest version, as raw bytes from the database.
   * @param isCurrent - True if nothing has been written to the store since this read began.
   */
  #recordOf(
    point: ReadPoint,
    { key, revision, isKeysOnly }: KeyPrefetchRequest,
    value: Buffer | undefined,
    referenced: Buffer | undefined,
    isCurrent: boolean,
  ): MaybePromise<VersionedRecord | undefined> {
    if (value !== undefined && decodeNewestPosition(value).modRevision <= (revision ?? point.revision)) {
      if (isKeysOnly === true) return decodeNewestWithoutValue(key, value);
      const record = decodeNewest(key, value, referenced);
      if (isCurrent && revision === undefined) this.#cache.set(record);
      return record;
    }
    if (value === undefined && revision === undefined && isCurrent) return undefined;
    // The key's newest record is missing or too new, so the requested record can only be among the old
    // versions.
    return newestOldVersion(point, key, revision ?? point.revision);
  }

  async #readRange(
    point: ReadPoint,
    prefetch: PrefetchRequest & { kind: "range" },
    extra: number,
    loaded: LoadedReads,
    /** Tracks how much more memory this read from disk may use, in total for all of its keys and ranges. */
    budget: ReadBudget,
  ): Promise<number> {
    const { interval, revision, limit, selection, isKeysOnly = false, isCounted = true } = prefetch;
    const selector = new RecordSelector(selection ?? { accepts: () => true, order: undefined, limit }, extra);
    const { records } = selector;
    const at = Math.min(revision ?? loaded.revision, loaded.revision);
    const expectedKeys = limit === 0 || selection?.order !== undefined ? 0 : limit + extra;
    const options = {
      interval,
      revision: at,
      limit: selection === undefined ? expectedKeys : 0,
      expectedKeys,
    };
    let counting = expectedKeys > 0 && isCounted ? this.#beginCount(point, interval, at, loaded) : undefined;
    let count: number | undefined;
    try {
      const visit: VisitRecord = (_key, found) => {
        loaded.scannedBytes += costOf(found);
        const record = isKeysOnly ? { ...found, value: EMPTY } : found;
        const discarded = selector.add(record);
        if (selector.isComplete) return false;
        budget.spend(costOf(record), discarded === undefined ? 0 : costOf(discarded));
        return !budget.isSpent;
      };
      if (!budget.isSpent) await this.#scan(point, options, visit);
      if (budget.isSpent) {
        if (selection === undefined) loaded.markRangeTooLarge(interval, revision);
        else loaded.addSelection(interval, revision, selection, undefined);
        return 0;
      }
      if (selector.isComplete) {
        const hasGaps = selector.addedCount > records.length + 1;
        const ending = counting?.end(hasGaps ? [] : records);
        counting = undefined;
        count = (await ending) ?? records.length;
      }
    } finally {
      counting?.drop();
    }
    const read = selector.finish(count ?? selector.addedCount);
    if (selection !== undefined) loaded.addSelection(interval, revision, selection, read);
    else if (isKeysOnly) loaded.addKeysOfRange(interval, revision, read);
    else loaded.addRange(interval, revision, read);
    return records.length;
  }

  /** Scans a key range, from the cache as far as it holds all the records, and from there on from the database. */
  async #scan(firstPoint: ReadPoint, options: ScanOptions, visit: VisitRecord): Promise<void> {
    const revision = Math.min(options.revision, firstPoint.revision);
    let { interval } = options;
    let visited = 0;
    const visitOne = (record: VersionedRecord): boolean => {
      visited++;
      return visit(record.key, record);
    };
    const remaining = (keys: number): number => keys && Math.max(1, keys - visited);
    // Writes continue between two slices, so each slice needs a new read point.
    for (let point = firstPoint; ; point = this.#history.readPoint()) {
      const hasNoDeletions = revision === point.revision || this.#hasNoDeletionsSince(options, revision);
      const stop = hasNoDeletions
        ? visitCached(this.#cache, this.#counts, interval, revision, point === firstPoint, visitOne)
        : { key: interval.start, isMiss: true };
      if (stop === undefined) return;
      interval = { start: stop.key, end: interval.end };
      if (stop.isMiss) {
        const [limit, expectedKeys] = [remaining(options.limit), remaining(options.expectedKeys ?? 0)];
        return await this.#scanDatabase(
          point,
          { interval, revision, limit, expectedKeys, hasNoDeletions },
          visit,
        );
      }
      await this.#history.yieldControl();
    }
  }

  #hasNoDeletionsSince({ interval, expectedKeys = 0 }: ScanOptions, revision: number): boolean {
    const changesMax = CHANGES_PER_KEY * (expectedKeys + BUCKET_KEYS_MAX);
    return this.#countHistory.hasNoDeletionsSince(interval, revision, changesMax);
  }

  /**
   * Scans a key range in the database. The records are cached only if the whole store fits in the cache, so that lists do
   * not evict frequently used keys.
   */
  async #scanDatabase(point: ReadPoint, options: ScanOptions, visit: VisitRecord): Promise<void> {
    const { revision } = options;
    const isFilling = this.#cache.canHold(this.#counts.total, this.#history.totals.sizeInUseBytes);
    if (!isFilling) return await scan(point, options, visit);
    const appends = this.#appendCount();
    let read: VersionedRecord[] = [];
    let readBytes = 0;
    const fill = (): void => {
      // A large command may have added more changes to `revision` itself during the scan.
      const isComplete = revision < point.revision || appends === this.#appendCount();
      const unchangedUpTo = isComplete ? revision : revision - 1;
      if (read.length > 0 && this.#hasNoDeletionsSince(options, unchangedUpTo))
        for (const record of read) this.#cache.fill(record, unchangedUpTo);
      read = [];
      readBytes = 0;
    };
    await scan(point, options, (key, record) => {
      read.push(record);
      readBytes += costOf(record);
      if (readBytes >= FILL_BYTES_MAX) fill();
      return visit(key, record);
    });
    fill();
  }

  async #readPage(
    point: ReadPoint,
    { interval, limit }: PrefetchRequest & { kind: "page" },
    loaded: LoadedReads,
  ): Promise<void> {
    const records: VersionedRecord[] = [];
    let sizeBytes = 0;
    let isLast = true;
    const visit = (record: VersionedRecord): boolean => {
      isLast = records.length < limit && sizeBytes < PAGE_BYTES_MAX;
      if (isLast) records.push(record);
      sizeBytes += costOf(record);
      return isLast;
    };
    // The page is read for a delete, so its records are neither cached nor marked as used.
    const stop = visitCached(this.#cache, this.#counts, interval, point.revision, false, visit);
    if (stop !== undefined) {
      const rest = {
        interval: { start: stop.key, end: interval.end },
        revision: point.revision,
        limit: Math.max(1, limit - records.length),
      };
      await scan(point, rest, (_key, record) => visit(record));
    }
    loaded.addPage(interval, { records, isLast });
  }

  async #readCount(
    point: ReadPoint,
    { interval, revision }: PrefetchRequest & { kind: "count" },
    loaded: LoadedReads,
  ): Promise<void> {
    const at = Math.min(revision ?? loaded.revision, loaded.revision);
    const count = await this.#beginCount(point, interval, at, loaded).end([]);
    loaded.addCount(interval, revision, count);
  }

  /**
   * Prepares to count the keys in a range at `revision`. The caller must then call either `end` on the result
   * to get the count, or `drop` to cancel. Keys from the start of the range that are already loaded can be
   * passed to `end`, which may save a scan.
   *
   * @param point - The storage engine's current state, captured immediately before this call.
   */
  #beginCount(point: ReadPoint, interval: KeyInterval, revision: number, loaded: LoadedReads) {
    const isNewest = revision >= point.revision;
    const current = this.#counts.count(interval.start, interval.end);
    const changesMax = CHANGES_PER_KEY * (current.count + BUCKET_KEYS_MAX);
    const growth = isNewest ? 0 : this.#countHistory.growthSince(interval, revision, changesMax);
    const { last } = this.#history.totals;
    // Each later revision has at least one record, so the history may already be known to be too long.
    const isScanned = growth === undefined && point.revision - revision > current.count;
    let total = current.count;
    const parts = (isScanned ? [] : current.rest).flatMap((rest) => {
      const cached = cachedCount(this.#cache, this.#counts, rest);
      total += cached ?? 0;
      const part = { start: rest.start, end: rest.end === EMPTY ? OPEN_END : rest.end };
      return cached === undefined ? [{ ...part, keys: scanKeys(point, part, point.revision) }] : [];
    });
    const countOf = (key: ByteString): number => {
      loaded.scannedBytes += key.length;
      return 1;
    };
    return {
      end: async (first: readonly VersionedRecord[]): Promise<number> => {
        // Records from a past revision say nothing about the current number of keys in a bucket.
        const lastKey = (isNewest ? first.at(-1)?.key : undefined) ?? EMPTY;
        const counting = parts.map(({ start, end, keys }) => {
          if (start !== interval.start || end === OPEN_END || end > lastKey)
            return keys.visit((key) => (total += countOf(key)));
          total += first.findIndex(({ key }) => key >= end);
          return keys.drop();
        });
        await Promise.all(counting);
        const grown = isScanned
          ? undefined
          : (growth ?? (await this.#growthIn(interval, revision, last, current.count)));
        if (grown !== undefined) return total - grown;
        let scanned = 0;
        await scanKeys(point, interval, revision).visit((key) => (scanned += countOf(key)));
        return scanned;
      },
      drop: (): void => {
        for (const { keys } of parts) keys.drop();
      },
    };
  }

  /**
   * Returns by how much the number of keys in a range grew after `revision`, by reading the stored records from
   * there up to the position `last`. Returns undefined if that would take longer than reading `recordsMax` small
   * records, or if a snapshot replaces the store meanwhile.
   */
  async #growthIn(
    { start, end }: KeyInterval,
    revision: number,
    last: RecordPosition,
    recordsMax: number,
  ): Promise<number | undefined> {
    const cursor = this.#history.records(revision + 1, last.modRevision);
    let growth = 0;
    try {
      for (let recordsLeft = recordsMax; recordsLeft > 0;) {
        const page = await cursor.next(HISTORY_PAGE_RECORDS);
        if (page.length === 0) break;
        for (const record of page) {
          const { key, tombstone, version, value } = record;
          // A put with version 1 creates its key.
          if (key >= start && isBeforeEnd(key, end)) growth += tombstone ? -1 : Number(version === 1);
          if (!isBefore(record, last)) return growth;
          recordsLeft -= 1 + value.length / VALUE_BYTES_PER_RECORD;
        }
      }
      return undefined;
    } finally {
      cursor.close();
    }
  }
}

/**
 * Reads from RocksDB the key versions that given writes replaced, in two database calls. Only requests that
 * identify the replacing write (with `nextSub`) can be served.
 *
 * Watch events with `prev_kv` need these versions. The index of obsolete versions that exists for compaction
 * (`G` in layout.ts) finds them much faster than one iterator per key.
 *
 * @param admit - Called in order for each version that was located, with the index of its request, before any
 *   value is read. If it returns false, that version is not read.
 * @returns One element per request. If it is undefined, the caller must look up the request by its key.
 */
async function readSuperseded(
  { database, layout }: ReadPoint,
  readSet: readonly KeyPrefetchRequest[],
  admit: (index: number, version: Garbage) => boolean,
): Promise<(VersionedRecord | undefined)[]> {
  const changes = readSet.map(({ revision, nextSub: sub }) =>
    revision === undefined || sub === undefined ? undefined : { modRevision: revision + 1, sub },
  );
  const entries = await getSome(
    changes,
    (change) => change && layout.garbage(change, garbageKind.superseded),
  );
  const deletions = await readDeletions(
    database,
    layout,
    changes.map((change, index) => (entries[index] === undefined ? change : undefined)),
  );
  const versions = entries.map((entry, index) => {
    const version = entry === undefined ? deletions[index]?.before : decodeGarbage(entry);
    if (version === undefined) return undefined;
    const { key, revision = 0 } = readSet[index] as KeyPrefetchRequest;
    // If one revision changes a key twice, the second change supersedes a record that is too new.
    return version.key === key && version.modRevision <= revision && admit(index, version)
      ? version
      : undefined;
  });
  const values = await getSome(versions, (version) => version && layout.record(version));
  return values.map((value, index) => value && decodeRecord(versions[index] as Garbage, value));

  /**
   * Reads the database key of each item in one call. The result is undefined for an item that has no key or whose
   * key is not found.
   */
  async function getSome<T>(items: readonly T[], keyOf: (item: T) => Buffer | undefined) {
    const keys = items.map(keyOf);
    const found = await database.getMany(keys.filter((key) => key !== undefined));
    let at = 0;
    return keys.map((key) => key && found[at++]);
  }
}
