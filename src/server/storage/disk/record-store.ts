import { assert } from "../../../lib/assert.ts";
import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";
import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import {
  type EngineView,
  type IncrementalWrite,
  type KeyInterval,
  type KeyPage,
  type KeyPrefetchRequest,
  keysLoadedMin,
  type PrefetchRequest,
  type RangeRead,
  type RecordCursor,
  type VersionedRecord,
} from "../engine.ts";
import { costOf, RECORD_OVERHEAD_BYTES } from "../record-cost.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import { HistoryCursor } from "./history-cursor.ts";
import { KeyCounts } from "./key-counts.ts";
import { DiskLayer } from "./layer.ts";
import {
  type DiskLayout,
  decodeCount,
  decodeGarbage,
  decodeNewest,
  encodeCount,
  garbageKind,
  type RecordPosition,
  type RootFormat,
  rootFormat,
  space,
} from "./layout.ts";
import { alive, LoadedReads } from "./loaded-reads.ts";
import { RecordCache } from "./record-cache.ts";
import { isBefore, type Moment, newestInLayers, newestPast, scan, scanKeys } from "./scan.ts";

/** A layer that holds more than this waits for the database before it takes more. */
const LAYER_BYTES_MAX = 32 * 1_048_576;
/**
 * Maximum size of a layer as a share of `readBytesMax`. Writing a layer takes about ten times its size: each value is stored
 * twice, and is copied into a buffer, into a write batch that grows by doubling, and into the database's write buffer.
 */
const LAYER_SHARE = 1 / 16;
/** What is loaded for commands at once, in parts of a change (partBytesMax): one that needs more goes on over many loads. */
const LOADED_PARTS_MAX = 4;
/** Keys that are looked up at a time: how large they are is known afterwards. */
const LOOKED_UP_KEYS_MAX = 128;
/** Records whose writing is prepared without a pause. */
const ENCODE_RECORDS = 256;
/** Of a change of any size so much is in memory at a time, about: what it goes on with, and what it has done. */
const CHANGE_PAGE_BYTES = 1_048_576;
export const CHANGE_BYTES_MAX = 4 * 1_048_576;

export interface StoreTotals {
  readonly records: number;
  readonly sizeBytes: number;
  readonly sizeInUseBytes: number;
  readonly last: RecordPosition;
}

export const noTotals: StoreTotals = {
  records: 0,
  sizeBytes: 0,
  sizeInUseBytes: 0,
  last: { modRevision: 0, sub: 0 },
};

/** What else belongs into the write that brings a layer to the database, as it was when the layer was closed. */
export interface Seal {
  readonly operations: readonly DiskOperation[];
  /** The entry that says what is true of the database once a write is done. */
  root(totals: StoreTotals, format: RootFormat): DiskOperation | undefined;
}

export interface RecordStoreOptions {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  readonly totals: StoreTotals;
  readonly cacheSizeBytes: number;
  /** What one answer may bring into memory, keys and values: a read of more is refused (responseTooLarge). */
  readonly readBytesMax: number;
  /** A change that goes on over many loads is written in parts of about this size. */
  readonly partBytesMax: number;
  readonly yieldControl: () => Promise<void>;
  /** Asked for when a layer is closed. */
  readonly seal: () => Seal;
  /** That of the last write. */
  readonly storedSeal: Seal;
  /** A write failed, or what was read is damaged: this content is of no use any more. Called once. */
  readonly onFailure: (error: Error) => void;
}

/**
 * The records of one generation: what is in the database, and in layers above it what is on its way there. Reads see
 * one moment: the layers as they are at the call, over a database that may go further meanwhile.
 *
 *  I1 a record is in a layer until the write that holds it is done, so no moment misses one.
 *  I2 one write at a time; what a write says of the content as a whole is true of the database after it.
 *  I3 a layer is closed between two commands, never within one: its write holds whole revisions. One change may be larger
 *     than memory: it is written in parts, of which the database says so until the last, and a start undoes them.
 *  I4 while a read is under way, nothing that it can see is removed.
 */
export class RecordStore {
  readonly #options: RecordStoreOptions;
  readonly #cache: RecordCache;
  readonly counts = new KeyCounts();
  /** The oldest first; the last one takes what is appended. */
  #layers: DiskLayer[];
  #loaded: LoadedReads | undefined;
  /** Of everything, and of what the database holds. */
  #totals: StoreTotals;
  #stored: StoreTotals;
  #storedSeal: Seal;
  /** The last record in the database: behind #stored.last while a change is written in parts. */
  #written: RecordPosition;
  /** Changes that have begun and not ended, and a promise of the end of all. */
  #changes = 0;
  #changesEnded: Deferred<void> | undefined;
  /** Goes up with every append: what was read before may be old. */
  #appends = 0;
  readonly #reads = new Set<{ readonly revision: number }>();
  #readsEnded: (() => void)[] = [];
  /** What has the database for itself; each begins when the one before has ended. */
  #exclusive: Promise<void> = Promise.resolve();
  #isFlushing = false;
  /**
   * Below it all garbage has been removed, and none will come: to begin anew at the first would be to pass over the
   * marks of all that was removed, with every bite.
   */
  #garbageFrom: Buffer | undefined;
  /**
   * All that it removes is in the database, and so is a seal from after it was asked for: a crash must not leave a state
   * without records that it does not know to be compacted.
   */
  #sealedCompaction = -1;
  readonly #named = createDeferred<void>();
  #isRetired = false;
  #isClosed = false;
  #failure: Error | undefined;

  constructor(options: RecordStoreOptions) {
    this.#options = options;
    this.#cache = new RecordCache(options.cacheSizeBytes);
    this.#totals = options.totals;
    this.#stored = options.totals;
    this.#storedSeal = options.storedSeal;
    this.#written = options.totals.last;
    this.#layers = [new DiskLayer(options.totals.last.modRevision)];
  }

  get layout(): DiskLayout {
    return this.#options.layout;
  }

  get totals(): StoreTotals {
    return this.#totals;
  }

  /** Resolves when the root in the database is that of this content: after a crash it would be found, and no other. */
  get named(): Promise<void> {
    return this.#named.promise;
  }

  /** Reads how many keys there are; before anything else. */
  async open(): Promise<void> {
    const { database, layout } = this.#options;
    const buckets: { start: ByteString; count: number }[] = [];
    const iterator = database.iterate({ start: layout.start(space.counts), end: layout.end(space.counts) });
    try {
      for (;;) {
        const page = await iterator.next(1_000);
        if (page.length === 0) break;
        for (const { key, value } of page) {
          buckets.push({
            start: layout.nameOf(key).toString("latin1") as ByteString,
            count: decodeCount(value),
          });
        }
      }
    } finally {
      await iterator.close();
    }
    this.counts.load(buckets);
  }

  // ---- Commands: reads that were loaded, and appends.

  async load(wants: readonly PrefetchRequest[]): Promise<number> {
    const share = this.#options.readBytesMax * LAYER_SHARE;
    // It has ended for its command, and is to be written down before the next one may begin.
    await this.#changesEnded?.promise;
    while (this.#active.sizeBytes > Math.min(LAYER_BYTES_MAX, share)) await this.flush(false);
    const { loaded, count } = await this.#read(wants, this.#loadBudget(), true);
    this.#loaded = loaded;
    return count;
  }

  #loadBudget(): ReadBudget {
    const { partBytesMax, readBytesMax } = this.#options;
    return new ReadBudget(Math.min(LOADED_PARTS_MAX * partBytesMax, readBytesMax / 2));
  }

  beginIncrementalWrite(): IncrementalWrite {
    this.#changes++;
    this.#changesEnded ??= createDeferred<void>();
    return {
      load: async (wants) => {
        while (this.#active.sizeBytes > this.#options.partBytesMax)
          await this.#alone(() => this.#writePart());
        const { loaded } = await this.#read(wants, new ReadBudget(this.#options.readBytesMax), true);
        this.#loaded = loaded;
      },
      end: () => {
        if (--this.#changes > 0) return;
        this.#changesEnded?.resolve();
        this.#changesEnded = undefined;
      },
      fail: (error) => void this.#fail(error),
    };
  }

  append(records: readonly VersionedRecord[]): void {
    for (const record of records) this.#append(record);
    this.#appends++;
  }

  #append(record: VersionedRecord): void {
    const { modRevision, sub, key } = record;
    const { records, sizeBytes, sizeInUseBytes, last } = this.#totals;
    assert(isBefore(last, record), "records are appended in ascending order");
    const previous = this.#newestNow(key);
    this.#active.append(record, previous);
    this.#loaded?.append(record, previous);
    if (record.tombstone) this.#cache.delete(key);
    else this.#cache.set(record);
    const cost = costOf(record);
    this.#totals = {
      records: records + 1,
      sizeBytes: sizeBytes + cost,
      sizeInUseBytes:
        sizeInUseBytes + (record.tombstone ? 0 : cost) - (previous === undefined ? 0 : costOf(previous)),
      last: { modRevision, sub },
    };
    const wasAlive = previous !== undefined;
    if (wasAlive !== record.tombstone) return;
    this.counts.change(key, record.tombstone ? -1 : 1);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return this.#newestNow(key);
  }

  #newestNow(key: ByteString): VersionedRecord | undefined {
    const loaded = this.#loadedReads();
    assert(loaded.has(key), "E5: the key was not loaded");
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const answer = (this.#layers[i] as DiskLayer).newest(key, Number.MAX_SAFE_INTEGER);
      if (answer !== undefined) return alive(answer.record);
    }
    const cached = this.#cache.get(key);
    return cached ?? loaded.latest(key);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    const loaded = this.#loadedReads();
    if (!loaded.has(key)) return loaded.newest(key, revision);
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const answer = (this.#layers[i] as DiskLayer).newest(key, revision);
      if (answer !== undefined) return answer.record;
    }
    const cached = this.#cache.get(key);
    if (cached !== undefined && cached.modRevision <= revision) return cached;
    return loaded.newest(key, revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    return this.#loadedReads().range(interval, revision, limit);
  }

  page(interval: KeyInterval): KeyPage {
    if (interval.end !== EMPTY) return this.#loadedReads().page(interval);
    const record = this.latest(interval.start);
    return { records: record === undefined ? [] : [record], isLast: true };
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    return this.#loadedReads().count(interval, revision);
  }

  #loadedReads(): LoadedReads {
    assert(this.#loaded !== undefined, "E5: nothing was loaded");
    return this.#loaded;
  }

  // ---- Reads of one moment.

  async view(
    wants: readonly PrefetchRequest[],
    isForAnswer = false,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<EngineView> {
    const budget = new ReadBudget(Math.min(bytesMax, this.#options.readBytesMax));
    const { loaded } = await this.#read(wants, budget, false, isForAnswer);
    if (budget.isSpent) throw new RequestError("responseTooLarge");
    return loaded;
  }

  async viewKeys(
    wants: readonly KeyPrefetchRequest[],
  ): Promise<{ readonly view: EngineView; readonly count: number }> {
    const { loaded: view, count } = await this.#read(wants, this.#loadBudget(), false);
    return { view, count };
  }

  /** The content as it is now: all is captured before anything is awaited. */
  #moment(): Moment {
    const { database, layout } = this.#options;
    return { database, layout, layers: [...this.#layers], revision: this.#totals.last.modRevision };
  }

  /** `count`: as EngineLoader.load tells it. */
  async #read(
    wants: readonly PrefetchRequest[],
    budget: ReadBudget,
    isForCommands: boolean,
    areKeysBounded = true,
  ): Promise<{ readonly loaded: LoadedReads; readonly count: number }> {
    const moment = this.#moment();
    const loaded = new LoadedReads(moment.revision);
    const least = wants.reduce(
      (min, { revision }) => Math.min(min, revision ?? moment.revision),
      moment.revision,
    );
    return this.#whileReading(least, async () => {
      // All begin at once, so that all see the moment; those with a limit come last, see #wholeRanges.
      const keys = wants.filter((want) => want.kind === "key");
      const counted = wants.filter((want) => want.kind === "count");
      const ranges = wants.filter((want) => want.kind === "range");
      const pages = wants.filter((want) => want.kind === "page");
      const extra = isForCommands ? await this.#wholeRanges(moment, ranges, keys.length, loaded, budget) : 0;
      const [count] = await Promise.all([
        this.#readKeys(moment, keys, loaded, areKeysBounded ? budget : undefined),
        ...counted.map((want) => this.#readCount(moment, want, loaded)),
        ...pages.map((want) => this.#readPage(moment, want, loaded)),
        ...(isForCommands ? ranges.filter(({ limit }) => limit > 0) : ranges).map((want) =>
          this.#readRange(moment, want, extra, loaded, budget),
        ),
      ]);
      if (keys.length === wants.length) return { loaded, count };
      return { loaded, count: budget.isSpent || count < keys.length ? 0 : wants.length };
    });
  }

  /**
   * Reads the ranges without a limit, for commands. The answer is by how much longer the others must be, since what a
   * command has deleted by the time it reads one is missing from it.
   */
  async #wholeRanges(
    moment: Moment,
    ranges: readonly (PrefetchRequest & { kind: "range" })[],
    keyCount: number,
    loaded: LoadedReads,
    budget: ReadBudget,
  ): Promise<number> {
    const whole = ranges.filter(({ limit }) => limit === 0);
    const counts = await Promise.all(whole.map((want) => this.#readRange(moment, want, 0, loaded, budget)));
    return counts.reduce((sum, count) => sum + count, keyCount);
  }

  async #whileReading<T>(revision: number, work: () => Promise<T>): Promise<T> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isClosed) throw new RequestError("stopped");
    const read = { revision };
    this.#reads.add(read);
    try {
      return await work();
    } catch (error) {
      if (error instanceof RequestError) throw error;
      throw this.#fail(error);
    } finally {
      this.#reads.delete(read);
      const waiting = this.#readsEnded;
      this.#readsEnded = [];
      for (const go of waiting) go();
    }
  }

  /** How many of the wants are read, from the first on: all without a budget, and keysLoadedMin at least. */
  async #readKeys(
    moment: Moment,
    wants: readonly KeyPrefetchRequest[],
    loaded: LoadedReads,
    budget: ReadBudget | undefined,
  ): Promise<number> {
    const appends = this.#appends;
    const missing: { readonly want: KeyPrefetchRequest; readonly place: number }[] = [];
    for (const [place, want] of wants.entries()) {
      const { key, revision = moment.revision } = want;
      const answer = newestInLayers(moment, key, revision, want.revision !== undefined);
      const record = answer === undefined ? this.#cache.get(key) : answer.record;
      if (answer !== undefined || (record !== undefined && record.modRevision <= revision))
        loaded.addKey(key, want.revision, record);
      else missing.push({ want, place });
    }
    const { database, layout } = this.#options;
    for (let at = 0; at < missing.length; ) {
      const { place: next } = missing[at] as (typeof missing)[number];
      if (budget?.isSpent === true && next >= keysLoadedMin) return next;
      const bite = missing.slice(at, at + (at === 0 ? keysLoadedMin : LOOKED_UP_KEYS_MAX));
      const values = await database.getMany(bite.map(({ want }) => layout.newest(want.key)));
      for (const [i, { want, place }] of bite.entries()) {
        if (budget?.isSpent === true && place >= keysLoadedMin) return place;
        const found = this.#recordOf(moment, want, values[i], appends === this.#appends);
        const record = found instanceof Promise ? await found : found;
        loaded.addKey(want.key, want.revision, record);
        if (record !== undefined) budget?.spend(costOf(record));
      }
      at += bite.length;
    }
    return wants.length;
  }

  /** `value`: of the newest record, as the database has it; `isNow`: nothing was appended since the moment. */
  #recordOf(
    moment: Moment,
    { key, revision }: KeyPrefetchRequest,
    value: Buffer | undefined,
    isNow: boolean,
  ): MaybePromise<VersionedRecord | undefined> {
    const record = value === undefined ? undefined : decodeNewest(key, value);
    if (record !== undefined && record.modRevision <= (revision ?? moment.revision)) {
      if (isNow && revision === undefined) this.#cache.set(record);
      return record;
    }
    if (record === undefined && revision === undefined && isNow) return undefined;
    // The database is beyond the moment: what was newest then may be in the past by now.
    return newestPast(moment, key, revision ?? moment.revision);
  }

  async #readRange(
    moment: Moment,
    { interval, revision, limit, isKeysOnly = false, isCounted = true }: PrefetchRequest & { kind: "range" },
    extra: number,
    loaded: LoadedReads,
    /** What is left for all ranges of the read. */
    budget: ReadBudget,
  ): Promise<number> {
    const records: VersionedRecord[] = [];
    const most = limit === 0 ? Number.POSITIVE_INFINITY : limit + extra;
    let isCut = false;
    const options = { interval, revision: revision ?? moment.revision, limit: limit === 0 ? 0 : most };
    let counting =
      limit === 0 || !isCounted ? undefined : this.#beginCount(moment, interval, options.revision);
    let count: number | undefined;
    try {
      await scan(moment, options, (_key, found) => {
        isCut = records.length >= most;
        if (isCut) return false;
        const record = isKeysOnly ? { ...found, value: EMPTY } : found;
        records.push(record);
        budget.spend(costOf(record));
        return !budget.isSpent;
      });
      if (budget.isSpent) {
        loaded.markRangeTooLarge(interval, revision);
        return 0;
      }
      if (isCut) {
        const ending = counting?.end(records);
        counting = undefined;
        count = await ending;
      }
    } finally {
      counting?.drop();
    }
    const read = { records, count: count ?? records.length };
    if (isKeysOnly) loaded.addKeysOfRange(interval, revision, read);
    else loaded.addRange(interval, revision, read);
    return records.length;
  }

  async #readPage(
    moment: Moment,
    { interval, limit }: PrefetchRequest & { kind: "page" },
    loaded: LoadedReads,
  ): Promise<void> {
    const records: VersionedRecord[] = [];
    let sizeBytes = 0;
    let isLast = true;
    await scan(moment, { interval, revision: moment.revision, limit }, (_key, record) => {
      isLast = records.length < limit && sizeBytes < CHANGE_PAGE_BYTES;
      if (isLast) records.push(record);
      sizeBytes += costOf(record);
      return isLast;
    });
    loaded.addPage(interval, { records, isLast });
  }

  async #readCount(
    moment: Moment,
    { interval, revision }: PrefetchRequest & { kind: "count" },
    loaded: LoadedReads,
  ): Promise<void> {
    const count = await this.#beginCount(moment, interval, revision ?? moment.revision).end([]);
    loaded.addCount(interval, revision, count);
  }

  /**
   * Captures how many keys the interval holds at a revision; to be called before anything is appended behind the moment.
   * What whole buckets hold is known; `end` counts the rest, but for what `first`, the interval's first records, covers;
   * `drop` leaves it.
   */
  #beginCount(moment: Moment, interval: KeyInterval, revision: number) {
    const isNewest = revision >= moment.revision;
    const { count, rest } = isNewest
      ? this.counts.count(interval.start, interval.end)
      : { count: 0, rest: [interval] };
    const parts = rest.map(({ start, end }) => {
      const part = { start, end: end === EMPTY ? OPEN : end };
      return { ...part, keys: scanKeys(moment, part, revision) };
    });
    return {
      end: async (first: readonly VersionedRecord[]): Promise<number> => {
        let total = count;
        const lastKey = first.at(-1)?.key ?? EMPTY;
        const counting = parts.map(({ start, end, keys }) => {
          if (start !== interval.start || end === OPEN || end > lastKey) return keys.visit(() => total++);
          total += first.findIndex(({ key }) => key >= end);
          return keys.drop();
        });
        await Promise.all(counting);
        return total;
      },
      drop: (): void => {
        for (const { keys } of parts) keys.drop();
      },
    };
  }

  // ---- History.

  records(fromRevision: number, toRevision: number): RecordCursor {
    const { database, layout } = this.#options;
    const history = {
      ...{ database, layout },
      layers: () => this.#layers,
      written: () => this.#written,
      end: () => (this.#isClosed ? "closed" : this.#isRetired ? "replaced" : undefined),
      whileReading: <T>(work: () => Promise<T>) => this.#whileReading(Number.POSITIVE_INFINITY, work),
    } as const;
    return new HistoryCursor(history, fromRevision, toRevision);
  }

  // ---- Writes.

  get #active(): DiskLayer {
    return this.#layers.at(-1) as DiskLayer;
  }

  /** Something is to be written: it goes out soon, with all that is appended until then. */
  flushSoon(): void {
    if (this.#isFlushing || this.#isRetired || this.#failure !== undefined) return;
    this.#isFlushing = true;
    void this.flush(false).then(
      () => {
        this.#isFlushing = false;
        if (this.#active.records.length > 0) this.flushSoon();
      },
      () => undefined,
    );
  }

  /** Everything appended so far is in the database when it resolves, with `isSynced` for good. Waits for a change to end. */
  async flush(isSynced: boolean): Promise<void> {
    for (let isDone = false; !isDone; ) {
      await this.#changesEnded?.promise;
      await this.#alone(async () => {
        isDone = this.#changes === 0;
        if (isDone) await this.#flush(isSynced);
      });
    }
  }

  async #flush(isSynced: boolean): Promise<void> {
    if (this.#isRetired) return;
    const { database, layout } = this.#options;
    const totals = this.#totals;
    // Between two commands: nothing is awaited here since this turn began.
    const seal = this.#options.seal();
    const operations: DiskOperation[] = [...seal.operations];
    for (const { start, count } of this.counts.takeChanges())
      operations.push({
        key: layout.count(start),
        value: count === undefined ? undefined : encodeCount(count),
      });
    await this.#closeLayer(operations);
    const root = seal.root(totals, rootFormat.whole);
    if (root !== undefined) operations.push(root);
    if (operations.length > 0 || isSynced) await database.write(operations, { isSynced });
    if (root !== undefined) this.#named.resolve();
    this.#stored = totals;
    this.#storedSeal = seal;
    this.#written = totals.last;
    this.#layers.shift();
    await this.#splitCounts();
  }

  /** What a change has done so far; the state that the database is of stays the one before it. */
  async #writePart(): Promise<void> {
    const { last } = this.#totals;
    const operations: DiskOperation[] = [];
    await this.#closeLayer(operations);
    const root = this.#storedSeal.root(this.#stored, rootFormat.inParts);
    await this.#options.database.write(root === undefined ? operations : [...operations, root], {
      isSynced: false,
    });
    this.#written = last;
    this.#layers.shift();
  }

  /** Another layer takes what comes from now on; what puts this one into the database joins the operations. */
  async #closeLayer(operations: DiskOperation[]): Promise<void> {
    const { layout, yieldControl } = this.#options;
    const layer = this.#active;
    this.#layers.push(new DiskLayer(this.#totals.last.modRevision));
    for (let at = 0; at < layer.records.length; at += ENCODE_RECORDS) {
      layer.encodeRecords(layout, at, ENCODE_RECORDS, operations);
      await yieldControl();
    }
    let encoded = 0;
    for (const operation of layer.encodeKeys(layout)) {
      operations.push(operation);
      if (++encoded % ENCODE_RECORDS === 0) await yieldControl();
    }
  }

  /** Buckets of keys that have become too full. */
  async #splitCounts(): Promise<void> {
    for (;;) {
      const bucket = this.counts.beginSplit();
      if (bucket === undefined) return;
      const moment = this.#moment();
      const keys: ByteString[] = [];
      const interval = { start: bucket.start, end: bucket.end === EMPTY ? OPEN : bucket.end };
      await scanKeys(moment, interval, moment.revision).visit((key) => keys.push(key));
      this.counts.endSplit(bucket, keys);
    }
  }

  /**
   * Removes up to `recordsMax` of the records that nobody can read once the compact revision is `revision`; true when
   * there are no more.
   */
  async compactStep(revision: number, recordsMax: number): Promise<boolean> {
    if (revision > this.#sealedCompaction) {
      await this.flush(false);
      this.#sealedCompaction = revision;
    }
    for (;;) {
      // Before it has the database for itself: writes would wait for those reads too.
      while (this.#isReadBelow(revision))
        await new Promise<void>((resolve) => this.#readsEnded.push(resolve));
      let isFinished: boolean | undefined;
      await this.#alone(async () => {
        if (!this.#isReadBelow(revision)) isFinished = await this.#removeSome(revision, recordsMax);
      });
      if (isFinished !== undefined) return isFinished;
    }
  }

  async #removeSome(revision: number, recordsMax: number): Promise<boolean> {
    if (this.#isRetired) return true;
    const { database, layout } = this.#options;
    const iterator = database.iterate({
      start: this.#garbageFrom ?? layout.start(space.garbage),
      end: layout.garbage({ modRevision: revision + 1, sub: 0 }, garbageKind.superseded),
    });
    const operations: DiskOperation[] = [];
    let records = 0;
    let sizeBytes = 0;
    let isFinished = false;
    try {
      while (records < recordsMax && !isFinished) {
        const page = await iterator.next(recordsMax - records);
        isFinished = page.length === 0;
        for (const { key, value } of page) {
          const garbage = decodeGarbage(value);
          operations.push({ key: layout.record(garbage), value: undefined });
          operations.push({ key: layout.oldVersions(garbage.key, garbage), value: undefined });
          operations.push({ key, value: undefined });
          records++;
          sizeBytes += garbage.key.length + garbage.valueBytes + RECORD_OVERHEAD_BYTES;
        }
      }
    } finally {
      await iterator.close();
    }
    if (records === 0) return isFinished;
    const without = (totals: StoreTotals): StoreTotals => ({
      ...totals,
      records: totals.records - records,
      sizeBytes: totals.sizeBytes - sizeBytes,
    });
    const stored = without(this.#stored);
    const isInParts = isBefore(stored.last, this.#written);
    const root = this.#storedSeal.root(stored, isInParts ? rootFormat.inParts : rootFormat.whole);
    await database.write(root === undefined ? operations : [...operations, root], { isSynced: false });
    this.#stored = stored;
    this.#totals = without(this.#totals);
    this.#garbageFrom = Buffer.concat([operations.at(-1)!.key, NUL]);
    return isFinished;
  }

  /** Whether a read is under way that might see what a removal up to `revision` takes away. */
  #isReadBelow(revision: number): boolean {
    return [...this.#reads].some((read) => read.revision < revision);
  }

  /**
   * Other content has taken its place: nothing is written any more, and no read begins. Resolves when nothing is under way:
   * reads that have begun go on with this content, which must be there until then.
   */
  async retire(): Promise<void> {
    this.#isRetired = true;
    await this.#exclusive;
    while (this.#reads.size > 0) await new Promise<void>((resolve) => this.#readsEnded.push(resolve));
  }

  /** The database goes: reads that have begun end first, and no other begins. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.retire();
  }

  #alone(work: () => Promise<void>): Promise<void> {
    const done = this.#exclusive.then(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        await work();
      } catch (error) {
        throw this.#fail(error);
      }
    });
    this.#exclusive = done.catch(() => undefined);
    return done;
  }

  #fail(error: unknown): Error {
    if (this.#failure === undefined) {
      this.#failure = error instanceof Error ? error : new Error(String(error));
      this.#options.onFailure(this.#failure);
    }
    return this.#failure;
  }
}

/** What reads may still bring into memory. */
class ReadBudget {
  #sizeBytesLeft: number;

  constructor(sizeBytes: number) {
    this.#sizeBytesLeft = sizeBytes;
  }

  get isSpent(): boolean {
    return this.#sizeBytesLeft < 0;
  }

  spend(sizeBytes: number): void {
    this.#sizeBytesLeft -= sizeBytes;
  }
}

const OPEN = "\0" as ByteString;
/** Behind a key, it makes the next one. */
const NUL = Buffer.alloc(1);
