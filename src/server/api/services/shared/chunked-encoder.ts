/**
 * Encodes large responses in batches of keys, so that the event loop can run between batches. The encoded
 * batches are then concatenated, which protobuf decodes as one message.
 */

import {
  type DeleteRangeResponse,
  encodeDeleteRangeResponse,
  encodeInto,
  encodeLeaseTimeToLiveResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type KeyValue,
  type LeaseTimeToLiveResponse,
  type RangeResponse,
  type ResponseOp,
  rangeStreamResponseTags,
  responseOpTags,
  type TxnResponse,
  txnResponseTags,
  writeRangeResponse,
} from "../../../../codec/index.ts";
import type { ByteString } from "../../../../lib/bytes.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { allocateReusable } from "../../../util/reusable-buffers.ts";
import type { Steps } from "../../../util/time-slicing.ts";

/** Approximate size up to which a response is encoded in one step, in bytes. This takes a few milliseconds. */
export const BATCH_BYTES = 1 << 20;
/** Approximate number of bytes of a longer response that one step encodes. */
const STEP_BYTES = 1 << 17;
/** Approximate number of bytes that one step copies to join the parts of a response. Page faults take most of its time. */
const COPIED_BYTES = 1 << 19;
/** Number of key-value pairs that one step measures. */
const MEASURED_KEYS = 2_048;
/** Upper bound on the bytes that a key-value pair adds to a response beyond its key and value. */
const KEY_OVERHEAD_BYTES = 64;
/** Size from which a response, or a part of one, is worth its own step, in bytes. */
export const LARGE_BYTES = 1 << 16;

/**
 * Maximum size of a medium response, in bytes. Medium responses, such as the pages of a paged list,
 * have their own queue, so that they do not wait for larger ones.
 */
export const MEDIUM_BYTES_MAX = 16 << 20;
/**
 * Maximum number of keys in a Range response that may use the queue for medium-sized responses. That queue
 * keeps them from waiting behind very large ones.
 */
export const MEDIUM_KEYS_MAX = 10_000;

/**
 * A generator that encodes a response, yielding whenever the event loop should run. It returns the buffers
 * that together form the encoded message.
 */
export type ResponseParts = Steps<Buffer[]>;

/**
 * Encodes a range response directly into one buffer. Joining parts would allocate twice the memory, and V8 starts a
 * full garbage collection for every 64 MiB of buffers.
 *
 * @throws RequestError `responseTooLarge`.
 */
export function* encodeRangeInSteps(
  { header, kvs, more, count }: RangeResponse,
  responseBytesMax: number,
): Steps<Buffer> {
  const bytesMax = yield* measureKvs(kvs);
  assertSendable(bytesMax, responseBytesMax);
  const head = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
  const tail = encodeRangeResponse({ header: undefined, kvs: [], more, count });
  const whole = allocateReusable(head.length + bytesMax + tail.length);
  let at = head.copy(whole);
  yield* inBatches(kvs, bytesOf, (batch) => {
    at = encodeInto(whole, at, writeRangeResponse, { header: undefined, kvs: batch, more: false, count: 0 });
  });
  return whole.subarray(0, at + tail.copy(whole, at));
}

/** Encodes the response to a transaction. Throws the RequestError `responseTooLarge`. */
export function* encodeTxnInSteps(response: TxnResponse, responseBytesMax: number): Steps<Buffer> {
  assertSendable(yield* measureTxn(response), responseBytesMax);
  return yield* joinParts(partsOfTxn(response));
}

/** Throws the RequestError `responseTooLarge` if a response exceeds the limit. */
export function assertSendable(sizeBytes: number, responseBytesMax: number): void {
  if (sizeBytes > responseBytesMax) throw new RequestError("responseTooLarge");
}

function* partsOfRange({ header, kvs, more, count }: RangeResponse): ResponseParts {
  const parts = [encodeRangeResponse({ header, kvs: [], more: false, count: 0 })];
  yield* inBatches(kvs, bytesOf, (batch) => {
    parts.push(encodeRangeResponse({ header: undefined, kvs: batch, more: false, count: 0 }));
  });
  parts.push(encodeRangeResponse({ header: undefined, kvs: [], more, count }));
  return parts;
}

/** Encodes a range response as one message of KV.RangeStream. */
export function* partsOfChunk(response: RangeResponse): ResponseParts {
  const parts = yield* partsOfRange(response);
  parts.unshift(prefixOf(rangeStreamResponseTags.rangeResponse, lengthOf(parts)));
  return parts;
}

export function* partsOfDeleteRange({ header, deleted, prevKvs }: DeleteRangeResponse): ResponseParts {
  const parts = [encodeDeleteRangeResponse({ header, deleted, prevKvs: [] })];
  yield* inBatches(prevKvs, bytesOf, (batch) => {
    parts.push(encodeDeleteRangeResponse({ header: undefined, deleted: 0, prevKvs: batch }));
  });
  return parts;
}

export function* partsOfTimeToLive(response: LeaseTimeToLiveResponse): ResponseParts {
  const parts = [encodeLeaseTimeToLiveResponse({ ...response, keys: [] })];
  yield* inBatches(response.keys, bytesOfKey, (keys) => {
    parts.push(encodeLeaseTimeToLiveResponse({ header: undefined, id: 0n, ttl: 0, grantedTtl: 0, keys }));
  });
  return parts;
}

function* partsOfTxn({ header, succeeded, responses }: TxnResponse): ResponseParts {
  const parts = [encodeTxnResponse({ header, succeeded, responses: [] })];
  for (const operation of responses) {
    if (operation.case === "put") {
      const put = encodeTxnResponse({ header: undefined, succeeded: false, responses: [operation] });
      parts.push(put);
      if (put.length >= LARGE_BYTES) yield;
      continue;
    }
    const resultParts = yield* partsOfOperation(operation);
    const resultBytes = lengthOf(resultParts);
    const resultPrefix = prefixOf(responseOpTags[operation.case], resultBytes);
    parts.push(prefixOf(txnResponseTags.responses, resultPrefix.length + resultBytes), resultPrefix);
    for (const part of resultParts) parts.push(part);
    if (resultBytes >= LARGE_BYTES) yield;
  }
  return parts;
}

/** Returns whether a list of key-value pairs is large enough (over about 1 MiB) to be encoded in several batches. */
export function isLong(kvs: readonly KeyValue[]): boolean {
  // A single pair cannot be split, so the size of the last pair never adds a batch.
  return batchEnd(kvs, 0, bytesOf, BATCH_BYTES) < kvs.length;
}

/**
 * Returns whether a Range result has at most 16 MiB and 10,000 keys. Such results have their own encoding
 * queue, so that they do not wait behind larger ones.
 *
 * @param count - The number of keys in the result, if `kvs` is only a sample of them.
 */
export function fitsMedium(kvs: readonly KeyValue[], count = kvs.length): boolean {
  if (count > MEDIUM_KEYS_MAX) return false;
  return count * kvs.reduce((bytes, kv) => bytes + bytesOf(kv), 0) <= kvs.length * MEDIUM_BYTES_MAX;
}

/** Returns whether a transaction's results are small enough (under 16 MiB) for the queue of medium responses. */
export function fitsMediumTxn(response: TxnResponse): boolean {
  return bytesOfTxn(response, MEDIUM_BYTES_MAX) < MEDIUM_BYTES_MAX;
}

/** Returns whether a list of keys is large enough (over about 1 MiB) to be encoded in several batches. */
export function areLongKeys(keys: readonly ByteString[]): boolean {
  return batchEnd(keys, 0, bytesOfKey, BATCH_BYTES) < keys.length;
}

/** Estimates the encoded size of key-value pairs, in bytes. */
export function bytesOfKvs(kvs: readonly KeyValue[]): number {
  let bytes = 0;
  for (const kv of kvs) bytes += bytesOf(kv);
  return bytes;
}

/**
 * Estimates the size of the key-value pairs in a transaction's results, in bytes. Counting stops soon after
 * `bytesMax` is reached.
 */
export function bytesOfTxn({ responses }: TxnResponse, bytesMax: number): number {
  let bytes = 0;
  for (const operation of responses) {
    if (operation.case === "txn") bytes += bytesOfTxn(operation.response, bytesMax - bytes);
    else {
      for (const kv of keysOf(operation)) {
        if (bytes >= bytesMax) return bytes;
        bytes += bytesOf(kv);
      }
    }
  }
  return bytes;
}

/** Like `bytesOfTxn` without a limit. Yields regularly so that the event loop can run. */
export function* measureTxn({ responses }: TxnResponse): Steps<number> {
  let bytes = 0;
  for (const operation of responses) {
    if (operation.case === "txn") bytes += yield* measureTxn(operation.response);
    else bytes += yield* measureKvs(keysOf(operation));
  }
  return bytes;
}

/** Like `bytesOfKvs`. Yields regularly so that the event loop can run. */
function* measureKvs(kvs: readonly KeyValue[]): Steps<number> {
  let bytes = 0;
  for (let from = 0; from < kvs.length; from += MEASURED_KEYS) {
    bytes += bytesOfKvs(kvs.slice(from, from + MEASURED_KEYS));
    if (kvs.length > MEASURED_KEYS) yield;
  }
  return bytes;
}

function keysOf(operation: Exclude<ResponseOp, { case: "txn" }>): readonly KeyValue[] {
  if (operation.case === "range") return operation.response.kvs;
  if (operation.case === "deleteRange") return operation.response.prevKvs;
  const { prevKv } = operation.response;
  return prevKv === undefined ? [] : [prevKv];
}

function partsOfOperation(operation: Exclude<ResponseOp, { case: "put" }>): ResponseParts {
  if (operation.case === "range") return partsOfRange(operation.response);
  if (operation.case === "deleteRange") return partsOfDeleteRange(operation.response);
  return partsOfTxn(operation.response);
}

function* inBatches<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
  take: (batch: T[]) => void,
): Steps<void> {
  for (let from = 0; from < items.length;) {
    const end = batchEnd(items, from, bytesOf, STEP_BYTES);
    take(items.slice(from, end));
    if (from > 0 || end < items.length) yield;
    from = end;
  }
}

/**
 * Returns the end index (exclusive) of a batch of items that starts at `from`. The batch ends with the item
 * that brings its size to `batchBytes` or more, or at the end of the list.
 */
function batchEnd<T>(
  items: readonly T[],
  from: number,
  bytesOf: (item: T) => number,
  batchBytes: number,
): number {
  let bytes = 0;
  for (let i = from; i < items.length; i++) {
    if (bytes >= batchBytes) return i;
    bytes += bytesOf(items[i] as T);
  }
  return items.length;
}

function bytesOfKey(key: ByteString): number {
  return key.length + KEY_OVERHEAD_BYTES;
}

function bytesOf({ key, value }: KeyValue): number {
  return key.length + value.length + KEY_OVERHEAD_BYTES;
}

/**
 * Runs a generator that encodes a response in parts, and joins those parts into one buffer. Yields regularly
 * so that the event loop can run.
 */
export function* joinParts(parts: ResponseParts): Steps<Buffer> {
  const encoded = yield* parts;
  const whole = Buffer.allocUnsafeSlow(lengthOf(encoded));
  let at = 0;
  let yieldedAt = 0;
  for (const part of encoded) {
    at += part.copy(whole, at);
    if (at - yieldedAt < COPIED_BYTES) continue;
    yieldedAt = at;
    yield;
  }
  return whole;
}

function lengthOf(parts: readonly Buffer[]): number {
  return parts.reduce((bytes, part) => bytes + part.length, 0);
}

/** Encodes the prefix of a length-delimited protobuf field: a one-byte tag and the length as a varint. */
function prefixOf(tag: number, length: number): Buffer {
  const bytes = [tag];
  let rest = length;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  bytes.push(rest);
  return Buffer.from(bytes);
}
