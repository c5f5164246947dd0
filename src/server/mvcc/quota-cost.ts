/**
 * Estimates how many bytes a request adds to the store. The estimate is checked against the storage quota.
 */

import type { PutRequest, RequestOp, TxnRequest } from "../../codec/index.ts";
import { limits } from "../../lib/limits.ts";

/** Bytes that a record counts against the quota in addition to its key and value. */
const RECORD_COST_BYTES = 256;

/** Approximate memory use of one lease and of one alarm, in bytes. These amounts count against the storage quota. */
export const leaseCostBytes = 300;
export const alarmCostBytes = 200;

/** Returns the number of bytes that a put counts against the quota. */
export function putCost(request: PutRequest): number {
  return RECORD_COST_BYTES + request.key.length + request.value.length;
}

/**
 * Returns the number of bytes that a transaction counts against the quota: the cost of its more expensive
 * branch, including nested transactions. This runs before validation, so it ignores levels beyond
 * limits.txnDepthMax, which validation rejects.
 */
export function txnCost(request: TxnRequest): number {
  return costAt(request, 1);
}

function costAt(request: TxnRequest, depth: number): number {
  if (depth > limits.txnDepthMax) return 0;
  return Math.max(branchCost(request.success, depth), branchCost(request.failure, depth));
}

function branchCost(operations: readonly RequestOp[], depth: number): number {
  let cost = 0;
  for (const operation of operations) cost += operationCost(operation, depth);
  return cost;
}

function operationCost(operation: RequestOp, depth: number): number {
  switch (operation.case) {
    case "put":
      return putCost(operation.request);
    case "txn":
      return costAt(operation.request, depth + 1);
    case "range":
    case "deleteRange":
    case undefined:
      return 0;
  }
}
