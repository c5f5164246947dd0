/**
 * Works out which keys and ranges must be loaded from disk before a request can run (see EngineLoader).
 *
 * For a transaction, the data of both branches is loaded, because the branch is not known yet. Ranges at
 * compacted revisions are not loaded, because their records could be removed during the load.
 */

import {
  compareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  sortTarget,
  type TxnRequest,
} from "../../codec/index.ts";
import { unreachable } from "../../lib/assert.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { KeyInterval, PrefetchRequest } from "../storage/index.ts";
import { fetchLimit, selectionOf } from "./range/range-read.ts";

/** Returns what the disk engine must prefetch for a put: the current record of its key. */

export function readSetOfPut(request: Pick<PutRequest, "key">): PrefetchRequest[] {
  return [keyPrefetch(request.key, undefined)];
}

/**
 * Returns a request to prefetch a key's record as of `revision` from disk. The record is loaded even if it is
 * a tombstone (a deletion marker).
 */
export function prefetchAtRevision(key: ByteString, revision: number): PrefetchRequest {
  return keyPrefetch(key, revision);
}

/**
 * Returns what the disk engine must prefetch before a DeleteRange starts: up to `keysMax` keys from the start
 * of the range. The delete loads the remaining keys as it runs.
 */
export function readSetOfDeleteRange(
  { key: start, rangeEnd: end }: Pick<DeleteRangeRequest, "key" | "rangeEnd">,
  keysMax: number,
): PrefetchRequest[] {
  return readSetOfPage({ start, end }, keysMax);
}

export function readSetOfPage(interval: KeyInterval, keysMax: number): PrefetchRequest[] {
  if (interval.end === EMPTY) return [keyPrefetch(interval.start, undefined)];
  return [{ kind: "page", interval, revision: undefined, limit: keysMax }];
}

/** Returns a prefetch request for the current record of each key. */
export function readSetOfKeys(keys: Iterable<ByteString>): PrefetchRequest[] {
  return Array.from(keys, (key) => keyPrefetch(key, undefined));
}

/**
 * Returns which keys must be loaded from disk before a Range request can run. The list reflects the store's current
 * state, so the store must not change between loading and reading.
 *
 * @param now - The revision to treat as current while a large write is only partly applied. Undefined at other times.
 */
export function readSetOfRange(request: RangeRequest, now?: number, isCounted = true): PrefetchRequest[] {
  const prefetch = rangePrefetch(request, now, true);
  return [prefetch.kind === "range" ? { ...prefetch, isCounted } : prefetch];
}

/** Options that control which data is loaded from disk before a transaction runs. */
interface TxnReadSetOptions {
  /**
   * The revision at which the store was last compacted. Range operations at older revisions are not
   * prefetched, because they fail anyway.
   */
  readonly compactRevision: number;
  /**
   * Whether a client is waiting for the transaction's response. If not, data that is needed only for the
   * response is not loaded from disk.
   */
  readonly isAwaited?: boolean;
  /**
   * If true, the number of keys in each range is also prefetched. The counts are needed to enforce the limit
   * on how many keys a transaction may examine.
   */
  readonly isCounted?: boolean;
  /**
   * The revision to read at while a write of many keys is only partly applied, so that readers do not see
   * that write. Undefined if no such write is in progress.
   */
  readonly now?: number | undefined;
  /**
   * True if the data is prefetched for a read-only request. Values that the request does not need may then be
   * omitted.
   */
  readonly isView?: boolean;
}

/**
 * Returns the keys and ranges that the disk engine must prefetch for a transaction, read-only or not. The
 * caller must have validated the nesting depth.
 */
export function readSetOfTxn(request: TxnRequest, options: TxnReadSetOptions): PrefetchRequest[] {
  const readSet = new TxnReadSet(options);
  readSet.addTxn(request);
  return readSet.all;
}

/**
 * Returns true if a list of disk reads asks only for single keys at the current revision. Several such lists
 * can be combined into one batch.
 */
export function hasOnlyCurrentKeys(readSet: readonly PrefetchRequest[]): boolean {
  return readSet.every((prefetch) => prefetch.kind === "key" && prefetch.revision === undefined);
}

class TxnReadSet {
  readonly all: PrefetchRequest[] = [];
  readonly #compactRevision: number;
  readonly #isAwaited: boolean;
  readonly #isCounted: boolean;
  readonly #now: number | undefined;
  readonly #isView: boolean;
  /**
   * The key ranges that this transaction already prefetches, so that a range that appears twice is loaded
   * only once.
   */
  readonly #intervals = new Set<string>();

  constructor(options: TxnReadSetOptions) {
    const { compactRevision, isAwaited = true, isCounted = false, now, isView = false } = options;
    this.#compactRevision = compactRevision;
    this.#isAwaited = isAwaited;
    this.#isCounted = isCounted;
    this.#now = now;
    this.#isView = isView;
  }

  addTxn(request: TxnRequest): void {
    for (const { key, rangeEnd, target } of request.compare)
      this.#add(intervalPrefetch(key, rangeEnd, this.#now, this.#isView && target !== compareTarget.value));
    for (const operation of request.success) this.#addOperation(operation);
    for (const operation of request.failure) this.#addOperation(operation);
  }

  #addOperation(operation: RequestOp): void {
    switch (operation.case) {
      case "range":
        this.#addRange(operation.request);
        break;
      case "put":
        this.#add(keyPrefetch(operation.request.key, undefined));
        break;
      case "deleteRange":
        this.#add(intervalPrefetch(operation.request.key, operation.request.rangeEnd, this.#now, false));
        break;
      case "txn":
        this.addTxn(operation.request);
        break;
      case undefined:
        break;
      default:
        unreachable(operation);
    }
  }

  #addRange(request: RangeRequest): void {
    const isCompacted = request.revision > 0 && request.revision < this.#compactRevision;
    if (this.#isAwaited && !isCompacted) this.#add(rangePrefetch(request, this.#now, this.#isView));
    else this.#count(request.key, request.rangeEnd);
  }

  #add(prefetch: PrefetchRequest): void {
    if (prefetch.kind === "key") {
      this.all.push(prefetch);
      return;
    }
    const { start, end } = prefetch.interval;
    this.#count(start, end);
    this.#addOnce(prefetch);
  }

  #count(start: ByteString, end: ByteString): void {
    if (this.#isCounted && end !== EMPTY)
      this.#addOnce({ kind: "count", interval: { start, end }, revision: undefined });
  }

  #addOnce(prefetch: Exclude<PrefetchRequest, { kind: "key" }>): void {
    const { kind, revision, interval } = prefetch;
    const shape =
      kind === "range" ? `${prefetch.limit} ${prefetch.isKeysOnly} ${prefetch.selection?.name}` : "";
    const name = `${kind} ${revision} ${shape} ${interval.start.length} ${interval.start}${interval.end}`;
    if (this.#intervals.has(name)) return;
    this.#intervals.add(name);
    this.all.push(prefetch);
  }
}

function keyPrefetch(key: ByteString, revision: number | undefined): PrefetchRequest {
  return { kind: "key", key, revision };
}

/** Returns a request to prefetch all current keys in a key range from disk. */
function intervalPrefetch(
  start: ByteString,
  end: ByteString,
  now: number | undefined,
  isKeysOnly: boolean,
): PrefetchRequest {
  if (end === EMPTY) return keyPrefetch(start, now);
  return { kind: "range", interval: { start, end }, revision: now, limit: 0, isKeysOnly };
}

/** Describes which records must be loaded from disk to serve a Range request. */
function rangePrefetch(
  request: RangeRequest,
  now: number | undefined,
  mayLackValues: boolean,
): PrefetchRequest {
  const { key: start, rangeEnd: end } = request;
  const revision = request.revision <= 0 ? now : request.revision;
  if (end === EMPTY) return keyPrefetch(start, revision);
  if (request.countOnly) return { kind: "count", interval: { start, end }, revision };
  const isKeysOnly = mayLackValues && request.keysOnly && request.sortTarget !== sortTarget.value;
  const selection = selectionOf(request);
  const limit = selection?.limit ?? fetchLimit(request);
  return { kind: "range", interval: { start, end }, revision, limit, isKeysOnly, selection };
}
