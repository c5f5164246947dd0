import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../../codec/index.ts";
import { assert } from "../../../lib/assert.ts";
import type { Steps } from "../../../lib/async/time-slicing.ts";
import { type ByteString, keyAfter } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import type {
  Engine,
  EngineView,
  KeyInterval,
  KeyPage,
  PrefetchRequest,
  VersionedRecord,
} from "../../storage/index.ts";
import { readSetOfKeys, readSetOfPage } from "../prefetch.ts";
import { readRange } from "../range/range-read.ts";
import { putRecord, tombstoneRecord } from "../record.ts";
import { headerAt } from "../revision.ts";
import type { LeaseDirectory } from "../types.ts";

/**
 * Throws leaseNotFound or keyNotFound when the put cannot be done in the engine's present state, in the order of
 * semantics-kv-mvcc 2.
 */
export function assertPuttable(request: PutRequest, engine: EngineView, leases: LeaseDirectory): void {
  if (request.lease !== 0n && !leases.has(request.lease)) throw new RequestError("leaseNotFound");
  if ((request.ignoreValue || request.ignoreLease) && engine.latest(request.key) === undefined) {
    throw new RequestError("keyNotFound");
  }
}

/** Writes in bites. Each tells what the next one touches, which is to be loaded where there is a loader. */
export type WriteSteps<T> = Steps<T, readonly PrefetchRequest[] | undefined>;

/**
 * The changes of one revision, in order: each is visible to the next one. Changes go straight to the engine, so
 * all that can be refused must have been refused before the first of them.
 */
export class WriteTransaction {
  readonly #engine: Engine;
  readonly #leases: LeaseDirectory;
  readonly #beginRevision: number;
  readonly #deletesPerSliceMax: number;
  /** Undefined: more than is kept in memory. */
  #records: VersionedRecord[] | undefined = [];
  #count = 0;

  /** `deletesPerSliceMax` 0: all that is touched has been loaded, and is read in one piece. */
  constructor(engine: Engine, leases: LeaseDirectory, beginRevision: number, deletesPerSliceMax: number) {
    this.#engine = engine;
    this.#leases = leases;
    this.#beginRevision = beginRevision;
    this.#deletesPerSliceMax = deletesPerSliceMax;
  }

  /**
   * What has been changed so far, in order of sub revision. Undefined where it was loaded bite by bite: neither is it in
   * memory, nor is what was there before.
   */
  get records(): readonly VersionedRecord[] | undefined {
    return this.#records;
  }

  /** How many records there are. */
  get count(): number {
    return this.#count;
  }

  /** The revision of the state as the transaction sees it: one more as soon as it has changed something. */
  get revision(): number {
    return this.#count === 0 ? this.#beginRevision : this.#beginRevision + 1;
  }

  range(request: RangeRequest): Steps<RangeResponse> {
    return readRange(this.#engine, request, this.revision);
  }

  /** assertPuttable has passed. */
  put(request: PutRequest): PutResponse {
    const previous = this.#engine.latest(request.key);
    assert(
      previous !== undefined || !(request.ignoreValue || request.ignoreLease),
      "a put that keeps something has a key to keep it from",
    );
    const modRevision = this.#beginRevision + 1;
    const lease = previous !== undefined && request.ignoreLease ? previous.lease : request.lease;
    const record = putRecord({
      // The same string for all records of a key: one copy in memory.
      key: previous?.key ?? request.key,
      modRevision,
      sub: this.#count,
      createRevision: previous?.createRevision ?? modRevision,
      version: (previous?.version ?? 0) + 1,
      value: previous !== undefined && request.ignoreValue ? previous.value : request.value,
      lease,
    });
    this.#append(record);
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

  /** Ends the turn, and has the wants loaded. */
  *needs(wants: readonly PrefetchRequest[]): WriteSteps<void> {
    yield this.#next(wants);
  }

  /** `isKept`: which of the records that the request asks for go into the answer. */
  *deleteRange(
    request: DeleteRangeRequest,
    isKept: (record: VersionedRecord) => boolean = () => true,
  ): WriteSteps<DeleteRangeResponse> {
    const prevKvs: VersionedRecord[] = [];
    let deleted = 0;
    yield* this.#visit({ start: request.key, end: request.rangeEnd }, (record) => {
      this.#delete(record);
      deleted++;
      if (request.prevKv && isKept(record)) prevKvs.push(record);
    });
    return { header: headerAt(this.revision), deleted, prevKvs };
  }

  /** Throws responseTooLarge when the keys and values that the request deletes have more bytes. Changes nothing. */
  *assertPreviousWithin(request: DeleteRangeRequest, sizeBytesMax: number): WriteSteps<void> {
    const interval = { start: request.key, end: request.rangeEnd };
    let sizeBytes = 0;
    const pages = yield* this.#visit(interval, ({ key, value }) => {
      sizeBytes += key.length + value.length;
      if (sizeBytes > sizeBytesMax) throw new RequestError("responseTooLarge");
    });
    // What follows begins with the first page again.
    if (pages > 1) yield readSetOfPage(interval, this.#deletesPerSliceMax);
  }

  /** Deletes those of the keys that are there, so many in one turn. They come ascending, each once. */
  *deleteKeys(keys: Iterable<ByteString>, perTurnMax: number): WriteSteps<void> {
    let bite: ByteString[] = [];
    for (const key of keys) {
      bite.push(key);
      if (bite.length < perTurnMax) continue;
      yield* this.#deleteBite(bite);
      bite = [];
    }
    yield* this.#deleteBite(bite);
  }

  *#deleteBite(keys: readonly ByteString[]): WriteSteps<void> {
    yield this.#next(readSetOfKeys(keys));
    for (const key of keys) this.deleteKey(key);
  }

  /** Deletes `key` when it is there. */
  deleteKey(key: ByteString): void {
    const record = this.#engine.latest(key);
    if (record !== undefined) this.#delete(record);
  }

  /** Takes the live keys of the interval in their order, page by page. Answers how many pages there were. */
  *#visit({ start, end }: KeyInterval, take: (record: VersionedRecord) => void): WriteSteps<number> {
    let interval: KeyInterval = { start, end };
    for (let pages = 1; ; pages++) {
      const { records, isLast } = this.#page(interval);
      for (const record of records) take(record);
      if (isLast) return pages;
      interval = { start: keyAfter((records.at(-1) as VersionedRecord).key), end };
      yield this.#next(readSetOfPage(interval, this.#deletesPerSliceMax));
    }
  }

  #page(interval: KeyInterval): KeyPage {
    if (this.#deletesPerSliceMax > 0) return this.#engine.page(interval, this.#deletesPerSliceMax);
    return { records: this.#engine.range(interval, this.revision, 0).records, isLast: true };
  }

  /** Others have a turn. What has to be loaded takes the place of what was. */
  #next(wants: readonly PrefetchRequest[]): readonly PrefetchRequest[] {
    if (this.#engine.loader !== undefined) this.#records = undefined;
    return wants;
  }

  #delete(record: VersionedRecord): void {
    this.#append(tombstoneRecord(record.key, this.#beginRevision + 1, this.#count));
    if (record.lease !== 0n) this.#leases.detach(record.lease, record.key);
  }

  #append(record: VersionedRecord): void {
    this.#records?.push(record);
    this.#count++;
    this.#engine.append([record]);
  }
}
