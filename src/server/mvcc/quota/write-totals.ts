/**
 * Counts what the store has written, and bounds the puts with `ignore_value` by that count. Such a put stores another
 * copy of the key's value, so its size is known only when it is applied. See "Writes near the quota" in
 * ../../node/DESIGN.md.
 */

import type { RequestOp } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";

/** Returns whether any branch of the operations has a put with `ignore_value`. */
export function copiesValues(operations: readonly RequestOp[]): boolean {
  for (const operation of operations) {
    if (operation.case === "put" && operation.request.ignoreValue) return true;
    if (operation.case !== "txn") continue;
    if (copiesValues(operation.request.success) || copiesValues(operation.request.failure)) return true;
  }
  return false;
}

/** The rejection of a write whose copies do not fit in the space that was free when it was proposed. */
export class NoSpaceForCopies extends RequestError {
  readonly copiedBytes: number;

  constructor(copiedBytes: number) {
    super("noSpace");
    this.copiedBytes = copiedBytes;
  }
}

/** The totals of all committed writes. A compaction does not lower them. */
export class WriteTotals {
  /** Number of records that this process has written. */
  records = 0;
  /** Size of the records as the quota counts it. Snapshots contain it, so it is equal on all members. */
  bytes = 0n;
  /** The limit on `bytes` for the copies of the next write, or 0n for none. The state machine sets it before each command. */
  bytesMax = 0n;

  add({ count, sizeBytes }: { readonly count: number; readonly sizeBytes: number }): void {
    this.records += count;
    this.bytes += BigInt(sizeBytes);
  }

  /** Throws NoSpaceForCopies if copies of this size would exceed `bytesMax`. Call this before the write's first change. */
  assertMayCopy(copiedBytes: number): void {
    if (copiedBytes > 0 && this.bytesMax > 0n && this.bytes + BigInt(copiedBytes) > this.bytesMax)
      throw new NoSpaceForCopies(copiedBytes);
  }
}
