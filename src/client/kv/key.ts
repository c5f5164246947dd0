/**
 * Keys and key ranges as the public API accepts them, and their conversion to etcd's (key, range_end) form.
 */

import { types } from "node:util";
import { type ByteString, EMPTY, fromBytes, fromUtf8, OPEN_END, prefixEnd } from "../../lib/bytes.ts";
import { brand } from "../../lib/brand.ts";
import { checkArgument, checkText, describeValue, kinds } from "../validate.ts";

/**
 * A key or value. A string is encoded as UTF-8 and must not contain unpaired surrogates. A `Uint8Array` or
 * `Buffer` is sent unchanged.
 */
export type Bytes = string | Uint8Array;

/** A single key, or a range from {@link prefix}, {@link fromKey}, {@link between} or {@link allKeys}. */
export type KeyTarget = Bytes | KeyRange;

/**
 * A range of keys in byte order. Create it with {@link prefix}, {@link fromKey} or {@link between}, or use
 * {@link allKeys}.
 */
export class KeyRange {
  /** The first key of the range. */
  readonly start: ByteString;
  /** The exclusive end of the range. As in etcd's API, `"\0"` means that the range has no end. */
  readonly end: ByteString;

  /** @internal Creates the key range from `start` (inclusive) to `end` (exclusive). */
  constructor(start: ByteString, end: ByteString) {
    this.start = start;
    this.end = end;
  }
}
brand(KeyRange, "KeyRange");

/**
 * Selects every key that starts with a prefix.
 *
 * @param bytes - The prefix. An empty prefix selects all keys.
 * @returns The range.
 * @throws TypeError if `bytes` is not valid {@link Bytes}.
 *
 * @example
 * ```ts
 * const { kvs } = await client.kv.range(prefix("services/"));
 * console.log(kvs.length);
 * ```
 */
export function prefix(bytes: Bytes): KeyRange {
  const start = toByteString(bytes);
  return start === EMPTY ? allKeys : new KeyRange(start, prefixEnd(start));
}

/**
 * Selects every key that is greater than or equal to `key` in byte order.
 *
 * @param key - The first key of the range.
 * @returns The range.
 * @throws TypeError if `key` is not valid {@link Bytes}.
 */
export function fromKey(key: Bytes): KeyRange {
  const start = toByteString(key);
  return new KeyRange(start === EMPTY ? OPEN_END : start, OPEN_END);
}

/**
 * Selects the keys from `start` (inclusive) to `end` (exclusive) in byte order.
 *
 * @param start - The first key of the range.
 * @param end - The exclusive end of the range.
 * @returns The range.
 * @throws TypeError if `end` is empty or `"\0"`, which have special meanings in etcd's API, or if an argument
 *   is not valid {@link Bytes}.
 */
export function between(start: Bytes, end: Bytes): KeyRange {
  const range = new KeyRange(fromKey(start).start, toByteString(end));
  // In etcd's API, an empty end selects only `start`, and "\0" selects all keys from `start` on.
  if (range.end === EMPTY)
    throw new TypeError("between: the end must not be empty; use fromKey() for a range without an end");
  if (range.end === OPEN_END)
    throw new TypeError('between: the end must not be "\\0"; use fromKey() for a range without an end');
  return range;
}

/** The range of all keys. */
export const allKeys = new KeyRange(OPEN_END, OPEN_END);

/**
 * Converts a key or value to a byte string.
 *
 * @throws TypeError if it is neither a string nor a Uint8Array, or contains an unpaired surrogate. All
 *   unpaired surrogates have the same UTF-8 encoding, so different keys would collide.
 */
export function toByteString(bytes: Bytes): ByteString {
  if (typeof bytes === "string") {
    if (bytes.isWellFormed()) return fromUtf8(bytes);
    throw new TypeError(
      "key or value is not valid Unicode (unpaired surrogate); pass a Uint8Array to store arbitrary bytes",
    );
  }
  if (types.isUint8Array(bytes)) return fromBytes(bytes);
  throw new TypeError(`a key or value must be a string or a Uint8Array, not ${describeValue(bytes)}`);
}

/** Throws a TypeError that names the argument if `value` is not valid {@link Bytes}. */
export function checkBytes(call: string, name: string, value: unknown): void {
  checkArgument(call, name, value, kinds.bytes);
  if (typeof value === "string") checkText(call, name, value);
}

/** Throws a TypeError that names the argument if `key` is empty or is not valid {@link Bytes}. */
export function checkKey(call: string, key: unknown, name = "the key"): void {
  checkBytes(call, name, key);
  if ((key as Bytes).length === 0) throw new TypeError(`${call}: ${name} must not be empty`);
}

/** Throws a TypeError if `target` is neither a range nor a valid key. */
export function checkTarget(call: string, target: unknown): void {
  if (!(target instanceof KeyRange)) checkKey(call, target);
}

/** Converts a key or a key range to the `key` and `rangeEnd` fields of an etcd request. */
export function toInterval(target: KeyTarget): { key: ByteString; rangeEnd: ByteString } {
  if (target instanceof KeyRange) return { key: target.start, rangeEnd: target.end };
  return { key: toByteString(target), rangeEnd: EMPTY };
}
