/**
 * Estimates how many bytes a request adds to the store. The estimate is checked against the storage quota.
 */

import type { PutRequest, RequestOp, TxnRequest } from "../../../codec/index.ts";
import { limits } from "../../../lib/limits.ts";

/** Approximate memory use of one lease and of one alarm, in bytes. These amounts count against the storage quota. */
export const leaseCostBytes = 300;
export const alarmCostBytes = 200;

/**
 * Returns the number of bytes that a put with a note and an operation of `labelBytes` bytes counts against the quota. With
 * `ignore_value`, the stored value is left out, and write-totals.ts accounts for it.
 */
export function putCost(request: PutRequest, labelBytes = 0): number {
  return limits.recordOverheadBytes + request.key.length + request.value.length + labelBytes;
}

/**
 * Returns the number of bytes that a transaction counts against the quota: the cost of its more expensive
 * branch, including nested transactions. This runs before validation, so it ignores levels beyond
 * limits.txnDepthMax, which validation rejects.
 */
export function txnCost(request: TxnRequest, labelBytes = 0): number {
  return costAt(request, 1, labelBytes);
}

function costAt(request: TxnRequest, depth: number, labelBytes: number): number {
  if (depth > limits.txnDepthMax) return 0;
  return Math.max(
    branchCost(request.success, depth, labelBytes),
    branchCost(request.failure, depth, labelBytes),
  );
}

function branchCost(operations: readonly RequestOp[], depth: number, labelBytes: number): number {
  let cost = 0;
  for (const operation of operations) cost += operationCost(operation, depth, labelBytes);
  return cost;
}

function operationCost(operation: RequestOp, depth: number, labelBytes: number): number {
  switch (operation.case) {
    case "put":
      return putCost(operation.request, labelBytes);
    case "txn":
      return costAt(operation.request, depth + 1, labelBytes);
    case "range":
    case "deleteRange":
    case undefined:
      return 0;
  }
}
