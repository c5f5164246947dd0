/**
 * Keys and key ranges as the public API accepts them, and their conversion to etcd's (key, range_end) form.
 */

import { type InspectOptions, inspect, types } from "node:util";
import { brand } from "../../lib/brand.ts";
import {
  type ByteString,
  EMPTY,
  fromBytes,
  fromUtf8,
  OPEN_END,
  prefixEnd,
  toBytes,
  toUtf8,
} from "../../lib/bytes.ts";
import { checkArgument, checkText, describeValue, kinds } from "../validate.ts";

/**
 * A key or value. A string is encoded as UTF-8 and must not contain unpaired surrogates. A `Uint8Array` or
 * `Buffer` is sent unchanged.
 */
export type Bytes = string | Uint8Array;

/**
 * One key or a range of keys:
 *
 * - {@link prefix}, {@link fromKey}, {@link between} and {@link allKeys} select a range.
 * - A string that ends in `/` selects that prefix. Methods that take one key reject such a string with a `TypeError`. So
 *   do deletes, comparisons and permissions, so that an empty id in `"jobs/" + id` cannot affect all jobs.
 * - Any other string, and any `Uint8Array`, selects exactly one key.
 */
export type KeyTarget = Bytes | KeyRange;

/**
 * A range of keys in byte order. Create it with {@link prefix}, {@link fromKey} or {@link between}, or use
 * {@link allKeys}.
 */
export class KeyRange {
  /** @internal The first key as a byte string. */
  readonly key: ByteString;
  /** @internal The exclusive end as a byte string. As in etcd's API, an empty end selects only `key`. */
  readonly rangeEnd: ByteString;

  /** @internal Creates the key range from `key` (inclusive) to `rangeEnd` (exclusive). */
  constructor(key: ByteString, rangeEnd: ByteString) {
    this.key = key;
    this.rangeEnd = rangeEnd;
  }

  /** The first key of the range. */
  get start(): Buffer {
    return toBytes(this.key);
  }

  /** The exclusive end of the range. As in etcd's API, a single zero byte means that the range has no end. */
  get end(): Buffer {
    return toBytes(this.rangeEnd);
  }

  /** @internal Formats the range for `console.log()`. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `KeyRange ${inspect({ start: toUtf8(this.key), end: toUtf8(this.rangeEnd) }, options)}`;
  }
}
brand(KeyRange, "KeyRange");

/**
 * Selects every key that starts with a prefix.
 *
 * @param bytes - The prefix. An empty prefix selects all keys in reads. Deletes and permissions reject it, and take
 *   {@link allKeys} instead.
 * @returns The range.
 * @throws TypeError if `bytes` is not valid {@link Bytes}.
 *
 * @example
 * ```ts
 * await client.delete(prefix("drafts/"));
 * ```
 */
export function prefix(bytes: Bytes): KeyRange {
  const start = toByteString(bytes);
  return start === EMPTY ? emptyPrefix : new KeyRange(start, prefixEnd(start));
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
  const range = new KeyRange(fromKey(start).key, toByteString(end));
  // In etcd's API, an empty end selects only `start`, and "\0" selects all keys from `start` on.
  if (range.rangeEnd === EMPTY)
    throw new TypeError("between: the end must not be empty; use fromKey() for a range without an end");
  if (range.rangeEnd === OPEN_END)
    throw new TypeError('between: the end must not be "\\0"; use fromKey() for a range without an end');
  return range;
}

/** The range of all keys. */
export const allKeys = new KeyRange(OPEN_END, OPEN_END);

/** The result of `prefix("")`. It differs from `allKeys` only in its identity. */
const emptyPrefix = new KeyRange(OPEN_END, OPEN_END);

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

/** Throws a TypeError that names the argument if `value` is empty or is not valid {@link Bytes}. */
export function checkNotEmpty(call: string, name: string, value: unknown): void {
  checkBytes(call, name, value);
  if ((value as Bytes).length === 0) throw new TypeError(`${call}: ${name} must not be empty`);
}

/** Throws a TypeError unless `key` selects exactly one key. */
export function checkKey(call: string, key: unknown): void {
  checkNotEmpty(call, "the key", key);
  checkNotPrefix(call, key);
}

/** Throws a TypeError for a string that selects a prefix. It guards the calls that take one key. */
export function checkNotPrefix(call: string, key: unknown): void {
  if (!isPrefixText(key)) return;
  const text = JSON.stringify(key);
  throw new TypeError(
    `${call}: expected one key, but ${text} is a prefix, because it ends in "/"; append the name of a key, use a method that takes a range, or pass Buffer.from(${text}) for a key of exactly that name`,
  );
}

/** Throws a TypeError if `target` selects neither a range nor a valid key. */
export function checkTarget(call: string, target: unknown): void {
  if (!(target instanceof KeyRange)) checkNotEmpty(call, "the key", target);
}

/** Returns true for a string that selects a prefix. This is the only place that has the rule of {@link KeyTarget}. */
function isPrefixText(target: unknown): target is `${string}/` {
  return typeof target === "string" && target.endsWith("/");
}

/** Returns the range that a target selects, or undefined if it selects one key. */
export function rangeOf(target: KeyTarget): KeyRange | undefined {
  if (isPrefixText(target)) return prefix(target);
  return target instanceof KeyRange ? target : undefined;
}

/** Throws a TypeError for a string that ends in "/". It guards the calls for which a wrong guess would do harm. */
export function checkUnambiguous(call: string, target: KeyTarget): void {
  if (!isPrefixText(target)) return;
  const text = JSON.stringify(target);
  throw new TypeError(
    `${call}: ${text} is ambiguous, because it ends in "/"; use prefix(${text}) for all keys under it, or Buffer.from(${text}) for that one key`,
  );
}

/** Checks the target of a delete or a permission. It also rejects `prefix("")`, which an empty variable produces. */
export function checkDeliberate(call: string, target: KeyTarget): void {
  checkUnambiguous(call, target);
  if (target === emptyPrefix)
    throw new TypeError(`${call}: the prefix is empty; use allKeys if you mean all keys`);
}

/**
 * Returns the bytes of a prefix that is given as bytes, as text or as the result of {@link prefix}.
 *
 * @throws TypeError for any other range, and for invalid bytes.
 */
export function toPrefixBytes(call: string, given: Bytes | KeyRange): ByteString {
  if (!(given instanceof KeyRange)) {
    checkBytes(call, "the prefix", given);
    return toByteString(given);
  }
  if (given.key === OPEN_END && given.rangeEnd === OPEN_END) return EMPTY;
  if (given.rangeEnd === prefixEnd(given.key)) return given.key;
  throw new TypeError(`${call}: the range must be a prefix; use prefix() instead of between() or fromKey()`);
}

/** Works like {@link toPrefixBytes} for a prefix that is joined with keys, and rejects text that lacks a separator. */
export function toSeparatedPrefix(call: string, given: Bytes | KeyRange): ByteString {
  if (typeof given !== "string" || !/[\p{L}\p{N}]$/u.test(given)) return toPrefixBytes(call, given);
  const text = JSON.stringify(given);
  throw new TypeError(
    `${call}: the prefix ${text} does not end in a separator; use ${JSON.stringify(`${given}/`)}, or prefix(${text}) to append keys directly`,
  );
}

/** Converts a target to the `key` and `rangeEnd` fields of an etcd request. */
export function toInterval(target: KeyTarget): { key: ByteString; rangeEnd: ByteString } {
  const range = rangeOf(target);
  if (range !== undefined) return { key: range.key, rangeEnd: range.rangeEnd };
  return { key: toByteString(target as Bytes), rangeEnd: EMPTY };
}

/** @internal Reverses {@link toInterval}. */
export function toTarget({ key, rangeEnd }: { key: ByteString; rangeEnd: ByteString }): KeyTarget {
  return rangeEnd === EMPTY ? toBytes(key) : new KeyRange(key, rangeEnd);
}

/** @internal */
export function contains({ key: start, rangeEnd: end }: KeyRange, key: ByteString): boolean {
  return key >= start && (end === OPEN_END || key < end);
}
