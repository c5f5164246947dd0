/** Merges the key ranges of a user's permissions, so that an access check is one binary search. */

import { type ByteString, compare, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";

/**
 * A key range in etcd's notation: from `key` up to but excluding `rangeEnd`. An empty `rangeEnd` means only
 * `key`. A `rangeEnd` of a single zero byte means that the range has no upper bound.
 */
export interface KeyRange {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}

/** A set of keys, built from ranges that may be adjacent or overlap. */
export class KeyRanges {
  /**
   * The start keys of the set's key ranges, in ascending order. Ranges that touch or overlap have been
   * merged.
   */
  readonly #starts: ByteString[] = [];
  /** The exclusive end key of each key range in the set, or undefined for a range without an upper bound. */
  readonly #ends: (ByteString | undefined)[] = [];

  constructor(ranges: readonly KeyRange[]) {
    for (const range of ranges.toSorted((left, right) => compare(left.key, right.key))) {
      const last = this.#ends.length - 1;
      const end = endOf(range);
      const reached = this.#ends[last];
      if (last < 0 || (reached !== undefined && reached < range.key)) {
        this.#starts.push(range.key);
        this.#ends.push(end);
      } else if (!reaches(reached, end)) {
        this.#ends[last] = end;
      }
    }
  }

  /**
   * Returns whether the set contains every key of the range. A range that ends before it starts is covered if
   * its start key is.
   */
  covers(range: KeyRange): boolean {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#starts[middle] as ByteString) <= range.key) low = middle + 1;
      else high = middle;
    }
    if (low === 0) return false;
    const end = this.#ends[low - 1];
    return (end === undefined || range.key < end) && reaches(end, endOf(range));
  }

  /** Returns the parts of a range that are in the set, in ascending order. Each part has a `rangeEnd`. */
  partsOf(range: KeyRange): KeyRange[] {
    const limit = endOf(range);
    return this.#starts.flatMap((start, index) => {
      // biome-ignore lint/complexity/useMathMinMax: Math.max does not compare strings.
      const key = start > range.key ? start : range.key;
      const end = reaches(limit, this.#ends[index]) ? this.#ends[index] : limit;
      return end === undefined || key < end ? [{ key, rangeEnd: end ?? OPEN_END }] : [];
    });
  }
}

/** Returns the exclusive end of a range, or undefined if it has no upper bound. */
export function endOf({ key, rangeEnd }: KeyRange): ByteString | undefined {
  if (rangeEnd === EMPTY) return keyAfter(key);
  return rangeEnd === OPEN_END ? undefined : rangeEnd;
}

/**
 * Compares the end keys of two key ranges, and returns whether `end` >= `other`. An undefined end key means
 * "no upper bound" and is greater than every key.
 */
function reaches(end: ByteString | undefined, other: ByteString | undefined): boolean {
  return end === undefined || (other !== undefined && other <= end);
}
