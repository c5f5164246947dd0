/** Groups the operations of a plan or a mirror into transactions that fit the limits of the server. */

import type { HistoryStore } from "../history/index.ts";
import { limits } from "../lib/limits.ts";

/**
 * Maximum total size of the keys and values that are combined in one transaction, in bytes. It leaves room for
 * the request's header. A larger item is sent on its own.
 */
export const BATCH_BYTES = limits.requestSizeBytesMax - 16 * 1024;

/** The limits of one batch. */
interface BatchLimits {
  readonly countMax: number;
  readonly bytesMax: number;
}

/**
 * Calls `send` with consecutive batches of `items`, one at a time. A server does not publish its limits, so
 * batches start within the default limits, and are halved if the server rejects one as too large. The rejection
 * of a single item is thrown. The items of the next batch are read while `send` waits for the server.
 *
 * @param areJoined - Returns whether two adjacent items belong in one batch. They are separated only if their run exceeds a batch.
 */
export async function inBatches<T>(
  failureOf: HistoryStore["failureOf"],
  items: Iterable<T>,
  sizeBytesOf: (item: T) => number,
  send: (batch: readonly T[]) => Promise<void>,
  countMax: number = limits.txnOpsMax,
  areJoined: (left: T, right: T) => boolean = () => false,
): Promise<void> {
  let batchLimits: BatchLimits = { countMax, bytesMax: BATCH_BYTES };
  const iterator = items[Symbol.iterator]();
  /** The items that have been read and not accepted by the server. Those of a rejected batch stay here. */
  const queue: T[] = [];
  let readFailure: { readonly error: unknown } | undefined;
  const readAhead = (): void => {
    const { countMax, bytesMax } = batchLimits;
    try {
      fillQueue(queue, iterator, sizeBytesOf, { countMax: 2 * countMax, bytesMax: 2 * bytesMax });
    } catch (error) {
      // The batch in flight must end first, so that its outcome is known.
      readFailure = { error };
    }
  };
  for (;;) {
    if (readFailure) throw readFailure.error;
    fillQueue(queue, iterator, sizeBytesOf, batchLimits);
    if (queue.length === 0) return;
    const fitting = measureBatch(queue, sizeBytesOf, batchLimits);
    const count = countBeforeRun(queue, fitting.count, areJoined);
    // A request leaves the process only in a later turn of the event loop. Reading before that would delay it.
    const timer = setTimeout(readAhead, 0);
    try {
      await send(queue.slice(0, count));
      queue.splice(0, count);
    } catch (error) {
      const { kind } = failureOf(error);
      if (count === 1 || (kind !== "tooMany" && kind !== "tooLarge")) throw error;
      batchLimits = {
        ...batchLimits,
        ...(kind === "tooMany" ? { countMax: fitting.count >> 1 } : { bytesMax: fitting.bytes >> 1 }),
      };
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Reads items until the queue has enough for a batch, and the next item. It reads no further, because all items may not fit in memory. */
function fillQueue<T>(
  queue: T[],
  iterator: Iterator<T>,
  sizeBytesOf: (item: T) => number,
  { countMax, bytesMax }: BatchLimits,
): void {
  let queuedBytes = queue.reduce((sum, item) => sum + sizeBytesOf(item), 0);
  while (queue.length <= countMax && queuedBytes <= bytesMax) {
    const next = iterator.next();
    if (next.done) return;
    queue.push(next.value);
    queuedBytes += sizeBytesOf(next.value);
  }
}

/** Shortens a batch that would end within a run of joined items, unless it starts with that run. */
function countBeforeRun<T>(
  queue: readonly T[],
  count: number,
  areJoined: (left: T, right: T) => boolean,
): number {
  let end = count;
  while (end > 0 && end < queue.length && areJoined(queue[end - 1] as T, queue[end] as T)) end--;
  return end || count;
}

/** Returns the number and the size of the items in the next batch. The first item is included even if it is too large. */
function measureBatch<T>(
  queue: readonly T[],
  sizeBytesOf: (item: T) => number,
  { countMax, bytesMax }: BatchLimits,
): { readonly count: number; readonly bytes: number } {
  let count = 0;
  let bytes = 0;
  for (const item of queue) {
    const itemBytes = sizeBytesOf(item);
    if (count > 0 && (count >= countMax || bytes + itemBytes > bytesMax)) break;
    count++;
    bytes += itemBytes;
  }
  return { count, bytes };
}
