/**
 * Fixtures for the tests of the watch hub: a manual clock, models of the store's history, and a sink that
 * records deliveries.
 */

import { setImmediate as yieldToEventLoop } from "node:timers/promises";
import type { WatchCreateRequest } from "../../../../src/codec/index.ts";
import { TimeSlices } from "../../../../src/lib/async/time-slices.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { EMPTY } from "../../../../src/lib/bytes.ts";
import type { Clock, Timer } from "../../../../src/lib/clock.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type {
  WatchDelivery,
  WatchSink,
  WatchSource,
  WatchStream,
} from "../../../../src/server/mvcc/index.ts";
import type {
  Engine,
  EngineLoader,
  EngineView,
  RecordCursor,
  VersionedRecord,
} from "../../../../src/server/storage/index.ts";
import { type CatchUpLimits, WatchHub, watchCatchUpLimits } from "../../../../src/server/watch/index.ts";

/** A clock that advances only on request, and by `readStepMs` each time it is read. */
export class ManualClock implements Clock {
  readonly timeSlices: TimeSlices = new TimeSlices(this);
  readStepMs = 0;
  #nowMs = 1_000;
  #timers: { atMs: number; periodMs: number | undefined; fn: () => void }[] = [];

  nowMs(): number {
    this.#nowMs += this.readStepMs;
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#add(delayMs, undefined, fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    return this.#add(periodMs, periodMs, fn);
  }

  defer(fn: () => void): void {
    this.#add(0, undefined, fn);
  }

  get timerCount(): number {
    return this.#timers.length;
  }

  /** Runs, in order, the timers that are due within the next `durationMs`. */
  advance(durationMs: number): void {
    const endMs = this.#nowMs + durationMs;
    while (this.#timers.some(({ atMs }) => atMs <= Math.max(endMs, this.#nowMs))) this.runNext();
    this.#nowMs = Math.max(this.#nowMs, endMs);
  }

  /** Advances to the next timer and runs it. */
  runNext(): void {
    const atMs = Math.min(...this.#timers.map((timer) => timer.atMs));
    const index = this.#timers.findIndex((timer) => timer.atMs === atMs);
    const timer = this.#timers[index];
    if (timer === undefined) return;
    this.#nowMs = Math.max(this.#nowMs, atMs);
    if (timer.periodMs === undefined) this.#timers.splice(index, 1);
    else timer.atMs += timer.periodMs;
    timer.fn();
  }

  #add(delayMs: number, periodMs: number | undefined, fn: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, periodMs, fn };
    this.#timers.push(timer);
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((other) => other !== timer);
      },
    };
  }
}

export interface Operation {
  readonly kind: "put" | "delete";
  readonly key: string;
  readonly value?: string;
}

/** A simple list-based model of the store's history. `all` also keeps compacted records, for assertions. */
export class ModelSource implements WatchSource {
  currentRevision = 1;
  compactRevision = -1;
  all: VersionedRecord[] = [];
  recordsRead = 0;
  openCursors = 0;
  kept: VersionedRecord[] = [];
  #epoch = 0;

  /**
   * Simulates a snapshot replacing the store. Cursors that were opened earlier throw if they are read again.
   */
  replace(): void {
    this.#epoch++;
  }

  apply(operations: readonly Operation[]): VersionedRecord[] {
    const modRevision = this.currentRevision + 1;
    const records: VersionedRecord[] = [];
    for (const { kind, key, value } of operations) {
      const name = key as ByteString;
      const previous = this.#aliveIn(this.all, name, modRevision - 1);
      if (records.some((record) => record.key === name)) continue;
      if (kind === "delete" && previous === undefined) continue;
      const isPut = kind === "put";
      records.push({
        key: name,
        modRevision,
        sub: records.length,
        createRevision: isPut ? (previous?.createRevision ?? modRevision) : 0,
        version: isPut ? (previous?.version ?? 0) + 1 : 0,
        value: isPut ? ((value ?? `${key}@${modRevision}`) as ByteString) : EMPTY,
        lease: 0n,
        tombstone: !isPut,
      });
    }
    if (records.length === 0) return records;
    this.currentRevision = modRevision;
    this.all.push(...records);
    this.kept.push(...records);
    return records;
  }

  take(other: ModelSource): void {
    this.currentRevision = other.currentRevision;
    this.compactRevision = other.compactRevision;
    this.all = [...other.all];
    this.kept = [...other.kept];
  }

  compact(revision: number): void {
    this.compactRevision = revision;
    this.removeCompacted();
  }

  /** The compact revision at the time each active pin was taken. */
  readonly pins: number[] = [];

  pin(): () => void {
    const pinned = this.compactRevision;
    this.pins.push(pinned);
    return () => {
      this.pins.splice(this.pins.indexOf(pinned), 1);
      this.removeCompacted();
    };
  }

  protected removeCompacted(): void {
    const revision = this.compactRevision;
    if (this.pins.some((pinned) => pinned < revision)) return;
    this.kept = this.kept.filter((record) => {
      if (record.modRevision > revision) return true;
      const isNewest = !this.all.some(
        (other) =>
          other.key === record.key && other.modRevision > record.modRevision && other.modRevision <= revision,
      );
      return isNewest && !(record.tombstone && record.modRevision < revision);
    });
  }

  records(fromRevision: number, toRevision: number): RecordCursor {
    let [modRevision, sub] = [fromRevision, -1];
    const epoch = this.#epoch;
    const next = (): VersionedRecord | undefined => {
      const found = this.kept.find(
        (r) => r.modRevision > modRevision || (r.modRevision === modRevision && r.sub > sub),
      );
      if (found === undefined || found.modRevision > toRevision) return undefined;
      [modRevision, sub] = [found.modRevision, found.sub];
      this.recordsRead++;
      return found;
    };
    this.openCursors++;
    return {
      next: (countMax) => {
        if (epoch !== this.#epoch) throw new Error("a cursor was read after the store had been replaced");
        const page: VersionedRecord[] = [];
        while (page.length < countMax) {
          const record = next();
          if (record === undefined) break;
          page.push(record);
        }
        return page;
      },
      close: () => {
        this.openCursors--;
      },
    };
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#aliveIn(this.kept, key, revision);
  }

  atInFullHistory(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#aliveIn(this.all, key, revision);
  }

  #aliveIn(records: VersionedRecord[], key: ByteString, revision: number): VersionedRecord | undefined {
    const newest = records.findLast((record) => record.key === key && record.modRevision <= revision);
    return newest === undefined || newest.tombstone ? undefined : newest;
  }
}

/** A model whose pages arrive only when the test delivers them, like pages from a slow disk. */
export class SlowDiskSource extends ModelSource {
  readonly loader: EngineLoader = {
    load: async (readSet) => readSet.length,
    beginIncrementalWrite: () => {
      throw new Error("the watch hub must not write");
    },
    responseBytesMax: Number.POSITIVE_INFINITY,
    view: () => {
      throw new Error("the watch hub must not open a request view");
    },
    viewKeys: async (readSet) => {
      this.previousRequested += readSet.length;
      return { view: this as unknown as EngineView, count: readSet.length };
    },
  };
  previousRequested = 0;
  readonly #waiting: { readonly deliver: () => void; readonly fail: (error: Error) => void }[] = [];

  get pagesAwaited(): number {
    return this.#waiting.length;
  }

  override records(fromRevision: number, toRevision: number): RecordCursor {
    const cursor = super.records(fromRevision, toRevision);
    return {
      next: (countMax) =>
        new Promise((resolve, reject) => {
          this.#waiting.push({ deliver: () => resolve(cursor.next(countMax)), fail: reject });
        }),
      close: () => cursor.close(),
    };
  }

  /** Delivers the oldest pending page and resolves once the hub has received it. */
  async deliver(): Promise<void> {
    this.#waiting.shift()?.deliver();
    await new Promise((resolve) => setImmediate(resolve));
  }

  async fail(error: Error): Promise<void> {
    this.#waiting.shift()?.fail(error);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** A model that stores its history in a real engine, from which the hub reads it. */
export class EngineSource extends ModelSource {
  readonly loader: EngineLoader | undefined;
  readonly #engine: Engine;
  #removal: number | undefined;

  constructor(engine: Engine) {
    super();
    this.#engine = engine;
    this.loader = engine.loader;
  }

  /** Prefetches the keys of `operations`. Call this before `apply`. */
  async load(operations: readonly Operation[]): Promise<void> {
    const readSet = operations.map(
      ({ key }) => ({ kind: "key", key: bytes(key), revision: undefined }) as const,
    );
    await this.loader?.load(readSet);
  }

  override apply(operations: readonly Operation[]): VersionedRecord[] {
    const records = super.apply(operations);
    if (records.length > 0) this.#engine.append(records);
    return records;
  }

  override compact(revision: number): void {
    super.compact(revision);
    this.#removal = revision;
  }

  /** Removes one batch of compacted records from the engine. */
  async remove(): Promise<void> {
    if (this.#removal === undefined || this.pins.some((pinned) => pinned < (this.#removal ?? 0))) return;
    if (await this.#engine.compactStep(this.#removal, 2)) this.#removal = undefined;
  }

  /**
   * Replaces the store with a snapshot in which `transactions` are committed and all but the last
   * `compactBack` revisions are compacted.
   */
  async replaceBy(transactions: readonly Operation[][], compactBack: number): Promise<void> {
    const next = new ModelSource();
    next.take(this);
    for (const operations of transactions) next.apply(operations);
    const revision = next.currentRevision - compactBack;
    if (revision > next.compactRevision && revision > 0) next.compact(revision);
    const replacement = this.#engine.beginReplacement();
    for (let i = 0; i < next.kept.length; i += 3) await replacement.append(next.kept.slice(i, i + 3));
    await replacement.prepare(yieldToEventLoop);
    replacement.commit();
    this.#removal = undefined;
    this.take(next);
  }

  override records(fromRevision: number, toRevision: number): RecordCursor {
    return this.#engine.records(fromRevision, toRevision);
  }

  override at(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#engine.at(key, revision);
  }
}

/** Records deliveries, and reports that it is full once `capacity` is used up. */
export class RecordingSink implements WatchSink {
  readonly deliveries: WatchDelivery[] = [];
  capacity = Number.POSITIVE_INFINITY;
  isFull = false;
  /** Number of event deliveries that arrived while the sink was full. It must stay 0. */
  overruns = 0;
  onSend: ((delivery: WatchDelivery) => void) | undefined;

  send(delivery: WatchDelivery): boolean {
    if (this.isFull && delivery.events.length > 0) this.overruns++;
    // A real sink may encode the events later and share the encoding, so the hub must not change them.
    Object.freeze(delivery.events);
    this.deliveries.push(delivery);
    this.capacity--;
    this.isFull = this.capacity <= 0;
    this.onSend?.(delivery);
    return !this.isFull;
  }

  take(): WatchDelivery[] {
    return this.deliveries.splice(0);
  }
}

export function createRequest(fields: Partial<WatchCreateRequest> & { key: ByteString }): WatchCreateRequest {
  return {
    rangeEnd: EMPTY,
    startRevision: 0,
    progressNotify: false,
    filters: [],
    prevKv: false,
    watchId: 0,
    fragment: false,
    ...fields,
  };
}

export class WatchFixture<Source extends ModelSource = ModelSource> {
  readonly clock = new ManualClock();
  readonly source: Source;
  readonly hub: WatchHub;

  constructor(
    limits: Partial<CatchUpLimits> = {},
    source = new ModelSource() as Source,
    watcherBytesMax = Number.POSITIVE_INFINITY,
  ) {
    this.source = source;
    this.hub = new WatchHub({
      source: this.source,
      clock: this.clock,
      prng: createPrng(7),
      progressIntervalMs: 1_000,
      watcherBytesMax,
      catchUp: { ...watchCatchUpLimits, ...limits },
    });
  }

  commit(...operations: Operation[]): number {
    const records = this.source.apply(operations);
    if (records.length > 0) this.hub.notify(this.source.currentRevision, records);
    return this.source.currentRevision;
  }

  put(...keys: string[]): number {
    return this.commit(...keys.map((key): Operation => ({ kind: "put", key })));
  }

  delete(...keys: string[]): number {
    return this.commit(...keys.map((key): Operation => ({ kind: "delete", key })));
  }

  open(): { stream: WatchStream; sink: RecordingSink } {
    const sink = new RecordingSink();
    return { stream: this.hub.openStream(sink), sink };
  }
}

export function bytes(text: string): ByteString {
  return text as ByteString;
}

/** Describes each event of a delivery in the form "put a@5". */
export function describeEvents(delivery: WatchDelivery): string[] {
  return delivery.events.map(
    ({ event }) => `${event.type === 0 ? "put" : "delete"} ${event.kv.key}@${event.kv.modRevision}`,
  );
}
