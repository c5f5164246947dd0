/** Compares keys and key ranges that are in etcd's notation. */

import { type ByteString, compare, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";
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

/** Returns a test for whether any of the intervals contains a key. The test takes logarithmic time. */
export function keyTestOf(intervals: readonly Interval[]): (key: ByteString) => boolean {
  const sorted = intervals.toSorted((left, right) => compare(left.key, right.key));
  /** The highest end of the intervals up to each one. */
  const ends: ByteString[] = [];
  for (const { key, rangeEnd } of sorted) {
    const [end, highest = EMPTY] = [rangeEnd || keyAfter(key), ends.at(-1)];
    ends.push(highest !== OPEN_END && (end === OPEN_END || end > highest) ? end : highest);
  }
  return (key) => {
    let low = 0;
    for (let high = sorted.length; low < high;) {
      const middle = (low + high) >> 1;
      if (sorted[middle]!.key <= key) low = middle + 1;
      else high = middle;
    }
    return low > 0 && (ends[low - 1] === OPEN_END || key < ends[low - 1]!);
  };
}
