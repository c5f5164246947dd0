/** Compares keys and key ranges that are in etcd's notation. */

import { type ByteString, EMPTY, keyAfter, OPEN_END, prefixEnd } from "../lib/bytes.ts";
import type { Interval } from "./types.ts";

export function contains({ key: start, rangeEnd }: Interval, key: ByteString): boolean {
  if (rangeEnd === EMPTY) return key === start;
  return key >= start && (rangeEnd === OPEN_END || key < rangeEnd);
}

/** Returns whether `key` is below the end of an interval. */
export function isBelowEnd(key: ByteString, { key: start, rangeEnd }: Interval): boolean {
  return rangeEnd === EMPTY ? key <= start : rangeEnd === OPEN_END || key < rangeEnd;
}

export function isSingleKey({ key, rangeEnd }: Interval): boolean {
  return rangeEnd === EMPTY || rangeEnd === keyAfter(key);
}

/** Returns whether some key of an interval starts with `prefix`. */
export function overlapsPrefix(interval: Interval, prefix: ByteString): boolean {
  return interval.key.startsWith(prefix) || contains(interval, prefix);
}

/** Returns whether every key of an interval starts with `prefix`. */
export function isUnderPrefix({ key, rangeEnd }: Interval, prefix: ByteString): boolean {
  if (!key.startsWith(prefix)) return false;
  const end = prefixEnd(prefix);
  return rangeEnd === EMPTY || end === OPEN_END || (rangeEnd !== OPEN_END && rangeEnd <= end);
}
