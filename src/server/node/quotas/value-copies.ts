/**
 * Accounts for puts with `ignore_value`. Such a put stores another copy of the key's value, so the size of its request
 * says nothing about what it adds to the store. See "Writes near the quota" in ../DESIGN.md.
 */

import type { PutRequest, RequestOp } from "../../../codec/index.ts";
import { ByteSemaphore } from "../../../lib/async/byte-semaphore.ts";
import type { Cancellable } from "../../../lib/async/wait-list.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { MemberNode } from "../node.ts";
import { growthOf, noGrowth, putsOf } from "./growth.ts";

/** Returns whether any branch of the operations has a put with `ignore_value`. */
export function copiesValues(operations: readonly RequestOp[]): boolean {
  for (const operation of operations) {
    if (operation.case === "put" && operation.request.ignoreValue) return true;
    if (operation.case !== "txn") continue;
    if (copiesValues(operation.request.success) || copiesValues(operation.request.failure)) return true;
  }
  return false;
}

/** Limits the bytes that this member's proposals in flight can copy. */
export class ValueCopies {
  readonly #node: MemberNode;
  readonly #inFlight: ByteSemaphore;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#inFlight = new ByteSemaphore(node.settings.memory.proposalBytes);
  }

  /**
   * Waits until the write may join the proposals in flight, and then calls `propose`. Each copy counts as a value of
   * the maximum size until `propose` settles, because an earlier proposal may still replace the value.
   *
   * @param costBytes - What the write adds to the store apart from the copies.
   * @param propose - Receives the cost including the copies, and must check it against the quota.
   * @throws RequestError `timeout` if the call is cancelled while it waits, or `requestTooLarge`.
   */
  async admit<T>(
    operations: readonly RequestOp[],
    costBytes: number,
    call: Cancellable,
    propose: (costBytes: number) => Promise<T>,
  ): Promise<T> {
    const node = this.#node;
    const worstBytes = copiedBytesOf(operations, () => node.settings.requestSizeBytesMax);
    if (!(await this.#inFlight.acquire(worstBytes, call))) throw new RequestError("timeout");
    try {
      if (worstBytes > node.settings.memory.proposalBytes)
        await this.#assertFitsOnEachMember(operations, worstBytes);
      const worstCost = costBytes + worstBytes;
      const isFarFromQuota =
        node.chargedBytes + worstCost < node.quotaBytes && !node.writeThrottle.mustWait(worstCost);
      return await propose(isFarFromQuota ? worstCost : costBytes + (await this.#storedBytesOf(operations)));
    } finally {
      this.#inFlight.release(worstBytes);
    }
  }

  /**
   * Rejects a write that copies more than the budget, unless the quota also has space for one like it on every other member.
   * Each member grants the same free space. A write that does not even fit once is left to the quota, which raises the alarm.
   */
  async #assertFitsOnEachMember(operations: readonly RequestOp[], worstBytes: number): Promise<void> {
    const node = this.#node;
    const fits = (bytes: number): boolean => node.chargedBytes + bytes < node.quotaBytes;
    const members = node.state.membership.size;
    if (fits(members * worstBytes)) return;
    const bytes = await this.#storedBytesOf(operations);
    if (bytes > node.settings.memory.proposalBytes && fits(bytes) && !fits(members * bytes))
      throw new RequestError("requestTooLarge");
  }

  /** Returns what the operations would copy if they were applied now. The disk engine loads one value at a time. */
  async #storedBytesOf(operations: readonly RequestOp[]): Promise<number> {
    const { kv } = this.#node;
    const sizes = new Map<ByteString, number>();
    for (const { key, ignoreValue } of putsOf(operations))
      if (ignoreValue && !sizes.has(key))
        sizes.set(key, (await kv.changeAt(key, kv.currentRevision))?.value.length ?? 0);
    return copiedBytesOf(operations, ({ key }) => sizes.get(key) ?? 0);
  }
}

function copiedBytesOf(operations: readonly RequestOp[], valueBytesOf: (put: PutRequest) => number): number {
  return growthOf(operations, (put) =>
    put.ignoreValue ? { ...noGrowth, historyBytes: valueBytesOf(put) } : noGrowth,
  ).historyBytes;
}
