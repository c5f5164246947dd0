/**
 * The write path of the key-value store. Puts and deletes, alone or within a transaction, become new versions
 * of keys here.
 */

import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../../codec/index.ts";
import {
  deletionCauses,
  isUnchanged,
  type LastChange,
  lastChangeOf,
  overwriteStreakAfter,
  streakAfter,
} from "../../../history/index.ts";
import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY, keyAfter } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import {
  costOf,
  type Engine,
  type EngineView,
  type KeyInterval,
  type KeyPage,
  type PrefetchRequest,
  type RecordStamp,
  type VersionedRecord,
} from "../../storage/index.ts";
import type { Steps } from "../../util/time-slicing.ts";
import { readSetOfKeys, readSetOfPage } from "../prefetch.ts";
import type { UsageCounter } from "../quota/prefix-usage.ts";
import { readRange } from "../range/range-read.ts";
import { putRecord, tombstoneRecord } from "../record.ts";
import { headerAt } from "../revision.ts";
import type { LeaseDirectory } from "../types.ts";
import type { VisitedBytes } from "./txn-budget.ts";

/**
 * Throws the RequestError leaseNotFound or keyNotFound if the put cannot be applied to the current state. As
 * in etcd, the lease is checked first.
 */
export function assertPuttable(request: PutRequest, engine: EngineView, leases: LeaseDirectory): void {
  if (request.lease !== 0n && !leases.has(request.lease)) throw new RequestError("leaseNotFound");
  if ((request.ignoreValue || request.ignoreLease) && engine.latest(request.key) === undefined) {
    throw new RequestError("keyNotFound");
  }
}

/** Returns the size of the stored value that a put with `ignore_value` copies, or 0 for any other put. */
export function copiedBytesOf({ key, ignoreValue }: PutRequest, engine: EngineView): number {
  return ignoreValue ? (engine.latest(key)?.value.length ?? 0) : 0;
}

/**
 * A write to the key-value store, implemented as a generator so that a long write can pause. At each pause,
 * the generator yields the keys, if any, that must be loaded from disk before it can continue.
 */
export type WriteSteps<T> = Steps<T, readonly PrefetchRequest[] | undefined>;

/**
 * Applies the puts and deletes that make up one revision of the key-value store. Each change is visible to
 * the next. There is no rollback, so the request must be fully validated before the first change.
 */
export class WriteTransaction {
  readonly #engine: Engine;
  readonly #leases: LeaseDirectory;
  readonly #beginRevision: number;
  readonly #deletesPerSliceMax: number;
  readonly #stamp: RecordStamp | undefined;
  readonly #usage: UsageCounter | undefined;
  readonly #uncomparedRevision: number | undefined;
  /**
   * The key versions that this transaction has written so far. Undefined once a long write to the disk engine
   * has stopped collecting them in memory.
   */
  #records: VersionedRecord[] | undefined = [];
  #count = 0;
  #sizeBytes = 0;

  /**
   * Begins a write transaction on the key-value store, whose current revision is `beginRevision`.
   *
   * @param deletesPerSliceMax - Number of keys after which a range delete pauses. With 0 it never pauses, and
   *   all keys in the range must already be in memory.
   * @param stamp - The stamp of every record that the transaction writes.
   * @param uncomparedRevision - See `Store.uncomparedRevision`.
   */
  constructor(
    engine: Engine,
    leases: LeaseDirectory,
    beginRevision: number,
    deletesPerSliceMax: number,
    stamp?: RecordStamp,
    usage?: UsageCounter,
    uncomparedRevision?: number,
  ) {
    this.#uncomparedRevision = uncomparedRevision;
    this.#usage = usage;
    this.#stamp = stamp;
    this.#engine = engine;
    this.#leases = leases;
    this.#beginRevision = beginRevision;
    this.#deletesPerSliceMax = deletesPerSliceMax;
  }

  /**
   * The key versions that this transaction has written so far, in order. Undefined if the transaction is so large
   * that it paused to load more keys from disk.
   */
  get records(): readonly VersionedRecord[] | undefined {
    return this.#records;
  }

  /** Number of key versions, including deletions, that this transaction has written so far. */
  get count(): number {
    return this.#count;
  }

  /** Size of those key versions as the quota counts it. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /**
   * The revision at which this write transaction reads. It is the store's revision until the transaction
   * changes a key, and one higher from then on.
   */
  get revision(): number {
    return this.#count === 0 ? this.#beginRevision : this.#beginRevision + 1;
  }

  range(request: RangeRequest, visited: VisitedBytes): Steps<RangeResponse> {
    const onCompared = (sizeBytes: number): void => visited.addRead(sizeBytes);
    return readRange(this.#engine, request, this.revision, true, undefined, onCompared);
  }

  /**
   * Applies a put. The caller must have checked with assertPuttable that the lease and the key exist, if the
   * request needs them.
   */
  put(request: PutRequest): PutResponse {
    const previous = this.#engine.latest(request.key);
    assert(
      previous !== undefined || !(request.ignoreValue || request.ignoreLease),
      "a put with ignore_value or ignore_lease on a missing key should have been rejected before it was executed",
    );
    const modRevision = this.#beginRevision + 1;
    const lease = previous !== undefined && request.ignoreLease ? previous.lease : request.lease;
    const fields = {
      // Reuse the existing key string, so that all records of a key share one copy.
      key: previous?.key ?? request.key,
      modRevision,
      sub: this.#count,
      createRevision: previous?.createRevision ?? modRevision,
      version: (previous?.version ?? 0) + 1,
      value: previous !== undefined && request.ignoreValue ? previous.value : request.value,
      lease,
      streak: 0,
      lastChange: undefined as LastChange | undefined,
    };
    const stamp = this.#stamp;
    if (this.#uncomparedRevision === undefined) fields.streak = overwriteStreakAfter(previous, fields, stamp);
    else if (previous !== undefined && stamp !== undefined) {
      // An uncompared run may consist of unchanged puts. If it continued, it would hide the key's next real change.
      const isCompared = previous.modRevision > this.#uncomparedRevision;
      const source = isCompared ? previous : { value: previous.value, lease: previous.lease };
      fields.streak = streakAfter(source, fields, stamp);
      if (isUnchanged(fields)) {
        // The versions share one copy of the value.
        fields.value = previous.value;
        fields.lastChange = lastChangeOf(source, stamp);
      }
    }
    const record = putRecord(fields, stamp);
    this.#append(record, previous);
    const previousLease = previous?.lease ?? 0n;
    if (previousLease !== lease) {
      if (previousLease !== 0n) this.#leases.detach(previousLease, record.key);
      if (lease !== 0n) this.#leases.attach(lease, record.key);
    }
    return {
      header: headerAt(modRevision),
      prevKv: request.prevKv ? previous : undefined,
    };
  }

  /**
   * Pauses a long write so that data can be loaded from disk. `readSet` lists the keys and ranges that the
   * write needs next.
   */
  *prefetch(readSet: readonly PrefetchRequest[]): WriteSteps<void> {
    yield this.#endSlice(readSet);
  }

  /**
   * Deletes a range of keys. If the request sets prev_kv, the response lists the deleted key-value pairs for
   * which the callback `isKept` returns true.
   */
  *deleteRange(
    request: DeleteRangeRequest,
    isKept: (record: VersionedRecord) => boolean = () => true,
  ): WriteSteps<DeleteRangeResponse> {
    const prevKvs: VersionedRecord[] = [];
    let deleted = 0;
    yield* this.#visit({ start: request.key, end: request.rangeEnd }, (record) => {
      this.#delete(record, request.rangeEnd === EMPTY ? 0 : deletionCauses.range);
      deleted++;
      if (request.prevKv && isKept(record)) prevKvs.push(record);
    });
    return { header: headerAt(this.revision), deleted, prevKvs };
  }

  /**
   * Throws a RequestError if the keys and values that the request would delete exceed `sizeBytesMax`. Changes
   * nothing.
   */
  *assertPreviousWithin(request: DeleteRangeRequest, sizeBytesMax: number): WriteSteps<void> {
    const interval = { start: request.key, end: request.rangeEnd };
    let sizeBytes = 0;
    const pages = yield* this.#visit(interval, ({ key, value }) => {
      sizeBytes += key.length + value.length;
      if (sizeBytes > sizeBytesMax) throw new RequestError("responseTooLarge");
    });
    // The delete that follows needs the first page to be loaded again.
    if (pages > 1) yield readSetOfPage(interval, this.#deletesPerSliceMax);
  }

  /**
   * Deletes the keys of an ended lease in batches of `perSliceMax`, pausing before each batch. Keys that do not exist are
   * skipped. The keys must be in ascending order, without duplicates.
   */
  *deleteKeys(keys: Iterable<ByteString>, perSliceMax: number): WriteSteps<void> {
    let batch: ByteString[] = [];
    for (const key of keys) {
      batch.push(key);
      if (batch.length < perSliceMax) continue;
      yield* this.#deleteBatch(batch);
      batch = [];
    }
    yield* this.#deleteBatch(batch);
  }

  *#deleteBatch(keys: readonly ByteString[]): WriteSteps<void> {
    yield this.#endSlice(readSetOfKeys(keys));
    for (const key of keys) this.deleteKey(key);
  }

  /** Deletes a key of an ended lease, if it exists. */
  deleteKey(key: ByteString): void {
    const record = this.#engine.latest(key);
    if (record !== undefined) this.#delete(record, deletionCauses.leaseEnd);
  }

  /**
   * Calls `take` for each existing key in a key range, in ascending order. Keys are read in batches, with a
   * pause between batches. Returns the number of batches.
   */
  *#visit({ start, end }: KeyInterval, take: (record: VersionedRecord) => void): WriteSteps<number> {
    let interval: KeyInterval = { start, end };
    for (let pages = 1; ; pages++) {
      const { records, isLast } = this.#page(interval);
      for (const record of records) take(record);
      if (isLast) return pages;
      interval = { start: keyAfter((records.at(-1) as VersionedRecord).key), end };
      yield this.#endSlice(readSetOfPage(interval, this.#deletesPerSliceMax));
    }
  }

  #page(interval: KeyInterval): KeyPage {
    if (this.#deletesPerSliceMax > 0) return this.#engine.page(interval, this.#deletesPerSliceMax);
    return { records: this.#engine.range(interval, this.revision, 0).records, isLast: true };
  }

  /**
   * Prepares a long write for a pause, and returns the list of keys to load during the pause. With the disk engine,
   * it also discards the in-memory list of the key versions written so far.
   */
  #endSlice(readSet: readonly PrefetchRequest[]): readonly PrefetchRequest[] {
    if (this.#engine.loader !== undefined) this.#records = undefined;
    return readSet;
  }

  #delete(record: VersionedRecord, cause: number): void {
    const recorded = record.lease === 0n || this.#uncomparedRevision === undefined ? 0 : cause;
    this.#append(
      tombstoneRecord(record.key, this.#beginRevision + 1, this.#count, this.#stamp, recorded),
      record,
    );
    if (record.lease !== 0n) this.#leases.detach(record.lease, record.key);
  }

  #append(record: VersionedRecord, previous: VersionedRecord | undefined): void {
    this.#usage?.recordChange(record, previous);
    this.#records?.push(record);
    this.#count++;
    this.#sizeBytes += costOf(record);
    this.#engine.append([record]);
  }
}
