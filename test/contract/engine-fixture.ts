/** Fixtures for tests of storage engines: record builders, a reference model, and a wrapper that prefetches keys. */

import assert from "node:assert/strict";
import { type ByteString, EMPTY, OPEN_END } from "../../src/lib/bytes.ts";
import type {
  Engine,
  EngineStats,
  EngineView,
  KeyInterval,
  PrefetchRequest,
  RangeRead,
  RecordCursor,
  VersionedRecord,
} from "../../src/server/storage/engine.ts";
import type { MaybePromise } from "../../src/server/util/maybe-promise.ts";
import { inRange } from "../support/in-range.ts";

/** An empty engine for one test. */
export interface EngineUnderTest {
  readonly engine: Engine;
  /** Resolves when the engine has no background work in progress. */
  readonly settle?: () => Promise<void>;
  /** Called when the test is over. */
  readonly close?: () => MaybePromise<void>;
}

export type CreateEngine = () => MaybePromise<EngineUnderTest>;

export const bytes = (text: string): ByteString => text as ByteString;
export const everything: KeyInterval = { start: OPEN_END, end: OPEN_END };

/** Gives some revisions no stamp, some a stamp without a note, and some a stamp with one or with an operation. */
function stampAt(revision: number, streak = 0): Pick<VersionedRecord, "stamp" | "streak"> {
  if (revision % 3 === 2) return {};
  const author = bytes("\xff".repeat((revision * 85) % 256));
  const note = bytes(revision % 7 === 6 ? `note\0${revision}` : "");
  const operation = revision % 5 < 2 && { operation: `${revision}-k3j9x2ab7q` as ByteString };
  return {
    stamp: { authorKind: 1 + (revision % 4), author, timeMs: 2 ** 40 + revision, note, ...operation },
    streak,
  };
}

export function put(
  key: string,
  modRevision: number,
  sub: number,
  value = `${key}@${modRevision}.${sub}`,
): VersionedRecord {
  return {
    key: bytes(key),
    modRevision,
    sub,
    createRevision: modRevision,
    version: 1,
    value: bytes(value),
    lease: 0n,
    tombstone: false,
    ...stampAt(modRevision, (modRevision % 2) * (2 ** 29 + 1)),
  };
}

export function tombstone(key: string, modRevision: number, sub: number): VersionedRecord {
  return {
    key: bytes(key),
    modRevision,
    sub,
    createRevision: 0,
    version: 0,
    value: EMPTY,
    lease: 0n,
    tombstone: true,
    ...stampAt(modRevision),
  };
}

/** A slow but obviously correct model of an engine, backed by an array. */
export class NaiveEngine {
  log: VersionedRecord[] = [];

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.log.findLast((record) => record.key === key && record.modRevision <= revision);
  }

  range(interval: KeyInterval, revision: number): VersionedRecord[] {
    return [...new Set(this.log.map((record) => record.key))]
      .filter((key) => inRange(key, interval.start, interval.end))
      .sort()
      .map((key) => this.newest(key, revision))
      .filter((record) => record?.tombstone === false) as VersionedRecord[];
  }

  compact(revision: number): void {
    this.log = this.log.filter(
      (record) =>
        record.modRevision > revision ||
        (this.newest(record.key, revision) === record &&
          !(record.tombstone && record.modRevision < revision)),
    );
  }
}

/** Wraps an engine and prefetches keys before each read or append, as its real callers must. */
export class Subject {
  readonly engine: Engine;
  readonly #underTest: EngineUnderTest;

  constructor(underTest: EngineUnderTest) {
    this.engine = underTest.engine;
    this.#underTest = underTest;
  }

  async append(records: readonly VersionedRecord[]): Promise<void> {
    await this.engine.loader?.load(records.map(({ key }) => keyPrefetch(key)));
    this.engine.append(records);
  }

  /** Appends `count` records, each as a separate transaction. */
  async fill(count: number, record: (index: number) => VersionedRecord): Promise<void> {
    const records = Array.from({ length: count }, (_, i) => record(i));
    await this.engine.loader?.load(records.map(({ key }) => keyPrefetch(key)));
    for (const each of records) this.engine.append([each]);
  }

  async latest(key: ByteString): Promise<VersionedRecord | undefined> {
    return await this.#read(keyPrefetch(key), (view) => view.latest(key));
  }

  async at(key: ByteString, revision: number): Promise<VersionedRecord | undefined> {
    return await this.#read(keyPrefetch(key, revision), (view) => view.at(key, revision));
  }

  async newest(key: ByteString, revision: number): Promise<VersionedRecord | undefined> {
    return await this.#read(keyPrefetch(key, revision), (view) => view.newest(key, revision));
  }

  async range(interval: KeyInterval, revision: number, limit: number): Promise<RangeRead> {
    const prefetch: PrefetchRequest =
      interval.end === EMPTY
        ? keyPrefetch(interval.start, revision)
        : { kind: "range", interval, revision, limit };
    return await this.#read(prefetch, (view) => view.range(interval, revision, limit));
  }

  async count(interval: KeyInterval, revision: number): Promise<number> {
    const prefetch: PrefetchRequest =
      interval.end === EMPTY ? keyPrefetch(interval.start, revision) : { kind: "count", interval, revision };
    return await this.#read(prefetch, (view) => view.count(interval, revision));
  }

  async records(fromRevision: number, toRevision: number): Promise<VersionedRecord[]> {
    return await readRest(this.engine.records(fromRevision, toRevision));
  }

  async compactWhole(revision: number, recordsMax: number): Promise<void> {
    for (let step = 0; !(await this.engine.compactStep(revision, recordsMax)); step++)
      assert.ok(step < 100_000, "the compaction must finish");
  }

  async stats(): Promise<EngineStats> {
    await this.#underTest.settle?.();
    return this.engine.stats();
  }

  async close(): Promise<void> {
    await this.#underTest.settle?.();
    await this.#underTest.close?.();
  }

  /**
   * Reads through a view, and asserts that the engine returns the same result once the same keys are
   * prefetched.
   */
  async #read<T>(prefetch: PrefetchRequest, read: (view: EngineView) => T): Promise<T> {
    const { loader } = this.engine;
    if (loader === undefined) return read(this.engine);
    const result = read(await loader.view([prefetch]));
    await loader.load([prefetch]);
    assert.deepEqual(read(this.engine), result);
    return result;
  }
}

export function keyPrefetch(key: ByteString, revision?: number): PrefetchRequest {
  return { kind: "key", key, revision };
}

export function revisionsOf(records: readonly VersionedRecord[]): number[] {
  return records.map(({ modRevision }) => modRevision);
}

/** Reads the remaining records of a cursor and closes it. */
export async function readRest(cursor: RecordCursor, countMax = 7): Promise<VersionedRecord[]> {
  const records: VersionedRecord[] = [];
  for (;;) {
    const page = await cursor.next(countMax);
    if (page.length === 0) break;
    records.push(...page);
  }
  cursor.close();
  return records;
}
