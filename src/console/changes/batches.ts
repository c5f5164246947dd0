/** Divides the reads and the writes of an undo into transactions that fit the member's limits, which the console does not know. */

import { hasCode } from "../api.ts";

/** The first limits on a transaction. They fit a member's default limits. */
const BATCH_KEYS_MAX = 128;
const BATCH_BYTES_MAX = 512 * 1024;

export function isTooLarge(error: unknown): boolean {
  return hasCode(error, "too-many-ops") || hasCode(error, "request-too-large");
}

/**
 * Sends the items of `queue` in order, and removes them. After an error, `queue` therefore has the items that remain.
 *
 * @param send - Sends one transaction, and returns the items that have to be sent again.
 */
export async function drain<T>(
  queue: T[],
  sizeOf: (item: T) => number,
  send: (batch: readonly T[]) => Promise<readonly T[]>,
): Promise<void> {
  for (let countMax = BATCH_KEYS_MAX; queue.length > 0; ) {
    let sizeBytes = 0;
    const batch = queue.slice(0, countMax).filter((item, index) => {
      sizeBytes += sizeOf(item);
      return index === 0 || sizeBytes <= BATCH_BYTES_MAX;
    });
    try {
      queue.splice(0, batch.length, ...(await send(batch)));
    } catch (error) {
      if (!isTooLarge(error) || batch.length === 1) throw error;
      countMax = Math.ceil(batch.length / 2);
    }
  }
}
