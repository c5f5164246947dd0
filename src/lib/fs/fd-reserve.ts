/**
 * Keeps a few file descriptors in reserve, so that storage can open files even if connections have exhausted
 * the process's limit.
 */

import { close, closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "../errors.ts";

/**
 * Number of file descriptors in reserve: one each for the WAL and for snapshots being written, read and
 * removed, plus one for the directory of each.
 */
const RESERVED_MAX = 8;
/**
 * Delay before an operation is retried if no file descriptor is free and the reserve is empty too, in
 * milliseconds.
 */
const WAIT_MS = 50;
const WAITS_MAX = 200;
const REFILL_MS = 1_000;

const reserved: number[] = [];
let refilling: NodeJS.Timeout | undefined;

/**
 * Runs an operation that needs a file descriptor. If the process has none left, releases one from the reserve
 * and retries.
 *
 * @param runAsync - The operation in its normal, asynchronous form.
 * @param runSync - The same operation in synchronous form, so that no new connection can take the released
 *   descriptor first.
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
 * Closes a descriptor. If the reserve is not full, refills it synchronously, before a new connection can take
 * the descriptor.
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

/** Refills the reserve as far as possible, and schedules another attempt if it is still not full. */
function refill(): void {
  clearTimeout(refilling);
  refilling = undefined;
  try {
    while (reserved.length < RESERVED_MAX) reserved.push(openSync(devNull, "r"));
  } catch {
    refilling = setTimeout(refill, REFILL_MS).unref();
  }
}
