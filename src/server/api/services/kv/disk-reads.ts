/** Limits the memory that concurrent reads from disk use. Each read reserves memory before it starts. */

import type { RangeRequest, TxnRequest } from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import type { ByteSemaphore } from "../../../util/byte-semaphore.ts";
import type { MaybePromise } from "../../../util/maybe-promise.ts";
import type { Cancellable } from "../../../util/wait-list.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { BATCH_BYTES, LARGE_BYTES } from "../shared/chunked-encoder.ts";

/** A read of a key range from disk reserves memory for this many maximum-size values before it starts. */
const LIST_KEYS_UNSEEN = 16;

interface DiskRead<T> {
  readonly call: Cancellable;
  /**
   * Number of values for which this disk read reserves memory in advance. A value's size is unknown until it
   * is loaded, so the maximum size is assumed for each.
   */
  readonly keyCount: number;
  /** Maximum size of a value, in bytes. */
  readonly valueBytesMax: number;
  /** Performs the read. Throws RequestError if it would load more than `loadedBytesMax` bytes. */
  read(loadedBytesMax: number): MaybePromise<T>;
}

interface DiskResponse<T, Encoded> extends DiskRead<T> {
  encode(response: T): MaybePromise<Encoded>;
  /**
   * Repeats a disk read whose result was too large to load concurrently with other reads. The repeated read
   * waits in a queue for large responses.
   */
  readAlone(): Promise<Encoded>;
}

/**
 * Reads the data for a client request from disk and encodes the response. If the result turns out to be
 * large, the read is repeated in a queue that limits memory use.
 */
export async function respondFromDisk<T, Encoded>(
  memory: ClientMemory,
  diskRead: DiskResponse<T, Encoded>,
): Promise<Encoded> {
  const response = await readFromDisk(memory, diskRead);
  return response === undefined ? diskRead.readAlone() : diskRead.encode(response);
}

/**
 * Waits until memory can be reserved for a disk read, and then performs the read. Returns undefined if the
 * result is too large to load concurrently with other reads.
 */
export async function readFromDisk<T>(
  memory: ClientMemory,
  { call, keyCount, valueBytesMax, read }: DiskRead<T>,
): Promise<T | undefined> {
  const isOneKey = keyCount === 1;
  const budget = isOneKey ? memory.diskReads.keys : memory.diskReads.lists;
  const reservedBytes = keyCount * valueBytesMax;
  if (!(await budget.acquire(reservedBytes, call))) throw cancelled();
  try {
    // While the budget for unread responses is exhausted, a large result would only wait in memory, so it is
    // not loaded.
    const bytesMax = memory.responses.isOverdrawn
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

/** Runs `read` after reserving `reservedBytes` in `budget`. `read` must not hold more than that. */
export async function withDiskReadBudget<T>(
  budget: ByteSemaphore,
  call: Cancellable,
  reservedBytes: number,
  read: () => Promise<T>,
): Promise<T> {
  if (!(await budget.acquire(reservedBytes, call))) throw cancelled();
  try {
    return await read();
  } finally {
    budget.release(reservedBytes);
  }
}

function cancelled(): StatusError {
  return new StatusError(grpcCode.canceled, "context canceled");
}

/**
 * Returns the number of values for which a range request must reserve memory before it reads from disk: 1 for
 * a single key, and a fixed number for a range of keys.
 */
export function unseenKeys({ rangeEnd }: RangeRequest): number {
  return rangeEnd === EMPTY ? 1 : LIST_KEYS_UNSEEN;
}

/**
 * Returns the number of values for which a read-only transaction must reserve memory before it reads from
 * disk. The count covers the comparisons and both the success and failure branches.
 */
export function unseenKeysOfTxn({ compare, success, failure }: TxnRequest): number {
  let count = compare.length;
  for (const operation of [...success, ...failure]) {
    if (operation.case === "txn") count += unseenKeysOfTxn(operation.request);
    else if (operation.case === "range") count += unseenKeys(operation.request);
  }
  return count;
}
