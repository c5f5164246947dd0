/** Compares two listings that are sorted by key, without holding either in memory. */

import type { ByteString } from "../bytes.ts";

/** A key and its entries in two listings. At least one listing has an entry. */
export interface KeyPair<T> {
  readonly key: ByteString;
  readonly left: T | undefined;
  readonly right: T | undefined;
}

/** Yields each key of either listing once, in ascending order. Both listings must be ascending and have no key twice. */
export async function* pairByKey<T>(
  leftListing: AsyncIterable<T>,
  rightListing: AsyncIterable<T>,
  keyOf: (entry: T) => ByteString,
): AsyncGenerator<KeyPair<T>, void> {
  const lefts = leftListing[Symbol.asyncIterator]();
  const rights = rightListing[Symbol.asyncIterator]();
  let left = await lefts.next();
  let right = await rights.next();
  while (!left.done || !right.done) {
    if (!left.done && (right.done || keyOf(left.value) < keyOf(right.value))) {
      yield { key: keyOf(left.value), left: left.value, right: undefined };
      left = await lefts.next();
    } else if (left.done || keyOf(right.value) < keyOf(left.value)) {
      yield { key: keyOf(right.value), left: undefined, right: right.value };
      right = await rights.next();
    } else {
      yield { key: keyOf(left.value), left: left.value, right: right.value };
      left = await lefts.next();
      right = await rights.next();
    }
  }
}
