/**
 * Fixtures for tests of the MVCC store: request builders, a fake lease directory, and a driver that works
 * with any engine.
 */

import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY } from "../../../../src/lib/bytes.ts";
import {
  readSetOfDeleteRange,
  readSetOfKeys,
  readSetOfPut,
  readSetOfTxn,
} from "../../../../src/server/mvcc/prefetch.ts";
import { Store, type StoreOptions } from "../../../../src/server/mvcc/store.ts";
import type { StoreSnapshot } from "../../../../src/server/mvcc/store-snapshot.ts";
import type { KvReader, KvWriter, LeaseDirectory } from "../../../../src/server/mvcc/types.ts";
import {
  type Engine,
  MemoryEngine,
  type PrefetchRequest,
  type RecordCursor,
  type VersionedRecord,
} from "../../../../src/server/storage/index.ts";

export const bytes = (text: string): ByteString => text as ByteString;

/**
 * Builds a range request. Like the other builders here, it fills omitted fields with their proto3 defaults.
 */
export function rangeOf(
  key: string,
  rest: Partial<Omit<RangeRequest, "rangeEnd">> & { rangeEnd?: string } = {},
): RangeRequest {
  const { rangeEnd = "", ...fields } = rest;
  return {
    key: bytes(key),
    rangeEnd: bytes(rangeEnd),
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...fields,
  };
}

export function putOf(key: string, value = "", rest: Partial<PutRequest> = {}): PutRequest {
  return {
    key: bytes(key),
    value: bytes(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...rest,
  };
}

export function deleteOf(key: string, rangeEnd = "", prevKv = false): DeleteRangeRequest {
  return { key: bytes(key), rangeEnd: bytes(rangeEnd), prevKv };
}

export function txnOf(request: Partial<TxnRequest>): TxnRequest {
  return { compare: [], success: [], failure: [], ...request };
}

export const op = {
  range: (...args: Parameters<typeof rangeOf>): RequestOp => ({ case: "range", request: rangeOf(...args) }),
  put: (...args: Parameters<typeof putOf>): RequestOp => ({ case: "put", request: putOf(...args) }),
  del: (...args: Parameters<typeof deleteOf>): RequestOp => ({
    case: "deleteRange",
    request: deleteOf(...args),
  }),
  txn: (request: Partial<TxnRequest>): RequestOp => ({ case: "txn", request: txnOf(request) }),
};

export function compareOf(key: string, rest: Partial<Compare> = {}): Compare {
  return { result: 0, target: 0, key: bytes(key), rangeEnd: EMPTY, union: { case: undefined }, ...rest };
}

/** A fake lease directory that records each lease's keys. Detaching a key that is not attached throws. */
export class RecordingLeases implements LeaseDirectory {
  readonly keys = new Map<bigint, Set<ByteString>>();

  grant(id: bigint): void {
    this.keys.set(id, new Set());
  }

  has(id: bigint): boolean {
    return this.keys.has(id);
  }

  attach(id: bigint, key: ByteString): void {
    const keys = this.keys.get(id);
    if (keys === undefined) throw new Error(`lease ${id} does not exist`);
    keys.add(key);
  }

  detach(id: bigint, key: ByteString): void {
    if (this.keys.get(id)?.delete(key) !== true) throw new Error(`${key} is not attached to lease ${id}`);
  }

  keysOf(id: bigint): string[] {
    return [...(this.keys.get(id) ?? [])].sort();
  }
}

/**
 * The store's methods typed as synchronous, which they are with the memory engine for small reads and writes.
 */
type SyncMethods = {
  [K in "range" | "readTxn" | "lastChange" | "deleteRange" | "txn"]: (
    ...args: Parameters<(KvReader & KvWriter)[K]>
  ) => Exclude<ReturnType<(KvReader & KvWriter)[K]>, Promise<unknown>>;
};

export interface StoreFixture {
  readonly store: SyncMethods & Store;
  readonly engine: MemoryEngine;
  readonly leases: RecordingLeases;
}

type FixtureOptions = Partial<
  Pick<
    StoreOptions,
    "deletesPerSliceMax" | "pauseCompaction" | "yieldControl" | "compactionObserver" | "clock" | "metrics"
  >
>;

export const yieldControl = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export function createStore(options: FixtureOptions = {}): StoreFixture {
  const engine = new MemoryEngine();
  const leases = new RecordingLeases();
  const store = new Store({ engine, leases, yieldControl, ...options });
  return { store: store as SyncMethods & Store, engine, leases };
}

/** Drives a store on any engine. Like a member, it prefetches each write's read set before the write. */
export class StoreDriver {
  readonly engine: Engine;
  readonly leases = new RecordingLeases();
  readonly store: Store;

  readonly #isTxnLoaded: boolean;

  /** With `isTxnLoaded` false, every transaction runs as if its read set did not fit in memory. */
  constructor(engine: Engine, options: FixtureOptions & { readonly isTxnLoaded?: boolean } = {}) {
    this.engine = engine;
    this.#isTxnLoaded = options.isTxnLoaded ?? true;
    this.store = new Store({ engine, leases: this.leases, yieldControl, ...options });
  }

  async put(...args: Parameters<Store["put"]>): Promise<ReturnType<Store["put"]>> {
    await this.#load(readSetOfPut(...args));
    return this.store.put(...args);
  }

  async deleteRange(...args: Parameters<Store["deleteRange"]>): Promise<DeleteRangeResponse> {
    await this.#load(readSetOfDeleteRange(args[0], this.store.deletesPerSliceMax));
    return this.store.deleteRange(...args);
  }

  async txn(...args: Parameters<Store["txn"]>): Promise<TxnResponse> {
    const { compactRevision } = this.store;
    const isLoaded = this.#isTxnLoaded && (await this.#load(readSetOfTxn(args[0], { compactRevision })));
    return this.store.txn(args[0], args[1], isLoaded);
  }

  async deleteKeys(keys: readonly ByteString[]): Promise<boolean> {
    await this.#load(this.store.loadsKeys(keys.length) ? [] : readSetOfKeys(keys));
    return await this.store.deleteKeys(keys);
  }

  /** Restores the store from a snapshot, appending half a page at a time. */
  async restore(snapshot: StoreSnapshot): Promise<void> {
    const restore = this.store.restore(snapshot);
    for await (const page of snapshot.pages) {
      const middle = page.length >> 1;
      await restore.append(page.slice(0, middle));
      await restore.append(page.slice(middle));
    }
    await restore.prepare();
    restore.finish();
  }

  /** Returns all records in the engine. */
  records(): Promise<VersionedRecord[]> {
    return readAll(this.engine.records(0, Number.MAX_SAFE_INTEGER));
  }

  /** Prefetches a read set, and returns whether all of it fit in memory. */
  async #load(readSet: readonly PrefetchRequest[]): Promise<boolean> {
    const { loader } = this.engine;
    return loader === undefined || (await loader.load(readSet)) === readSet.length;
  }
}

/** Reads a cursor to its end and closes it. */
export async function readAll(cursor: RecordCursor): Promise<VersionedRecord[]> {
  const records: VersionedRecord[] = [];
  try {
    for (;;) {
      const page = await cursor.next(100);
      if (page.length === 0) return records;
      records.push(...page);
    }
  } finally {
    cursor.close();
  }
}

/** Returns the records of a memory engine synchronously. */
export function recordsOf(
  engine: MemoryEngine,
  fromRevision = 0,
  toRevision = Number.MAX_SAFE_INTEGER,
): VersionedRecord[] {
  const cursor = engine.records(fromRevision, toRevision);
  return [...(cursor.next(Number.MAX_SAFE_INTEGER) as readonly VersionedRecord[])];
}

/** Yields the records of a snapshot whose pages are synchronous. */
export function* recordsIn(snapshot: StoreSnapshot): Generator<VersionedRecord> {
  for (const page of snapshot.pages as Iterable<readonly VersionedRecord[]>) yield* page;
}

/**
 * Collects the records of any snapshot. Pages are asynchronous during a compaction, even with the memory
 * engine.
 */
export async function gatheredFrom(snapshot: StoreSnapshot): Promise<VersionedRecord[]> {
  const records: VersionedRecord[] = [];
  for await (const page of snapshot.pages) records.push(...page);
  return records;
}

/** Runs `action` and returns the code of the error that it throws, or "none". */
export function codeOf(action: () => unknown): string {
  try {
    action();
  } catch (error) {
    if (error instanceof Error && "code" in error) return String(error.code);
    throw error;
  }
  return "none";
}

/** Like codeOf, for an asynchronous action. */
export async function codeOfLater(action: () => unknown): Promise<string> {
  try {
    await action();
  } catch (error) {
    if (error instanceof Error && "code" in error) return String(error.code);
    throw error;
  }
  return "none";
}
