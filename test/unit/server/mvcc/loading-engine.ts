import { assert } from "../../../../src/lib/assert.ts";
import { type ByteString, EMPTY } from "../../../../src/lib/bytes.ts";
import { createPrng, type Prng } from "../../../../src/lib/prng.ts";
import { assertPrefetched } from "../../../../src/server/storage/disk/loaded-reads.ts";
import {
  type Engine,
  type EngineLoader,
  type EngineReplacement,
  type EngineStats,
  type EngineView,
  type KeyInterval,
  type KeyPage,
  keysPerStepMax,
  MemoryEngine,
  type PrefetchRequest,
  type RangeRead,
  type RangeSelection,
  type RecordCursor,
  type SelectedRead,
  type VersionedRecord,
} from "../../../../src/server/storage/index.ts";
import { runSync, type Steps } from "../../../../src/server/util/time-slicing.ts";
import type { EngineUnderTest } from "../../../contract/engine-fixture.ts";
import { inRange } from "../../../support/in-range.ts";

/**
 * A test engine that keeps its records in memory but is as strict and unpredictable as the Engine contract
 * allows a disk engine to be. Reads must be prefetched, and results arrive after random delays or sometimes
 * synchronously. Any violation of the contract by the caller throws an AssertionError.
 */
export class LoadingEngine implements Engine {
  readonly loader: EngineLoader = {
    load: async (readSet) => {
      await this.#load(readSet);
      return readSet.length;
    },
    view: (readSet) => this.#view(readSet),
    viewKeys: async (readSet) => {
      const count = this.#prng.below(2) === 0 ? readSet.length : 1 + this.#prng.below(readSet.length);
      return { view: await this.#view(readSet.slice(0, count)), count };
    },
    beginIncrementalWrite: () => ({ load: (readSet) => this.#load(readSet), end: () => {}, fail: () => {} }),
    responseBytesMax: Number.POSITIVE_INFINITY,
  };
  readonly keysPerStep = keysPerStepMax;
  readonly #memory = new MemoryEngine();
  readonly #prng: Prng;
  readonly #yieldControl: () => Promise<void>;
  #loaded: Scope | undefined;
  #newestRevision = 0;
  #inFlight = 0;
  #started = 0;
  #openCursors = 0;
  #isCompacting = false;
  /** Incremented by each committed replacement. */
  #epoch = 0;

  constructor(seed = 1, nextIteration = () => new Promise<void>((resolve) => setImmediate(resolve))) {
    this.#prng = createPrng(seed);
    this.#yieldControl = nextIteration;
  }

  /** Number of cursors that have not been closed. */
  get openCursors(): number {
    return this.#openCursors;
  }

  /** Number of asynchronous operations started so far. */
  get started(): number {
    return this.#started;
  }

  /** Resolves when no asynchronous operation is in flight. */
  async settled(): Promise<void> {
    do await this.#yieldControl();
    while (this.#inFlight > 0);
  }

  append(records: readonly VersionedRecord[]): void {
    for (const { key, modRevision } of records) {
      assertPrefetched(this.#scope.hasKeyNow(key), `E5: ${key} is appended but was not loaded`);
      this.#newestRevision = Math.max(this.#newestRevision, modRevision);
    }
    this.#memory.append(records);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    assertPrefetched(this.#scope.hasKeyNow(key), `E5: ${key} is read but was not loaded`);
    return this.#memory.latest(key);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    assertPrefetched(
      this.#scope.hasKey(key, revision),
      `E5: ${key} is read at revision ${revision} but was not loaded`,
    );
    return this.#memory.at(key, revision);
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    assertPrefetched(
      this.#scope.hasKey(key, revision),
      `E5: ${key} is read at revision ${revision} but was not loaded`,
    );
    return this.#memory.newest(key, revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    assertPrefetched(
      this.#scope.hasRange(interval, revision, limit),
      `E5: ${nameOf(interval)} was not loaded`,
    );
    return this.#memory.range(interval, revision, limit);
  }

  select(interval: KeyInterval, revision: number, selection: RangeSelection): Steps<SelectedRead> {
    assertPrefetched(
      this.#scope.hasRange(interval, revision, selection.limit, selection.name),
      `E5: a selection of ${nameOf(interval)} was not loaded`,
    );
    return this.#memory.select(interval, revision, selection);
  }

  page(interval: KeyInterval, limit: number): KeyPage {
    assertPrefetched(
      this.#scope.hasPage(interval, limit),
      `E5: a page of ${nameOf(interval)} was not loaded`,
    );
    return this.#memory.page(interval, limit);
  }

  count(interval: KeyInterval, revision: number): number {
    assertPrefetched(this.#scope.hasCount(interval, revision), `E5: ${nameOf(interval)} was not loaded`);
    return this.#memory.count(interval, revision);
  }

  countVisitedKeys(interval: KeyInterval, isHistorical: boolean): number {
    return this.#memory.countVisitedKeys(interval, isHistorical);
  }

  records(fromRevision: number, toRevision: number, fromSub = 0): RecordCursor {
    const cursor = this.#memory.records(fromRevision, toRevision, fromSub);
    const read = (countMax: number): readonly VersionedRecord[] => {
      const pageSize = this.#prng.below(4) === 0 ? 1 + this.#prng.below(countMax) : countMax;
      const page = cursor.next(pageSize);
      assert(!(page instanceof Promise), "the memory engine must return pages synchronously");
      return page;
    };
    let isInFlight = false;
    let isClosed = false;
    this.#openCursors++;
    return {
      next: (countMax) => {
        assert(!isInFlight, "calls to next() must not overlap");
        assert(!isClosed, "next() was called on a closed cursor");
        const choice = this.#prng.below(4);
        if (choice === 0) return read(countMax);
        isInFlight = true;
        // The page's contents may be decided at the start or at the end of the delay.
        const early = choice === 1 ? read(countMax) : undefined;
        return this.#later(() => {
          isInFlight = false;
          return early ?? read(countMax);
        });
      },
      close: () => {
        assert(!isInFlight, "close() was called while a read was in flight");
        assert(!isClosed, "the cursor is already closed");
        isClosed = true;
        this.#openCursors--;
      },
    };
  }

  compactStep(revision: number, recordsMax: number): Promise<boolean> {
    assert(!this.#isCompacting, "calls to compactStep() must not overlap");
    this.#isCompacting = true;
    const epoch = this.#epoch;
    return this.#later(() => {
      this.#isCompacting = false;
      // A step that began before a replacement must not touch the new contents.
      return epoch !== this.#epoch || this.#memory.compactStep(revision, recordsMax);
    });
  }

  stats(): EngineStats {
    return this.#memory.stats();
  }

  storedBytes(): number {
    return this.#memory.storedBytes();
  }

  beginReplacement(): EngineReplacement {
    const replacement = this.#memory.beginReplacement();
    let isBusy = false;
    let isPrepared = false;
    let newestRevision = 0;
    const busy = (work: () => void | Promise<void>): Promise<void> => {
      assert(!isBusy, "calls to a replacement must not overlap");
      isBusy = true;
      return this.#later(() => {
        isBusy = false;
        return work();
      });
    };
    return {
      append: (records) => {
        assert(!isPrepared, "append() was called after prepare()");
        newestRevision = records.at(-1)?.modRevision ?? newestRevision;
        return busy(() => replacement.append(records));
      },
      prepare: (yieldControl) => {
        isPrepared = true;
        return busy(() => replacement.prepare(yieldControl));
      },
      commit: () => {
        assert(isPrepared && !isBusy, "prepare() must complete before commit()");
        this.#epoch++;
        this.#loaded = undefined;
        this.#newestRevision = newestRevision;
        replacement.commit();
      },
    };
  }

  get #scope(): Scope {
    assert(this.#loaded !== undefined, "E5: nothing was loaded before this read");
    return this.#loaded;
  }

  async #load(readSet: readonly PrefetchRequest[]): Promise<void> {
    this.#loaded = undefined;
    const copy = [...readSet];
    await this.#later(() => {
      const paged = copy.flatMap((prefetch) =>
        prefetch.kind === "page" ? this.#memory.page(prefetch.interval, prefetch.limit).records : [],
      );
      this.#loaded = new Scope(copy, this.#newestRevision, paged);
    });
  }

  #view(readSet: readonly PrefetchRequest[]): Promise<EngineView> {
    // Read the data now, and deliver it later.
    const view = new FrozenView(this.#memory, readSet, this.#newestRevision);
    return this.#later(() => view);
  }

  async #later<T>(work: () => T | Promise<T>): Promise<T> {
    this.#inFlight++;
    this.#started++;
    try {
      for (
        let iterations = this.#prng.below(5) === 0 ? 4 : this.#prng.below(2);
        iterations >= 0;
        iterations--
      )
        await this.#yieldControl();
      return await work();
    } finally {
      this.#inFlight--;
    }
  }
}

let seed = 0;

/** Creates a LoadingEngine for a contract suite. Its `close` asserts that no cursor was left open. */
export function createLoadingEngine(): EngineUnderTest & { readonly engine: LoadingEngine } {
  const engine = new LoadingEngine(seed++);
  return {
    engine,
    settle: () => engine.settled(),
    close: () => assert(engine.openCursors === 0, `${engine.openCursors} cursors were left open`),
  };
}

/** The reads that a loaded read set permits. */
class Scope {
  readonly #newestRevision: number;
  readonly #keysNow = new Set<ByteString>();
  readonly #keysAt = new Set<string>();
  readonly #others: Exclude<PrefetchRequest, { kind: "key" }>[] = [];

  constructor(
    readSet: readonly PrefetchRequest[],
    newestRevision: number,
    paged: readonly VersionedRecord[],
  ) {
    this.#newestRevision = newestRevision;
    for (const { key } of paged) this.#keysNow.add(key);
    for (const prefetch of readSet) {
      if (prefetch.kind !== "key") this.#others.push(prefetch);
      else if (prefetch.revision === undefined) this.#keysNow.add(prefetch.key);
      else this.#keysAt.add(`${prefetch.revision} ${prefetch.key}`);
    }
  }

  hasKeyNow(key: ByteString): boolean {
    if (this.#keysNow.has(key)) return true;
    return this.#others.some((prefetch) => {
      if (prefetch.kind !== "range" || prefetch.revision !== undefined || prefetch.limit !== 0) return false;
      return prefetch.selection === undefined && inRange(key, prefetch.interval.start, prefetch.interval.end);
    });
  }

  /**
   * Returns whether the key may be read at `revision`. A key loaded in its current state is also readable at
   * later revisions.
   */
  hasKey(key: ByteString, revision: number): boolean {
    if (this.#keysAt.has(`${revision} ${key}`)) return true;
    return revision >= this.#newestRevision && this.hasKeyNow(key);
  }

  hasRange(interval: KeyInterval, revision: number, limit: number, selectionName?: string): boolean {
    if (interval.end === EMPTY) return this.hasKey(interval.start, revision);
    return this.#others.some(
      (prefetch) =>
        prefetch.kind === "range" &&
        prefetch.limit === limit &&
        prefetch.selection?.name === selectionName &&
        this.#isAt(prefetch, interval, revision),
    );
  }

  hasPage(interval: KeyInterval, limit: number): boolean {
    if (interval.end === EMPTY) return this.hasKeyNow(interval.start);
    return this.#others.some(
      (prefetch) => prefetch.kind === "page" && prefetch.limit === limit && this.#isAt(prefetch, interval, 0),
    );
  }

  hasCount(interval: KeyInterval, revision: number): boolean {
    if (interval.end === EMPTY) return this.hasKey(interval.start, revision);
    return this.#others.some(
      (prefetch) => prefetch.kind === "count" && this.#isAt(prefetch, interval, revision),
    );
  }

  #isAt(
    prefetch: Exclude<PrefetchRequest, { kind: "key" }>,
    interval: KeyInterval,
    revision: number,
  ): boolean {
    if (prefetch.interval.start !== interval.start || prefetch.interval.end !== interval.end) return false;
    if (prefetch.kind === "page") return true;
    return prefetch.revision === undefined
      ? revision >= this.#newestRevision
      : prefetch.revision === revision;
  }
}

/**
 * A view that holds the results of a read set as of its creation, and fails an assertion on any other read.
 */
class FrozenView implements EngineView {
  readonly keysPerStep = keysPerStepMax;
  readonly #newestRevision: number;
  readonly #keys = new Map<string, VersionedRecord | undefined>();
  readonly #ranges = new Map<string, RangeRead>();
  readonly #selections = new Map<string, SelectedRead>();
  readonly #counts = new Map<string, number>();

  constructor(engine: MemoryEngine, readSet: readonly PrefetchRequest[], newestRevision: number) {
    this.#newestRevision = newestRevision;
    for (const prefetch of readSet) {
      const revision = prefetch.revision ?? Number.MAX_SAFE_INTEGER;
      if (prefetch.kind === "key") {
        this.#keys.set(`${prefetch.revision} ${prefetch.key}`, engine.newest(prefetch.key, revision));
      } else if (prefetch.kind === "range" && prefetch.selection !== undefined) {
        const name = `${prefetch.revision} ${prefetch.selection.name} ${nameOf(prefetch.interval)}`;
        this.#selections.set(name, runSync(engine.select(prefetch.interval, revision, prefetch.selection)));
      } else if (prefetch.kind === "range") {
        const name = `${prefetch.revision} ${prefetch.limit} ${nameOf(prefetch.interval)}`;
        this.#ranges.set(name, engine.range(prefetch.interval, revision, prefetch.limit));
      } else if (prefetch.kind === "count") {
        this.#counts.set(
          `${prefetch.revision} ${nameOf(prefetch.interval)}`,
          engine.count(prefetch.interval, revision),
        );
      }
    }
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return alive(this.#find(this.#keys, Number.MAX_SAFE_INTEGER, key));
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.#find(this.#keys, revision, key));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#find(this.#keys, revision, key);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    const { records, count } = this.#find(this.#ranges, revision, `${limit} ${nameOf(interval)}`);
    return { records: [...records], count };
  }

  *select(interval: KeyInterval, revision: number, { name }: RangeSelection): Steps<SelectedRead> {
    yield;
    const read = this.#find(this.#selections, revision, `${name} ${nameOf(interval)}`);
    return { ...read, records: [...read.records] };
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    return this.#find(this.#counts, revision, nameOf(interval));
  }

  #find<T>(results: ReadonlyMap<string, T>, revision: number, what: string): T {
    const name = results.has(`${revision} ${what}`) ? `${revision} ${what}` : `undefined ${what}`;
    const isNow = name.startsWith("u");
    assertPrefetched(
      results.has(name) && (!isNow || revision >= this.#newestRevision),
      `E5: ${what} at revision ${revision} is not part of the view`,
    );
    return results.get(name) as T;
  }
}

function alive(record: VersionedRecord | undefined): VersionedRecord | undefined {
  return record?.tombstone === false ? record : undefined;
}

function nameOf({ start, end }: KeyInterval): string {
  return `[${start}, ${end})`;
}
