/** Determines what the operations of a write can add under a prefix, before its branches are chosen. */

import type { PutRequest, RequestOp } from "../../../codec/index.ts";
import { unreachable } from "../../../lib/assert.ts";
import type { ByteString } from "../../../lib/bytes.ts";

/** An upper bound on what a write adds to each number of a `PrefixUsage`. No field is negative. */
export interface Growth {
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyBytes: number;
}

export const noGrowth: Growth = { keys: 0, liveBytes: 0, historyBytes: 0 };

export function sumOf(left: Growth, right: Growth, sign: 1 | -1 = 1): Growth {
  return {
    keys: left.keys + sign * right.keys,
    liveBytes: left.liveBytes + sign * right.liveBytes,
    historyBytes: left.historyBytes + sign * right.historyBytes,
  };
}

/** Adds up the growth of the puts, taking the costlier branch of each transaction. Deletes earn no credit. */
export function growthOf(operations: readonly RequestOp[], ofPut: (put: PutRequest) => Growth): Growth {
  let total = noGrowth;
  for (const operation of operations) {
    if (operation.case === "put") total = sumOf(total, ofPut(operation.request));
    if (operation.case !== "txn") continue;
    const success = growthOf(operation.request.success, ofPut);
    const failure = growthOf(operation.request.failure, ofPut);
    total = sumOf(total, {
      keys: Math.max(success.keys, failure.keys),
      liveBytes: Math.max(success.liveBytes, failure.liveBytes),
      historyBytes: Math.max(success.historyBytes, failure.historyBytes),
    });
  }
  return total;
}

/** Returns the puts of all branches, appended to `puts`. */
export function putsOf(operations: readonly RequestOp[], puts: PutRequest[] = []): PutRequest[] {
  for (const operation of operations) {
    switch (operation.case) {
      case "put":
        puts.push(operation.request);
        break;
      case "txn":
        putsOf(operation.request.success, puts);
        putsOf(operation.request.failure, puts);
        break;
      case "range":
      case "deleteRange":
      case undefined:
        break;
      default:
        unreachable(operation);
    }
  }
  return puts;
}

/** Returns whether some choice of branches changes keys without putting any under one of `fullPrefixes`. */
export function canWriteOutside(
  operations: readonly RequestOp[],
  fullPrefixes: readonly ByteString[],
): boolean {
  return bestOutcomeOf(operations, fullPrefixes) === outcome.writes;
}

const outcome = { rejected: 0, reads: 1, writes: 2 } as const;

function bestOutcomeOf(operations: readonly RequestOp[], fullPrefixes: readonly ByteString[]): number {
  let best: number = outcome.reads;
  for (const operation of operations) {
    let own: number = operation.case === "deleteRange" ? outcome.writes : outcome.reads;
    if (operation.case === "put") {
      const { key } = operation.request;
      own = fullPrefixes.some((prefix) => key.startsWith(prefix)) ? outcome.rejected : outcome.writes;
    } else if (operation.case === "txn") {
      const { success, failure } = operation.request;
      own = Math.max(bestOutcomeOf(success, fullPrefixes), bestOutcomeOf(failure, fullPrefixes));
    }
    if (own === outcome.rejected) return own;
    best = Math.max(best, own);
  }
  return best;
}
