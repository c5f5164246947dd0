/**
 * Validates requests before they are proposed or, for reads, executed. The checks run in etcd's order, so
 * that a request with several faults gets the same error. Compaction requests are not checked here, because
 * their revision is checked against the store when they are applied.
 */

import {
  type DeleteRangeRequest,
  nestedOpsMax,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  sortOrder,
  sortTarget,
  type TxnRequest,
} from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { assertNoDuplicates } from "./txn/write-set.ts";

/** Validates a Range request. Throws the RequestError emptyKey or invalidSortOption. */
export function assertValidRange(request: RangeRequest): void {
  assertKey(request.key);
  if (!isOneOf(request.sortOrder, sortOrder) || !isOneOf(request.sortTarget, sortTarget)) {
    throw new RequestError("invalidSortOption");
  }
}

/**
 * Validates a request to RangeStream, the streaming variant of Range. Throws RequestError if the key is empty
 * or a sort option is invalid. Also throws if the request filters by revision, or if it sets a sort order and
 * that order is not ascending by key.
 */
export function assertValidRangeStream(request: RangeRequest): void {
  assertValidRange(request);
  const isInKeyOrder =
    request.sortOrder === sortOrder.none ||
    (request.sortOrder === sortOrder.ascend && request.sortTarget === sortTarget.key);
  if (!isInKeyOrder) throw new RequestError("rangeStreamSort");
  if (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  ) {
    throw new RequestError("rangeStreamFilter");
  }
}

/** Validates a Put request. Throws the RequestError emptyKey, valueProvided or leaseProvided. */
export function assertValidPut(request: PutRequest): void {
  assertKey(request.key);
  if (request.ignoreValue && request.value !== EMPTY) throw new RequestError("valueProvided");
  if (request.ignoreLease && request.lease !== 0n) throw new RequestError("leaseProvided");
}

/** Validates a DeleteRange request. Throws the RequestError emptyKey. */
export function assertValidDeleteRange(request: DeleteRangeRequest): void {
  assertKey(request.key);
}

/**
 * Validates a Txn request. Throws RequestError if the transaction has too many comparisons or operations, is
 * nested too deeply or has conflicting writes to a key. Also throws if a key is empty, or if an operation is
 * empty or invalid.
 */
export function assertValidTxn(request: TxnRequest, operationsMax: number): void {
  assertTxnShape(request, operationsMax, limits.txnDepthMax);
  if (operationsIn(request) > nestedOpsMax(operationsMax)) throw new RequestError("tooManyOps");
  assertNoDuplicates(request);
}

/** Returns the number of operations in a transaction, including nested ones. */
function operationsIn({ success, failure }: TxnRequest): number {
  let count = success.length + failure.length;
  for (const operations of [success, failure])
    for (const operation of operations)
      if (operation.case === "txn") count += operationsIn(operation.request);
  return count;
}

/**
 * Validates a transaction and its nested transactions. The number of comparisons, and of operations in each
 * branch, must not exceed the operation limit. For nested transactions, the limit is reduced by the largest
 * of these three numbers.
 */
function assertTxnShape(request: TxnRequest, operationsMax: number, levelsLeft: number): void {
  if (levelsLeft === 0) throw new RequestError("tooManyOps");
  const count = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (count > operationsMax) throw new RequestError("tooManyOps");
  for (const condition of request.compare) assertKey(condition.key);
  for (const operation of request.success) assertValidOperation(operation, operationsMax - count, levelsLeft);
  for (const operation of request.failure) assertValidOperation(operation, operationsMax - count, levelsLeft);
}

function assertValidOperation(operation: RequestOp, operationsMax: number, levelsLeft: number): void {
  if (operation.case === undefined) throw new RequestError("keyNotFound");
  if (operation.case === "range") assertValidRange(operation.request);
  else if (operation.case === "put") assertValidPut(operation.request);
  else if (operation.case === "deleteRange") assertValidDeleteRange(operation.request);
  else assertTxnShape(operation.request, operationsMax, levelsLeft - 1);
}

/**
 * Returns true if a transaction's success and failure branches contain only Range operations. Such a
 * read-only transaction does not go through the Raft log.
 */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  return request.success.every(isRange) && request.failure.every(isRange);
}

/**
 * Returns whether a transaction has at least one operation and all are serializable ranges, so that it needs
 * no quorum. A transaction with only compares is linearizable here, whereas etcd lets a lagging member serve
 * it.
 */
export function isSerializableTxn(request: TxnRequest): boolean {
  const { success, failure } = request;
  if (success.length + failure.length === 0) return false;
  return success.every(isSerializableRange) && failure.every(isSerializableRange);
}

function isRange(operation: RequestOp): boolean {
  return operation.case === "range";
}

function isSerializableRange(operation: RequestOp): boolean {
  return operation.case === "range" && operation.request.serializable;
}

function assertKey(key: ByteString): void {
  if (key === EMPTY) throw new RequestError("emptyKey");
}

function isOneOf(value: number, members: Readonly<Record<string, number>>): boolean {
  return Object.values(members).includes(value);
}
