import {
  compareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  sortTarget,
  type TxnRequest,
} from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { KeyInterval, PrefetchRequest } from "../storage/index.ts";
import { fetchLimit } from "./range/range-read.ts";

/**
 * What requests read and write, for engines that must know before (EngineLoader). A transaction names what both of
 * both of its branches would touch: which of them runs is known only when it does. Refusals are not foreseen, so a
 * revision may be in the future, and what is wanted of it is never read; but for those at a compacted revision, whose records
 * may be going while they are loaded.
 */

export function readSetOfPut(request: Pick<PutRequest, "key">): PrefetchRequest[] {
  return [keyWant(request.key, undefined)];
}

/** The newest record of the key at that revision, also where it is a removal: of what is wanted as it is now, that is not told. */
export function prefetchAtRevision(key: ByteString, revision: number): PrefetchRequest {
  return keyWant(key, revision);
}

/** Of a range its first page, of `keysMax` at most: the delete asks for the others as it goes on. */
export function readSetOfDeleteRange(
  { key: start, rangeEnd: end }: Pick<DeleteRangeRequest, "key" | "rangeEnd">,
  keysMax: number,
): PrefetchRequest[] {
  return readSetOfPage({ start, end }, keysMax);
}

export function readSetOfPage(interval: KeyInterval, keysMax: number): PrefetchRequest[] {
  if (interval.end === EMPTY) return [keyWant(interval.start, undefined)];
  return [{ kind: "page", interval, revision: undefined, limit: keysMax }];
}

/** Of keys that are deleted one by one. */
export function readSetOfKeys(keys: Iterable<ByteString>): PrefetchRequest[] {
  return Array.from(keys, (key) => keyWant(key, undefined));
}

/**
 * `now`: the revision that is newest to who asks; undefined where nothing is being written. For a view, or to be read before
 * anything is changed.
 */
export function readSetOfRange(request: RangeRequest, now?: number, isCounted = true): PrefetchRequest[] {
  const want = rangeWant(request, now, true);
  return [want.kind === "range" ? { ...want, isCounted } : want];
}

/** What is wanted of a transaction, beside what it changes. */
interface TxnWantOptions {
  /** That of the store. What is to be read below it is not wanted: the transaction is refused if it comes to that. */
  readonly compactRevision: number;
  /** False: without what only its answer needs. */
  readonly isAwaited?: boolean;
  /** With what KvWriter.isAffordable asks for. */
  readonly isCounted?: boolean;
  /** As for readSetOfRange. */
  readonly now?: number | undefined;
  /** For a view: where only keys are looked at, values may be missing. */
  readonly isView?: boolean;
}

/** Also of a transaction that is put through no log. Depth is bounded by validation. */
export function readSetOfTxn(request: TxnRequest, options: TxnWantOptions): PrefetchRequest[] {
  const wants = new TxnWants(options);
  wants.addTxn(request);
  return wants.all;
}

/** Whether the wants are keys as they are now, and nothing else: any number of such can be loaded together. */
export function hasOnlyCurrentKeys(wants: readonly PrefetchRequest[]): boolean {
  return wants.every((want) => want.kind === "key" && want.revision === undefined);
}

class TxnWants {
  readonly all: PrefetchRequest[] = [];
  readonly #compactRevision: number;
  readonly #isAwaited: boolean;
  readonly #isCounted: boolean;
  readonly #now: number | undefined;
  readonly #isView: boolean;
  /** A range that is asked for a hundred times is loaded once. */
  readonly #intervals = new Set<string>();

  constructor(options: TxnWantOptions) {
    const { compactRevision, isAwaited = true, isCounted = false, now, isView = false } = options;
    this.#compactRevision = compactRevision;
    this.#isAwaited = isAwaited;
    this.#isCounted = isCounted;
    this.#now = now;
    this.#isView = isView;
  }

  addTxn(request: TxnRequest): void {
    for (const { key, rangeEnd, target } of request.compare)
      this.#add(wholeWant(key, rangeEnd, this.#now, this.#isView && target !== compareTarget.value));
    for (const operation of request.success) this.#addOperation(operation);
    for (const operation of request.failure) this.#addOperation(operation);
  }

  #addOperation(operation: RequestOp): void {
    switch (operation.case) {
      case "range":
        this.#addRange(operation.request);
        break;
      case "put":
        this.#add(keyWant(operation.request.key, undefined));
        break;
      case "deleteRange":
        this.#add(wholeWant(operation.request.key, operation.request.rangeEnd, this.#now, false));
        break;
      case "txn":
        this.addTxn(operation.request);
        break;
      case undefined:
        break;
    }
  }

  #addRange(request: RangeRequest): void {
    const isCompacted = request.revision > 0 && request.revision < this.#compactRevision;
    if (this.#isAwaited && !isCompacted) this.#add(rangeWant(request, this.#now, this.#isView));
    else this.#count(request.key, request.rangeEnd);
  }

  #add(want: PrefetchRequest): void {
    if (want.kind === "key") {
      this.all.push(want);
      return;
    }
    const { start, end } = want.interval;
    this.#count(start, end);
    this.#addOnce(want);
  }

  #count(start: ByteString, end: ByteString): void {
    if (this.#isCounted && end !== EMPTY)
      this.#addOnce({ kind: "count", interval: { start, end }, revision: undefined });
  }

  #addOnce(want: Exclude<PrefetchRequest, { kind: "key" }>): void {
    const { kind, revision, interval } = want;
    const shape = kind === "range" ? `${want.limit} ${want.isKeysOnly}` : "";
    const name = `${kind} ${revision} ${shape} ${interval.start.length} ${interval.start}${interval.end}`;
    if (this.#intervals.has(name)) return;
    this.#intervals.add(name);
    this.all.push(want);
  }
}

function keyWant(key: ByteString, revision: number | undefined): PrefetchRequest {
  return { kind: "key", key, revision };
}

/** Every key of the interval, as it is now. */
function wholeWant(
  start: ByteString,
  end: ByteString,
  now: number | undefined,
  isKeysOnly: boolean,
): PrefetchRequest {
  if (end === EMPTY) return keyWant(start, now);
  return { kind: "range", interval: { start, end }, revision: now, limit: 0, isKeysOnly };
}

/** As readRange reads. */
function rangeWant(request: RangeRequest, now: number | undefined, mayLackValues: boolean): PrefetchRequest {
  const { key: start, rangeEnd: end } = request;
  const revision = request.revision <= 0 ? now : request.revision;
  if (end === EMPTY) return keyWant(start, revision);
  if (request.countOnly) return { kind: "count", interval: { start, end }, revision };
  const isKeysOnly = mayLackValues && request.keysOnly && request.sortTarget !== sortTarget.value;
  return { kind: "range", interval: { start, end }, revision, limit: fetchLimit(request), isKeysOnly };
}
