/**
 * The default storage engine beneath the key-value store (--storage memory). The alternative, for data that
 * does not fit in memory, is the RocksDB engine in `disk/`.
 */

import { assert } from "../../lib/assert.ts";
import { type ByteString, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { SortedMap, type SortedMapCursor } from "../util/sorted-map.ts";
import { runSync, type Steps } from "../util/time-slicing.ts";
import { CountHistory } from "./count-history.ts";
import { alive } from "./disk/index.ts";
import {
  type Engine,
  type EngineReplacement,
  type EngineStats,
  isBeforeEnd,
  type KeptCursor,
  type KeyInterval,
  type KeyPage,
  keysPerStepMax,
  type RangeRead,
  type RangeSelection,
  type RecordCursor,
  type SelectedRead,
  type VersionedRecord,
} from "./engine.ts";
import { KeyHistory } from "./key-history.ts";
import { KeyOrder } from "./key-order.ts";
import { KeyTable } from "./key-table.ts";
import { costOf } from "./record-cost.ts";
import { RecordLog } from "./record-log.ts";
import { RecordSelector } from "./record-selector.ts";

/**
 * Number of keys after which a range read switches to a faster method. Instead of comparing each key with the
 * end of the range, it counts the range's keys once and reads that many. Counting does not pay off for
 * shorter ranges.
 */
const COMPARED_KEYS_MAX = 64;

/**
 * Number of existing records that each write adds to the hash table used for key lookups, while that table is
 * being rebuilt after a snapshot restore. This costs a write a few microseconds. Rebuilding pauses during a
 * compaction.
 */
const BACKFILL_KEYS = 2;

/**
 * Length from which the versions of a key share one string when a snapshot is loaded. Otherwise the tombstones of long
 * keys could double the memory that a full store needs. Sharing costs a lookup, which shorter keys do not justify.
 */
const SHARED_KEY_BYTES_MIN = 128;

/**
 * Progress of rebuilding the hash table used for key lookups. After a snapshot is restored, the table is
 * rebuilt a few keys at a time.
 */
interface TableBackfill {
  readonly newestRevision: number;
  after: VersionedRecord | undefined;
}

/**
 * The storage engine that keeps all records in memory. The write-ahead log and snapshots make them durable.
 *
 * Each key has a KeyHistory, which is indexed by a hash table (KeyTable) and in key order (SortedMap). Live
 * and deleted keys are in separate sorted maps, so reading and counting the current state never has to skip
 * deleted keys.
 */
export class MemoryEngine implements Engine {
  readonly loader = undefined;
  readonly keysPerStep: number;
  #table = new KeyTable();
  #live = new SortedMap<KeyHistory>();
  #dead = new SortedMap<KeyHistory>();
  readonly #log = new RecordLog();
  #countHistory = new CountHistory(-1);
  #sizeInUseBytes = 0;
  /**
   * Progress of rebuilding the hash table used for key lookups after a snapshot restore. Undefined once the
   * table contains all keys.
   */
  #backfill: TableBackfill | undefined = undefined;
  /** Revision of the running or most recent compaction. */
  #compactTarget = -1;
  /**
   * The last key-value record that the running compaction has examined. Undefined before the compaction has
   * examined any, and after it has finished.
   */
  #compactedUpTo: VersionedRecord | undefined = undefined;
  #isCompacted = true;
  /**
   * Revision of the last finished compaction. Each key has at most one record older than this, so the next compaction starts here.
   * With full scans, a busy store's history would grow faster than it is removed.
   */
  #compactedRevision = -1;
  /** The statistics of the records that `release` has freed. Undefined while the engine has its records. */
  #releasedStats: EngineStats | undefined = undefined;

  /** Only tests pass an argument. */
  constructor(keysPerStep = keysPerStepMax) {
    this.keysPerStep = keysPerStep;
  }

  append(records: readonly VersionedRecord[]): void {
    for (const record of records) this.#appendOne(record);
    if (this.#backfill !== undefined) this.#backfillTable(this.#backfill);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return alive(this.#find(key)?.latest);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#find(key)?.newest(revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    return this.#isLatest(revision)
      ? this.#latestRange(interval, limit)
      : runSync(this.rangeSliced(interval, revision, limit));
  }

  *rangeSliced(interval: KeyInterval, revision: number, limit: number, isCounted = true): Steps<RangeRead> {
    const isLatest = this.#isLatest(revision);
    const isShort = isLatest && limit > 0 && limit <= this.keysPerStep;
    if (interval.end === EMPTY || isShort) return this.range(interval, revision, limit);
    const { records, count } = isLatest
      ? this.#latestRange(interval, this.keysPerStep)
      : { records: [], count: 0 };
    const last = records.at(-1);
    if (isLatest && (last === undefined || records.length === count)) return { records, count };
    const start = last === undefined ? interval.start : keyAfter(last.key);
    if (isLatest) yield;
    const knownCount = isLatest
      ? count
      : isCounted && limit > 0
        ? this.#countAt(interval, revision)
        : undefined;
    let rest = 0;
    yield* this.#visit({ start, end: interval.end }, revision, (record) => {
      rest++;
      const isWanted = limit <= 0 || records.length < limit;
      if (isWanted) records.push(record);
      return isWanted || (isCounted && knownCount === undefined);
    });
    return { records, count: knownCount ?? rest };
  }

  *select(
    interval: KeyInterval,
    revision: number,
    selection: RangeSelection,
    isCounted = true,
  ): Steps<SelectedRead> {
    const selector = new RecordSelector(selection);
    yield* this.#visit(interval, revision, (record) => {
      selector.add(record);
      return !selector.isComplete;
    });
    const needsCount = isCounted && selector.isComplete;
    return selector.finish(needsCount ? yield* this.countSliced(interval, revision) : selector.addedCount);
  }

  page(interval: KeyInterval, limit: number): KeyPage {
    const { records, count } = this.range(interval, Number.MAX_SAFE_INTEGER, limit);
    return { records, isLast: records.length === count };
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    return runSync(this.countSliced(interval, revision));
  }

  *countSliced(interval: KeyInterval, revision: number): Steps<number> {
    if (interval.end === EMPTY) return this.count(interval, revision);
    if (this.#isLatest(revision)) return countIn(this.#live, interval);
    const knownCount = this.#countAt(interval, revision);
    if (knownCount !== undefined) return knownCount;
    let count = 0;
    yield* this.#visit(interval, revision, () => {
      count++;
      return true;
    });
    return count;
  }

  /**
   * Returns the number of keys in a range at a past revision, or undefined if visiting the keys is the only
   * or the cheaper way to count them.
   */
  #countAt(interval: KeyInterval, revision: number): number | undefined {
    const growth = this.#countHistory.growthSince(interval, revision, this.countVisitedKeys(interval, true));
    return growth === undefined ? undefined : countIn(this.#live, interval) - growth;
  }

  countVisitedKeys(interval: KeyInterval, isHistorical: boolean): number {
    if (interval.end === EMPTY) return 1;
    return countIn(this.#live, interval) + (isHistorical ? countIn(this.#dead, interval) : 0);
  }

  storedKeys(interval: KeyInterval, countMax: number): ByteString[] | undefined {
    this.#assertLoaded();
    if (this.countVisitedKeys(interval, true) > countMax) return undefined;
    const keys: ByteString[] = [];
    for (const cursor of [this.#live.seek(interval.start), this.#dead.seek(interval.start)])
      for (; !cursor.isDone && isBeforeEnd(cursor.key, interval.end); cursor.advance()) keys.push(cursor.key);
    return keys;
  }

  records(fromRevision: number, toRevision: number, fromSub = 0): RecordCursor {
    this.#assertLoaded();
    return this.#log.cursor(fromRevision, toRevision, fromSub);
  }

  kept(fromRevision: number, toRevision: number, revision: number): KeptCursor {
    let after: VersionedRecord | undefined;
    return {
      next: (scannedMax) => {
        this.#assertLoaded();
        const records: VersionedRecord[] = [];
        after = this.#log.visit(fromRevision, toRevision, after, scannedMax, (record, history) => {
          if (history.keeps(record, revision)) records.push(record);
        });
        return { records, isLast: after === undefined };
      },
    };
  }

  compactStep(revision: number, recordsMax: number): boolean {
    if (revision > this.#compactTarget) {
      this.#compactTarget = revision;
      this.#countHistory.compact(revision);
      this.#compactedUpTo = undefined;
      this.#isCompacted = false;
    }
    if (this.#isCompacted) return true;
    const [from, target] = [this.#compactedRevision, this.#compactTarget];
    const removed: VersionedRecord[] = [];
    this.#compactedUpTo = this.#log.visit(
      from,
      target,
      this.#compactedUpTo,
      recordsMax,
      (record, history) => {
        const { oldest } = history;
        if (!this.#survives(record, history, target)) removed.push(record);
        // The previous compaction kept this record and it has been superseded since. It is too old for this
        // scan to visit.
        if (oldest.modRevision < from && oldest !== history.oldest) removed.push(oldest);
      },
    );
    for (const record of removed) this.#log.remove(record);
    this.#isCompacted = this.#compactedUpTo === undefined;
    if (this.#isCompacted) this.#compactedRevision = target;
    return this.#isCompacted;
  }

  storedBytes(): number {
    return this.stats().sizeBytes;
  }

  stats(): EngineStats {
    if (this.#releasedStats !== undefined) return this.#releasedStats;
    return {
      liveKeys: this.#live.size,
      records: this.#log.count,
      sizeBytes: this.#log.sizeBytes,
      sizeInUseBytes: this.#sizeInUseBytes,
    };
  }

  beginReplacement(): EngineReplacement {
    const next = new MemoryEngine();
    const order = new KeyOrder((record, history) => next.#log.setHistory(record, history));
    let isPrepared = false;
    return {
      append: (records) => {
        for (const record of records) next.#load(record, order);
      },
      prepare: async (yieldControl) => {
        const { live, dead, latestBytes } = await order.order(yieldControl);
        [next.#live, next.#dead, next.#sizeInUseBytes] = [live, dead, latestBytes];
        isPrepared = true;
      },
      commit: () => {
        assert(
          isPrepared,
          "a snapshot restore in the memory storage engine called commit() before prepare() had finished",
        );
        this.#adopt(next);
      },
    };
  }

  release(): void {
    const stats = this.stats();
    this.#adopt(new MemoryEngine());
    this.#releasedStats = stats;
  }

  /** Keeps a released engine from looking empty. Every read passes through here before it reports that nothing exists. */
  #assertLoaded(): void {
    if (this.#releasedStats !== undefined) throw new RequestError("leaderChanged");
  }

  #adopt(next: MemoryEngine): void {
    this.#releasedStats = undefined;
    this.#table = next.#table;
    this.#live = next.#live;
    this.#dead = next.#dead;
    this.#log.replaceBy(next.#log);
    this.#countHistory = new CountHistory(this.#log.newestRevision);
    this.#backfill = { newestRevision: this.#log.newestRevision, after: undefined };
    this.#sizeInUseBytes = next.#sizeInUseBytes;
    this.#compactTarget = -1;
    this.#compactedUpTo = undefined;
    this.#isCompacted = true;
    this.#compactedRevision = -1;
  }

  #find(key: ByteString): KeyHistory | undefined {
    const known = this.#table.get(key);
    if (known !== undefined) return known;
    this.#assertLoaded();
    if (this.#backfill === undefined) return undefined;
    const found = this.#live.get(key) ?? this.#dead.get(key);
    if (found !== undefined) this.#table.add(found);
    return found;
  }

  /**
   * Adds a few more keys to the lookup hash table, which is rebuilt gradually after a snapshot restore.
   * Rebuilding it all at once would block for a second per million keys. Until it is complete, lookups fall
   * back to the sorted index of keys.
   */
  #backfillTable(backfill: TableBackfill): void {
    // During a compaction the log can hold records whose key was removed, or was recreated with a new
    // history.
    if (!this.#isCompacted) return;
    const { newestRevision, after } = backfill;
    backfill.after = this.#log.visit(0, newestRevision, after, BACKFILL_KEYS, (_, history) => {
      this.#table.add(history);
    });
    if (backfill.after === undefined) this.#backfill = undefined;
  }

  /**
   * Adds one key version from a snapshot that is being loaded. Versions of the same key are grouped later,
   * when the keys are sorted.
   */
  #load(record: VersionedRecord, order: KeyOrder): void {
    const history = new KeyHistory(record);
    if (record.key.length >= SHARED_KEY_BYTES_MIN) {
      // The history of a key's first version becomes the history of the key.
      const first = this.#table.get(record.key);
      if (first === undefined) this.#table.add(history);
      else (record as { key: ByteString }).key = first.latest.key;
    }
    this.#log.append(record, history, costOf(record));
    order.add(history);
  }

  #appendOne(record: VersionedRecord): void {
    const cost = costOf(record);
    if (!record.tombstone) this.#sizeInUseBytes += cost;

    const history = this.#find(record.key);
    if (history === undefined) {
      const first = new KeyHistory(record);
      this.#log.append(record, first, cost);
      this.#table.add(first);
      (record.tombstone ? this.#dead : this.#live).set(record.key, first);
      if (!record.tombstone) this.#countHistory.add(record.key, record.modRevision, 1);
      return;
    }
    this.#log.append(record, history, cost);
    const previous = history.latest;
    history.push(record);
    if (!previous.tombstone) this.#sizeInUseBytes -= costOf(previous);
    if (previous.tombstone === record.tombstone) return;
    this.#countHistory.add(record.key, record.modRevision, record.tombstone ? -1 : 1);
    (previous.tombstone ? this.#dead : this.#live).delete(record.key);
    (record.tombstone ? this.#dead : this.#live).set(record.key, history);
  }

  #isLatest(revision: number): boolean {
    this.#assertLoaded();
    return revision >= this.#log.newestRevision;
  }

  #latestRange(interval: KeyInterval, limit: number): RangeRead {
    const records: VersionedRecord[] = [];
    const cursor = this.#live.seek(interval.start);
    const comparedMax = limit > 0 && limit < COMPARED_KEYS_MAX ? limit : COMPARED_KEYS_MAX;
    while (!cursor.isDone && isBeforeEnd(cursor.key, interval.end)) {
      if (records.length === comparedMax) return this.#longRange(interval, limit, records, cursor);
      records.push(cursor.value.latest);
      cursor.advance();
    }
    return { records, count: records.length };
  }

  /**
   * Finishes reading a large key range at the current revision. `records` holds the key-value pairs read so
   * far, and `cursor` points to the next key.
   */
  #longRange(
    interval: KeyInterval,
    limit: number,
    records: VersionedRecord[],
    cursor: SortedMapCursor<KeyHistory>,
  ): RangeRead {
    const count = countIn(this.#live, interval);
    const wanted = limit > 0 && limit < count ? limit : count;
    while (records.length < wanted) {
      records.push(cursor.value.latest);
      cursor.advance();
    }
    return { records, count };
  }

  /**
   * Calls `visit` for each key-value record in the range as of `revision`, in key order, until `visit`
   * returns false. The generator yields after each batch of keys, so that other work can run.
   */
  *#visit(
    { start, end }: KeyInterval,
    revision: number,
    visit: (record: VersionedRecord) => boolean,
  ): Steps<void> {
    for (let from = this.#visitSlice({ start, end }, revision, visit); from !== undefined;) {
      yield;
      // Keys may have been added, deleted or moved between the two maps meanwhile, so each slice seeks again.
      from = this.#visitSlice({ start: from, end }, revision, visit);
    }
  }

  /**
   * Calls `visit` for one batch of the keys in a range, as they were at `revision`. This can include keys
   * that have been deleted since. Returns the first key of the next batch, or undefined when there is nothing
   * more to visit.
   */
  #visitSlice(
    { start, end }: KeyInterval,
    revision: number,
    visit: (record: VersionedRecord) => boolean,
  ): ByteString | undefined {
    const live = this.#live.seek(start);
    const dead = this.#isLatest(revision) ? undefined : this.#dead.seek(start);
    for (let keys = 0; ; keys++) {
      const isLive = dead === undefined || dead.isDone || (!live.isDone && live.key < dead.key);
      const cursor = isLive ? live : dead;
      if (cursor.isDone || !isBeforeEnd(cursor.key, end)) return undefined;
      if (keys === this.keysPerStep) return cursor.key;
      const record = alive(cursor.value.newest(revision));
      if (record !== undefined && !visit(record)) return undefined;
      cursor.advance();
    }
  }

  /**
   * Discards the old versions of one key that a compaction at the given revision makes obsolete. Returns true
   * if the given version of the key (`record`) is kept.
   */
  #survives(record: VersionedRecord, history: KeyHistory, revision: number): boolean {
    if (!history.compact(revision) && this.#find(record.key) === history) {
      // The comparison with #find excludes a key that was already removed, and may have been recreated with a
      // new history.
      this.#table.delete(record.key);
      this.#dead.delete(record.key);
    }
    return history.keeps(record, revision);
  }
}

function countIn(keys: SortedMap<KeyHistory>, { start, end }: KeyInterval): number {
  const before = end === OPEN_END ? keys.size : keys.rank(end);
  return Math.max(0, before - keys.rank(start));
}
