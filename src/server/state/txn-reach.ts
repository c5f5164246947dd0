/** Keeps the reads of a transaction within the reach of its user. ../auth/DESIGN.md has the rule under "The reach into history". */

import type { RangeRequest, RequestOp, TxnRequest } from "../../codec/index.ts";
import { ALWAYS_COMPACTED } from "../mvcc/index.ts";

/**
 * Returns a transaction in which the reads that `isWithheld` selects name a compacted revision. As after a real compaction, the
 * transaction then fails before it changes anything, and only if it takes a branch with such a read.
 */
export function withholdReads(request: TxnRequest, isWithheld: (range: RangeRequest) => boolean): TxnRequest {
  const withhold = (operation: RequestOp): RequestOp => {
    if (operation.case === "txn")
      return { case: "txn", request: withholdReads(operation.request, isWithheld) };
    if (operation.case !== "range" || !isWithheld(operation.request)) return operation;
    return { case: "range", request: { ...operation.request, revision: ALWAYS_COMPACTED } };
  };
  return {
    compare: request.compare,
    success: request.success.map(withhold),
    failure: request.failure.map(withhold),
  };
}
