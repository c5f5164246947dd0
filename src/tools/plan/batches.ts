/** Groups the operations of a plan or a mirror into transactions that fit the limits of the server. */

import type { MetaStoreError } from "../../client/index.ts";
import { limits } from "../../lib/limits.ts";
import { isTooLarge } from "../cli/errors/error-report.ts";

/**
 * Maximum total size of the keys and values that are combined in one transaction, in bytes. It leaves room for
 * the request's header. A larger item is sent on its own.
 */
export const BATCH_BYTES = limits.requestSizeBytesMax - 16 * 1024;

/**
 * Calls `send` with consecutive batches of `items`, one at a time. A server does not publish its limits, so
 * batches start within the default limits, and are halved if the server rejects one as too large. The rejection
 * of a single item is thrown.
 */
export async function inBatches<T>(
  items: Iterable<T>,
  sizeBytesOf: (item: T) => number,
  send: (batch: readonly T[]) => Promise<void>,
): Promise<void> {
  let countMax: number = limits.txnOpsMax;
  let bytesMax = BATCH_BYTES;
  const iterator = items[Symbol.iterator]();
  const queue: T[] = [];
  for (;;) {
    let queuedBytes = queue.reduce((sum, item) => sum + sizeBytesOf(item), 0);
    while (queue.length < countMax && queuedBytes <= bytesMax) {
      const next = iterator.next();
      if (next.done) break;
      queue.push(next.value);
      queuedBytes += sizeBytesOf(next.value);
    }
    if (queue.length === 0) return;
    let count = 1;
    let bytes = sizeBytesOf(queue[0]!);
    while (count < Math.min(countMax, queue.length) && bytes + sizeBytesOf(queue[count]!) <= bytesMax) {
      bytes += sizeBytesOf(queue[count++]!);
    }
    try {
      await send(queue.slice(0, count));
      queue.splice(0, count);
    } catch (caught) {
      const error = caught as MetaStoreError;
      if (count === 1 || !("etcdCode" in error)) throw error;
      if (error.etcdCode === "tooManyOps" || error.etcdCode === "responseTooLarge") countMax = count >> 1;
      else if (isTooLarge(error)) bytesMax = bytes >> 1;
      else throw error;
    }
  }
}
