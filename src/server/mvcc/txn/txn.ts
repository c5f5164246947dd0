import type { RequestOp, ResponseOp, TxnRequest, TxnResponse } from "../../../codec/index.ts";
import { assert, unreachable } from "../../../lib/assert.ts";
import type { Steps } from "../../../lib/async/time-slicing.ts";
import { limits } from "../../../lib/limits.ts";
import type { EngineView } from "../../storage/index.ts";
import { fetch, readRange } from "../range/range-read.ts";
import { assertReadable, headerAt, type RevisionWindow } from "../revision.ts";
import type { LeaseDirectory } from "../types.ts";
import { holds } from "./compare.ts";
import { keysVisited } from "./txn-budget.ts";
import type { TxnPrefetcher } from "./txn-prefetch.ts";
import { assertPuttable, type WriteSteps, type WriteTransaction } from "./write-transaction.ts";

/** A transaction copies little of what it looks at, and may look at so many times as many keys in a turn as a range reads. */
const LOOKS_PER_READ = 2;
/** To delete a key costs as much as to look at so many. */
const KEYS_PER_DELETE = 20;

/** How much a transaction has read and deleted since others had a turn. */
export class TxnTimeSlice {
  readonly #keysMax: number;
  #keys = 0;

  /** `keysPerSlice`: as EngineView has it. */
  constructor(keysPerSlice: number) {
    this.#keysMax = LOOKS_PER_READ * keysPerSlice;
  }

  visited(keys: number): void {
    this.#keys += keys;
  }

  deleted(keys: number): void {
    this.#keys += keys * KEYS_PER_DELETE;
  }

  /** To be followed by the end of the turn. */
  isTurnOver(): boolean {
    if (this.#keys < this.#keysMax) return false;
    this.#keys = 0;
    return true;
  }
}

/**
 * A transaction with its branches chosen: the operations that will run, in order. All compares, those of nested
 * transactions too, look at the state before the transaction (semantics-kv-mvcc 5.3).
 */
export interface ChosenTxn {
  readonly succeeded: boolean;
  /** Compares looked at until one failed, without those of nested transactions. */
  readonly comparesDone: number;
  readonly operations: readonly ChosenOperation[];
}

type ChosenOperation = Exclude<RequestOp, { case: "txn" | undefined }> | { case: "txn"; chosen: ChosenTxn };

/**
 * Depth is bounded by validation (request-validation.ts), so the walks below may recurse. `loading`, here and there: where not
 * all that the transaction touches has been loaded.
 */
export function chooseTxn(
  request: TxnRequest,
  engine: EngineView,
  revision: number,
  pace: TxnTimeSlice,
  loading?: TxnPrefetcher,
): WriteSteps<ChosenTxn> {
  return choose(request, engine, revision, pace, loading, 1);
}

function* choose(
  request: TxnRequest,
  engine: EngineView,
  revision: number,
  pace: TxnTimeSlice,
  loading: TxnPrefetcher | undefined,
  depth: number,
): WriteSteps<ChosenTxn> {
  assert(depth <= limits.txnDepthMax, "a transaction nested too deep was refused by validation");
  let comparesDone = 0;
  let succeeded = true;
  for (const condition of request.compare) {
    comparesDone++;
    if (loading === undefined) {
      if (pace.isTurnOver()) yield;
      const interval = { start: condition.key, end: condition.rangeEnd };
      const { records } = yield* fetch(engine, interval, revision, 0);
      pace.visited(records.length);
      succeeded = holds(condition, records);
    } else succeeded = yield* loading.holds(condition);
    if (!succeeded) break;
  }
  const operations: ChosenOperation[] = [];
  for (const operation of succeeded ? request.success : request.failure) {
    assert(operation.case !== undefined, "an empty operation was refused by validation");
    if (operation.case === "txn") {
      const chosen = yield* choose(operation.request, engine, revision, pace, loading, depth + 1);
      operations.push({ case: "txn", chosen });
    } else {
      operations.push(operation);
    }
  }
  return { succeeded, comparesDone, operations };
}

/**
 * Throws what any operation of the chosen path would meet (compacted, futureRevision, leaseNotFound, keyNotFound),
 * in order of the operations, before anything is changed (5.4).
 */
export function* assertRunnable(
  chosen: ChosenTxn,
  engine: EngineView,
  leases: LeaseDirectory,
  window: RevisionWindow,
  loading?: TxnPrefetcher,
): WriteSteps<void> {
  for (const operation of chosen.operations) {
    switch (operation.case) {
      case "range":
        // Revision 0 alone means the newest here: unlike in a plain Range, a negative one may be compacted.
        if (operation.request.revision !== 0) assertReadable(operation.request.revision, window);
        break;
      case "put":
        if (loading !== undefined) yield* loading.beforeChecking(operation.request);
        assertPuttable(operation.request, engine, leases);
        break;
      case "txn":
        yield* assertRunnable(operation.chosen, engine, leases, window, loading);
        break;
      case "deleteRange":
        break;
      default:
        unreachable(operation);
    }
  }
}

/**
 * Runs the chosen operations on one write transaction; inner headers hold the revision each one saw or made (5.5). Where
 * nobody waits for the answer what ranges read is left out of it: they change nothing.
 */
export function* runTxn(
  chosen: ChosenTxn,
  writes: WriteTransaction,
  pace: TxnTimeSlice,
  isAwaited: boolean,
  loading?: TxnPrefetcher,
): WriteSteps<TxnResponse> {
  const responses = yield* runAll(chosen, writes, pace, isAwaited, loading);
  return { header: headerAt(writes.revision), succeeded: chosen.succeeded, responses };
}

function* runAll(
  chosen: ChosenTxn,
  writes: WriteTransaction,
  pace: TxnTimeSlice,
  isAwaited: boolean,
  loading: TxnPrefetcher | undefined,
): WriteSteps<ResponseOp[]> {
  const responses: ResponseOp[] = [];
  const from = loading ?? writes;
  for (const [at, operation] of chosen.operations.entries()) {
    switch (operation.case) {
      case "range": {
        if (!isAwaited) break;
        if (pace.isTurnOver()) yield;
        const response = yield* from.range(operation.request);
        pace.visited(keysVisited(operation.request, response.count));
        responses.push({ case: "range", response });
        break;
      }
      case "put": {
        const { request } = operation;
        const response =
          loading === undefined ? writes.put(request) : yield* loading.put(chosen.operations, at, request);
        responses.push({ case: "put", response });
        break;
      }
      case "deleteRange": {
        if (pace.isTurnOver()) yield;
        const response = yield* from.deleteRange(operation.request);
        pace.deleted(response.deleted);
        responses.push({ case: "deleteRange", response });
        break;
      }
      case "txn": {
        const inner = yield* runAll(operation.chosen, writes, pace, isAwaited, loading);
        const { succeeded } = operation.chosen;
        // A nested answer has a header, and nothing in it.
        responses.push({ case: "txn", response: { header: headerAt(0), succeeded, responses: inner } });
        break;
      }
      default:
        unreachable(operation);
    }
  }
  return responses;
}

/** Runs a transaction of ranges only. */
export function* runReadTxn(
  chosen: ChosenTxn,
  engine: EngineView,
  revision: number,
  pace: TxnTimeSlice,
): Steps<TxnResponse> {
  const responses: ResponseOp[] = [];
  for (const operation of chosen.operations) {
    assert(operation.case === "range", "a read-only transaction has nothing but ranges");
    if (pace.isTurnOver()) yield;
    const response = yield* readRange(engine, operation.request, revision);
    pace.visited(keysVisited(operation.request, response.count));
    responses.push({ case: "range", response });
  }
  return { header: headerAt(revision), succeeded: chosen.succeeded, responses };
}
