/**
 * Bounds the memory used by concurrent reads from the disk engine. The size of a record is unknown until it
 * is loaded, so each read first reserves memory for the worst case.
 */

import type { RangeRequest, TxnRequest } from "../../../../codec/index.ts";
import { ByteSemaphore } from "../../../../lib/async/byte-semaphore.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { perMember } from "../../per-member.ts";
import { responseBudgetOf } from "../../transport/response-budget.ts";
import { BATCH_BYTES, LARGE_BYTES } from "../shared/chunked-encoder.ts";

/**
 * Number of key-value pairs that a range read may load from disk before it can check how much memory they
 * take.
 */
const LIST_KEYS_UNSEEN = 16;

/**
 * A member's memory budgets for reads in progress. They are separate so that single-key reads do not wait
 * behind range reads.
 */
const budgetsOf = perMember(() => ({
  forKey: new ByteSemaphore(limits.loadedResponseBytesMax),
  forLists: new ByteSemaphore(limits.loadedResponseBytesMax),
}));

interface DiskRead<T> {
  /**
   * Number of values that this read may load from disk before it can check their size. The read reserves
   * enough memory for that many values of the maximum size.
   */
  readonly keyCount: number;
  /** Maximum size of a value, in bytes. */
  readonly valueBytesMax: number;
  /** Performs the read. Throws RequestError if it would load more than `loadedBytesMax` bytes. */
  read(loadedBytesMax: number): MaybePromise<T>;
}

interface DiskResponse<T> extends DiskRead<T> {
  encode(response: T): MaybePromise<Buffer>;
  /**
   * Repeats a read whose result was too large to load alongside other reads. Such reads are queued and run
   * one at a time, and only the storage engine's own size limit applies to them.
   */
  readAlone(): Promise<Buffer>;
}

/**
 * Reads the data for a client request from disk and encodes the response. If the data would take too much
 * memory while other reads are running, the read is retried in a queue that runs one read at a time.
 */
export async function respondFromDisk<T>(clock: Clock, diskRead: DiskResponse<T>): Promise<Buffer> {
  const response = await readFromDisk(clock, diskRead);
  return response === undefined ? diskRead.readAlone() : diskRead.encode(response);
}

/**
 * Reserves memory for a disk read, waiting until enough is available, and then performs the read. Returns
 * undefined if the data is too large to hold in memory while other reads are running.
 */
export async function readFromDisk<T>(
  clock: Clock,
  { keyCount, valueBytesMax, read }: DiskRead<T>,
): Promise<T | undefined> {
  const isOneKey = keyCount === 1;
  const budgets = budgetsOf(clock);
  const budget = isOneKey ? budgets.forKey : budgets.forLists;
  const reservedBytes = keyCount * valueBytesMax;
  await budget.acquire(reservedBytes);
  try {
    // While the budget for unread responses is exhausted, a large result would only wait in memory, so it is
    // not loaded.
    const bytesMax = responseBudgetOf(clock).isFull
      ? LARGE_BYTES
      : isOneKey
        ? Number.POSITIVE_INFINITY
        : BATCH_BYTES;
    return await read(bytesMax);
  } catch (error) {
    if (error instanceof RequestError && error.code === "responseTooLarge") return undefined;
    throw error;
  } finally {
    budget.release(reservedBytes);
  }
}

/**
 * Returns how many values a range request may load from disk before their total size can be checked. Memory
 * must be reserved for that many.
 */
export function unseenKeys({ rangeEnd }: RangeRequest): number {
  return rangeEnd === EMPTY ? 1 : LIST_KEYS_UNSEEN;
}

/**
 * Returns how many values a read-only transaction may load from disk before it can check their size, so that
 * memory can be reserved for them. The count covers the comparisons and both the success and failure
 * branches.
 */
export function unseenKeysOfTxn({ compare, success, failure }: TxnRequest): number {
  let count = compare.length;
  for (const operation of [...success, ...failure]) {
    if (operation.case === "txn") count += unseenKeysOfTxn(operation.request);
    else if (operation.case === "range") count += unseenKeys(operation.request);
  }
  return count;
}
