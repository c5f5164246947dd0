import type { RangeRequest, TxnRequest } from "../../../../codec/index.ts";
import { ByteSemaphore } from "../../../../lib/async/byte-semaphore.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import { BITE_BYTES, LARGE_BYTES } from "../shared/chunked-encoder.ts";

/** So many keys of a list are read from disk before anybody sees how large they are. */
const LIST_KEYS_UNSEEN = 16;

/** Of all requests of the process. Whoever asks for one key does not wait for lists. */
const room = {
  forKey: new ByteSemaphore(limits.loadedAnswerBytesMax),
  forLists: new ByteSemaphore(limits.loadedAnswerBytesMax),
};

interface DiskRead<T> {
  /** How many keys may come into memory before their size is known: unseenKeys(). */
  readonly keyCount: number;
  /** The largest value that there may be. */
  readonly valueBytesMax: number;
  /** Reads so much at most, or throws answerTooLarge. */
  read(loadedBytesMax: number): MaybePromise<T>;
}

interface DiskAnswer<T> extends DiskRead<T> {
  encode(response: T): MaybePromise<Buffer>;
  /** Reads it again when it is its turn, one such answer at a time. */
  readAlone(): Promise<Buffer>;
}

/**
 * An answer from records that are on disk, whose size is known only when they are read. Whoever turns out to ask for much gives
 * its room back before it waits.
 */
export async function answerFromDisk<T>(asked: DiskAnswer<T>): Promise<Buffer> {
  const response = await readFromDisk(asked);
  return response === undefined ? asked.readAlone() : asked.encode(response);
}

/**
 * Undefined: it is too large for one of many. Together such reads bring no more than loadedAnswerBytesMax into memory, the
 * others wait.
 */
export async function readFromDisk<T>({
  keyCount,
  valueBytesMax,
  read,
}: DiskRead<T>): Promise<T | undefined> {
  const isOneKey = keyCount === 1;
  const budget = isOneKey ? room.forKey : room.forLists;
  const roomBytes = keyCount * valueBytesMax;
  await budget.acquire(roomBytes);
  try {
    // What is large would be kept until clients have read what others were answered.
    const bytesMax = unreadAnswers.isFull ? LARGE_BYTES : isOneKey ? Number.POSITIVE_INFINITY : BITE_BYTES;
    return await read(bytesMax);
  } catch (error) {
    if (error instanceof RequestError && error.code === "answerTooLarge") return undefined;
    throw error;
  } finally {
    budget.release(roomBytes);
  }
}

export function unseenKeys({ rangeEnd }: RangeRequest): number {
  return rangeEnd === EMPTY ? 1 : LIST_KEYS_UNSEEN;
}

/** Of all that a transaction of ranges reads, whichever way it goes. */
export function unseenKeysOfTxn({ compare, success, failure }: TxnRequest): number {
  let count = compare.length;
  for (const operation of [...success, ...failure]) {
    if (operation.case === "txn") count += unseenKeysOfTxn(operation.request);
    else if (operation.case === "range") count += unseenKeys(operation.request);
  }
  return count;
}
