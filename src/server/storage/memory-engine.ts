import { assert } from "../../lib/assert.ts";
import { runSync, type Steps } from "../../lib/async/time-slicing.ts";
import { type ByteString, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";
import { SortedMap, type SortedMapCursor } from "../../lib/collections/sorted-map.ts";
import { alive } from "./disk/index.ts";
import {
  type Engine,
  type EngineReplacement,
  type EngineStats,
  isBeforeEnd,
  type KeptCursor,
  type KeyInterval,
  type KeyPage,
  keysPerSliceMax,
  type RangeRead,
  type RecordCursor,
  type VersionedRecord,
} from "./engine.ts";
import { KeyHistory } from "./key-history.ts";
import { KeyOrder } from "./key-order.ts";
import { KeyTable } from "./key-table.ts";
import { costOf } from "./record-cost.ts";
import { RecordLog } from "./wal/index.ts";

/**
 * The keys of a longer range are counted, not each compared with its end, which takes twice as long; a short one is read
 * in less than it takes to count.
 */
const COMPARED_KEYS_MAX = 64;

/** So many keys of a replacement the table learns with each append: some microseconds. */
const LEARNT_KEYS = 2;

/** Up to where the table has learnt the keys of a replacement. */
interface Learning {
  readonly newestRevision: number;
  after: VersionedRecord | undefined;
}

/**
 * The engine that keeps all in memory; durable through the log and snapshots above it. Every key has its history,
 * found by the key (KeyTable) and in byte order (SortedMap): live keys and dead keys in two maps, so that the
 * newest state is read and counted without stepping over what was deleted.
 */
export class MemoryEngine implements Engine {
  readonly loader = undefined;
  readonly keysPerSlice: number;
  #table = new KeyTable();
  #live = new SortedMap<KeyHistory>();
  #dead = new SortedMap<KeyHistory>();
  readonly #log = new RecordLog();
  #sizeInUseBytes = 0;
  /** Undefined when the table knows all keys. */
  #learning: Learning | undefined = undefined;
  /** The compaction under way or done last, and the last record it has passed (undefined: at its start or done). */
  #compactTarget = -1;
  #compactedUpTo: VersionedRecord | undefined = undefined;
  #isCompacted = true;
  /** Of the last compaction that has removed all it can; what is older than this has one record of a key at most. */
  #compactedRevision = -1;

  constructor(keysPerSlice = keysPerSliceMax) {
    this.keysPerSlice = keysPerSlice;
  }

  append(records: readonly VersionedRecord[]): void {
    for (const record of records) this.#appendOne(record);
    if (this.#learning !== undefined) this.#learn(this.#learning);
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
    const isShort = isLatest && limit > 0 && limit <= this.keysPerSlice;
    if (interval.end === EMPTY || isShort) return this.range(interval, revision, limit);
    const { records, count } = isLatest
      ? this.#latestRange(interval, this.keysPerSlice)
      : { records: [], count: 0 };
    const last = records.at(-1);
    if (isLatest && (last === undefined || records.length === count)) return { records, count };
    const start = last === undefined ? interval.start : keyAfter(last.key);
    if (isLatest) yield;
    let rest = 0;
    yield* this.#visit({ start, end: interval.end }, revision, (record) => {
      rest++;
      const isWanted = limit <= 0 || records.length < limit;
      if (isWanted) records.push(record);
      // How many keys there are in the past is known when all have been visited.
      return isWanted || (isCounted && !isLatest);
    });
    return { records, count: isLatest ? count : rest };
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
    let count = 0;
    yield* this.#visit(interval, revision, () => {
      count++;
      return true;
    });
    return count;
  }

  countVisitedKeys(interval: KeyInterval, isPast: boolean): number {
    if (interval.end === EMPTY) return 1;
    return countIn(this.#live, interval) + (isPast ? countIn(this.#dead, interval) : 0);
  }

  records(fromRevision: number, toRevision: number): RecordCursor {
    return this.#log.cursor(fromRevision, toRevision);
  }

  kept(fromRevision: number, toRevision: number, revision: number): KeptCursor {
    let after: VersionedRecord | undefined;
    return {
      next: (lookedAtMax) => {
        const records: VersionedRecord[] = [];
        after = this.#log.visit(fromRevision, toRevision, after, lookedAtMax, (record, history) => {
          if (history.keeps(record, revision)) records.push(record);
        });
        return { records, isLast: after === undefined };
      },
    };
  }

  compactStep(revision: number, recordsMax: number): boolean {
    if (revision > this.#compactTarget) {
      this.#compactTarget = revision;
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
        // Kept by the last compaction, and superseded since: no visit comes to it.
        if (oldest.modRevision < from && oldest !== history.oldest) removed.push(oldest);
      },
    );
    for (const record of removed) this.#log.remove(record);
    this.#isCompacted = this.#compactedUpTo === undefined;
    if (this.#isCompacted) this.#compactedRevision = target;
    return this.#isCompacted;
  }

  storedBytes(): number {
    return this.#log.sizeBytes;
  }

  stats(): EngineStats {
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
        assert(isPrepared, "a replacement is prepared before it is committed");
        this.#adopt(next);
      },
    };
  }

  #adopt(next: MemoryEngine): void {
    this.#table = next.#table;
    this.#live = next.#live;
    this.#dead = next.#dead;
    this.#log.replaceBy(next.#log);
    this.#learning = { newestRevision: this.#log.newestRevision, after: undefined };
    this.#sizeInUseBytes = next.#sizeInUseBytes;
    this.#compactTarget = -1;
    this.#compactedUpTo = undefined;
    this.#isCompacted = true;
    this.#compactedRevision = -1;
  }

  #find(key: ByteString): KeyHistory | undefined {
    const known = this.#table.get(key);
    if (known !== undefined || this.#learning === undefined) return known;
    const found = this.#live.get(key) ?? this.#dead.get(key);
    if (found !== undefined) this.#table.set(key, found);
    return found;
  }

  /**
   * To fill the table takes a second for a million keys: too long for a start to wait, and for one turn. Until it is
   * full, #find pays for what it does not know.
   */
  #learn(learning: Learning): void {
    // A compaction under way leaves records whose key is gone, or has come back with another history.
    if (!this.#isCompacted) return;
    const { newestRevision, after } = learning;
    learning.after = this.#log.visit(0, newestRevision, after, LEARNT_KEYS, (record, history) => {
      this.#table.set(record.key, history);
    });
    if (learning.after === undefined) this.#learning = undefined;
  }

  /** Into a replacement: which records have a key in common is found when the keys are put in order. */
  #load(record: VersionedRecord, order: KeyOrder): void {
    const history = new KeyHistory(record);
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
      this.#table.set(record.key, first);
      (record.tombstone ? this.#dead : this.#live).set(record.key, first);
      return;
    }
    this.#log.append(record, history, cost);
    const previous = history.latest;
    history.push(record);
    if (!previous.tombstone) this.#sizeInUseBytes -= costOf(previous);
    if (previous.tombstone === record.tombstone) return;
    (previous.tombstone ? this.#dead : this.#live).delete(record.key);
    (record.tombstone ? this.#dead : this.#live).set(record.key, history);
  }

  #isLatest(revision: number): boolean {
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

  /** Goes on where #latestRange has `records` and the next key at `cursor`. */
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

  /** Visits in byte order what was alive at `revision`, in bites, until all is visited or `visit` says false. */
  *#visit(
    { start, end }: KeyInterval,
    revision: number,
    visit: (record: VersionedRecord) => boolean,
  ): Steps<void> {
    for (let from = this.#visitBite({ start, end }, revision, visit); from !== undefined; ) {
      yield;
      // Keys may have come and gone, and be dead where they were alive: they are looked up anew.
      from = this.#visitBite({ start: from, end }, revision, visit);
    }
  }

  /**
   * One bite of #visit: the live and, unless `revision` is the newest, the dead keys, merged. Returns the key to go on with;
   * undefined at the end.
   */
  #visitBite(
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
      if (keys === this.keysPerSlice) return cursor.key;
      const record = alive(cursor.value.newest(revision));
      if (record !== undefined && !visit(record)) return undefined;
      cursor.advance();
    }
  }

  /** Whether compaction at `revision` keeps the record; the history of its key is compacted on the way. */
  #survives(record: VersionedRecord, history: KeyHistory, revision: number): boolean {
    if (!history.compact(revision) && this.#find(record.key) === history) {
      // Else the key is gone already, and may have come back with another history.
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
