/**
 * Keeps a few file descriptors in reserve, so that storage can open files even if connections have exhausted
 * the process's limit.
 */

import { close, closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "../errors.ts";

/**
 * Number of file descriptors that are kept in reserve for storage. Four operations may each need a file and
 * its directory: writing the write-ahead log, and writing, reading and removing a snapshot.
 */
const RESERVED_MAX = 8;
/**
 * Delay before a file operation is retried when the process has run out of file descriptors, including the
 * spare ones kept for storage, in milliseconds.
 */
const WAIT_MS = 50;
const WAITS_MAX = 200;
const REFILL_MS = 1_000;

const reserved: number[] = [];
let refilling: NodeJS.Timeout | undefined;

/**
 * Runs an operation that needs a file descriptor. If the process has none left, closes one of the spare
 * descriptors kept for this purpose and retries.
 *
 * @param runAsync - The operation in its normal, asynchronous form.
 * @param runSync - The same operation in synchronous form. The retry uses it, so that a new connection cannot
 *   take the freed descriptor first.
 */
export async function withDescriptor<T>(runAsync: () => Promise<T>, runSync: () => T): Promise<T> {
  if (reserved.length < RESERVED_MAX && refilling === undefined) refill();
  try {
    return await runAsync();
  } catch (error) {
    if (!isExhausted(error)) throw error;
  }
  for (let waits = 0; ; waits++) {
    const spare = reserved.pop();
    if (spare !== undefined) closeSync(spare);
    try {
      return runSync();
    } catch (error) {
      if (!isExhausted(error) || waits >= WAITS_MAX) throw error;
    } finally {
      // Refill the reserve immediately, because the operation may have closed its descriptor already.
      refill();
    }
    if (reserved.length === 0) await sleep(WAIT_MS);
  }
}

/**
 * Closes a file descriptor. If storage is short of spare descriptors, immediately reopens the freed one as a
 * spare, before a new connection can take it.
 */
export function closeDescriptor(descriptor: number): Promise<void> {
  if (refilling === undefined) {
    return new Promise((resolve, reject) => {
      close(descriptor, (error) => (error ? reject(error) : resolve()));
    });
  }
  return new Promise((resolve) => {
    closeSync(descriptor);
    refill();
    resolve();
  });
}

function isExhausted(error: unknown): boolean {
  const code = errorCode(error);
  return code === "EMFILE" || code === "ENFILE";
}

/**
 * Opens spare file descriptors for storage until there are enough. If the process runs out of descriptors
 * first, tries again later.
 */
function refill(): void {
  clearTimeout(refilling);
  refilling = undefined;
  try {
    while (reserved.length < RESERVED_MAX) reserved.push(openSync(devNull, "r"));
  } catch {
    refilling = setTimeout(refill, REFILL_MS).unref();
  }
}
