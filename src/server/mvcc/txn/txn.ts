/**
 * Executes a Txn request in three phases, as etcd does: evaluate the compares to choose the branches,
 * validate the chosen operations against the current state, then run them.
 */

import type { RequestOp, ResponseOp, TxnRequest, TxnResponse } from "../../../codec/index.ts";
import { assert, unreachable } from "../../../lib/assert.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { EngineView } from "../../storage/index.ts";
import type { Steps } from "../../util/time-slicing.ts";
import { fetch, readRange } from "../range/range-read.ts";
import { assertReadable, headerAt, type RevisionWindow } from "../revision.ts";
import type { LeaseDirectory } from "../types.ts";
import { CompareScan, holds } from "./compare.ts";
import { keysVisited, type VisitedBytes } from "./txn-budget.ts";
import type { TxnPrefetcher } from "./txn-prefetch.ts";
import {
  assertPuttable,
  copiedBytesOf,
  type WriteSteps,
  type WriteTransaction,
} from "./write-transaction.ts";

/**
 * Factor by which a transaction may examine more keys than a Range request before it yields to the event loop. A
 * transaction does less work per key.
 */
const VISITS_PER_READ = 2;
/**
 * Weight of one deleted key when measuring a transaction's work, to decide when to yield to the event loop.
 * Reading a key has weight 1.
 */
const KEYS_PER_DELETE = 20;

/** Tracks how much a transaction has read and deleted since it last yielded to the event loop. */
export class TxnTimeSlice {
  readonly #keysMax: number;
  #keys = 0;

  /**
   * Creates a counter of processed keys that tells a long transaction when to yield to the event loop.
   *
   * @param keysPerStep - How many keys a Range request reads before it yields. The transaction's limit is a
   *   multiple of this number.
   */
  constructor(keysPerStep: number) {
    this.#keysMax = VISITS_PER_READ * keysPerStep;
  }

  visited(keys: number): void {
    this.#keys += keys;
  }

  deleted(keys: number): void {
    this.#keys += keys * KEYS_PER_DELETE;
  }

  /**
   * Returns true, and resets the work counter, if the transaction has processed so many keys that it must
   * yield to the event loop.
   */
  isUsedUp(): boolean {
    if (this.#keys < this.#keysMax) return false;
    this.#keys = 0;
    return true;
  }
}

/**
 * A transaction whose branches have been chosen, with the operations to run in order. All compares, including
 * those of nested transactions, see the state before the transaction.
 */
export interface ChosenTxn {
  readonly succeeded: boolean;
  /**
   * Number of the transaction's conditions that were evaluated. Evaluation stops at the first false
   * condition. Conditions of nested transactions are not counted.
   */
  readonly comparesDone: number;
  readonly operations: readonly ChosenOperation[];
}

type ChosenOperation = Exclude<RequestOp, { case: "txn" | undefined }> | { case: "txn"; chosen: ChosenTxn };

/**
 * Evaluates a transaction's compares and chooses the success or failure branch, including in nested
 * transactions. Request validation limits the nesting depth, so the recursion is safe.
 *
 * @param visited - Limits the bytes that the compares visit. Omit it for a read, which does not delay writes.
 * @param prefetcher - Loads keys as the transaction needs them. Omit it if they were all loaded in advance.
 */
export function chooseTxn(
  request: TxnRequest,
  engine: EngineView,
  revision: number,
  timeSlice: TxnTimeSlice,
  visited?: VisitedBytes,
  prefetcher?: TxnPrefetcher,
): WriteSteps<ChosenTxn> {
  return choose(request, engine, revision, timeSlice, visited, prefetcher, 1);
}

function* choose(
  request: TxnRequest,
  engine: EngineView,
  revision: number,
  timeSlice: TxnTimeSlice,
  visited: VisitedBytes | undefined,
  prefetcher: TxnPrefetcher | undefined,
  depth: number,
): WriteSteps<ChosenTxn> {
  assert(
    depth <= limits.txnDepthMax,
    "a transaction that is nested too deeply should have been rejected by request validation",
  );
  let comparesDone = 0;
  let succeeded = true;
  for (const condition of request.compare) {
    comparesDone++;
    if (prefetcher === undefined) {
      if (timeSlice.isUsedUp()) yield;
      const interval = { start: condition.key, end: condition.rangeEnd };
      const { records } = yield* fetch(engine, interval, revision, 0);
      timeSlice.visited(records.length);
      const scan = visited && new CompareScan(condition, visited);
      scan?.add(records);
      succeeded = scan?.isTrue ?? holds(condition, records);
    } else succeeded = yield* prefetcher.holds(condition);
    if (!succeeded) break;
  }
  const operations: ChosenOperation[] = [];
  for (const operation of succeeded ? request.success : request.failure) {
    assert(
      operation.case !== undefined,
      "a transaction with an empty operation should have been rejected by request validation",
    );
    if (operation.case === "txn") {
      const chosen = yield* choose(
        operation.request,
        engine,
        revision,
        timeSlice,
        visited,
        prefetcher,
        depth + 1,
      );
      operations.push({ case: "txn", chosen });
    } else {
      operations.push(operation);
    }
  }
  return { succeeded, comparesDone, operations };
}

/** Throws the RequestError quotaExceeded if a chosen operation puts a key under one of the prefixes. */
export function assertNoPutUnder(prefixes: readonly ByteString[], chosen: ChosenTxn): void {
  for (const operation of chosen.operations) {
    if (operation.case === "txn") assertNoPutUnder(prefixes, operation.chosen);
    else if (operation.case === "put" && prefixes.some((prefix) => operation.request.key.startsWith(prefix)))
      throw new RequestError("quotaExceeded");
  }
}

/**
 * Checks that the revisions, leases and keys that a transaction's selected operations require are available.
 * Otherwise throws a RequestError for the first that is not: compacted, futureRevision, leaseNotFound or
 * keyNotFound. Call this before the transaction changes anything.
 *
 * @returns The total size of the stored values that the puts with `ignore_value` copy, in bytes.
 */
export function* assertRunnable(
  chosen: ChosenTxn,
  engine: EngineView,
  leases: LeaseDirectory,
  window: RevisionWindow,
  prefetcher?: TxnPrefetcher,
): WriteSteps<number> {
  let copiedBytes = 0;
  for (const operation of chosen.operations) {
    switch (operation.case) {
      case "range":
        // Only revision 0 skips the check. Unlike in a plain Range, a negative revision can be rejected as
        // compacted.
        if (operation.request.revision !== 0) assertReadable(operation.request.revision, window);
        break;
      case "put":
        if (prefetcher !== undefined) yield* prefetcher.beforeChecking(operation.request);
        assertPuttable(operation.request, engine, leases);
        copiedBytes += copiedBytesOf(operation.request, engine);
        break;
      case "txn":
        copiedBytes += yield* assertRunnable(operation.chosen, engine, leases, window, prefetcher);
        break;
      case "deleteRange":
        break;
      default:
        unreachable(operation);
    }
  }
  return copiedBytes;
}

/**
 * Runs the operations in the selected branches of a Txn request as one atomic write. The response of each
 * put, range and delete carries the revision that the operation saw or created.
 *
 * @param isAwaited - Whether a client waits for the response. If not, Range operations are skipped.
 */
export function* runTxn(
  chosen: ChosenTxn,
  writes: WriteTransaction,
  timeSlice: TxnTimeSlice,
  visited: VisitedBytes,
  isAwaited: boolean,
  prefetcher?: TxnPrefetcher,
): WriteSteps<TxnResponse> {
  const responses = yield* runAll(chosen, writes, timeSlice, visited, isAwaited, prefetcher);
  return { header: headerAt(writes.revision), succeeded: chosen.succeeded, responses };
}

function* runAll(
  chosen: ChosenTxn,
  writes: WriteTransaction,
  timeSlice: TxnTimeSlice,
  visited: VisitedBytes,
  isAwaited: boolean,
  prefetcher: TxnPrefetcher | undefined,
): WriteSteps<ResponseOp[]> {
  const responses: ResponseOp[] = [];
  const from = prefetcher ?? writes;
  for (const [at, operation] of chosen.operations.entries()) {
    switch (operation.case) {
      case "range": {
        if (!isAwaited || prefetcher?.isResponseTruncated || !visited.admitsRange()) break;
        if (timeSlice.isUsedUp()) yield;
        const response = yield* from.range(operation.request, visited);
        timeSlice.visited(keysVisited(operation.request, response.count));
        responses.push({ case: "range", response });
        break;
      }
      case "put": {
        const { request } = operation;
        const response =
          prefetcher === undefined
            ? writes.put(request)
            : yield* prefetcher.put(chosen.operations, at, request);
        responses.push({ case: "put", response });
        break;
      }
      case "deleteRange": {
        if (timeSlice.isUsedUp()) yield;
        const response = yield* from.deleteRange(operation.request);
        timeSlice.deleted(response.deleted);
        responses.push({ case: "deleteRange", response });
        break;
      }
      case "txn": {
        const inner = yield* runAll(operation.chosen, writes, timeSlice, visited, isAwaited, prefetcher);
        const { succeeded } = operation.chosen;
        // The response of a nested transaction has an empty header.
        responses.push({ case: "txn", response: { header: headerAt(0), succeeded, responses: inner } });
        break;
      }
      default:
        unreachable(operation);
    }
  }
  return responses;
}

/** Runs a transaction that has only range reads in its selected branch. */
export function* runReadTxn(
  chosen: ChosenTxn,
  engine: EngineView,
  revision: number,
  timeSlice: TxnTimeSlice,
): Steps<TxnResponse> {
  const responses: ResponseOp[] = [];
  for (const operation of chosen.operations) {
    assert(
      operation.case === "range",
      "a transaction that is executed as read-only contains an operation other than a range read",
    );
    if (timeSlice.isUsedUp()) yield;
    const response = yield* readRange(engine, operation.request, revision);
    timeSlice.visited(keysVisited(operation.request, response.count));
    responses.push({ case: "range", response });
  }
  return { header: headerAt(revision), succeeded: chosen.succeeded, responses };
}
