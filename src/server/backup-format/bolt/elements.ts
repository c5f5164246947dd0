/**
 * Decodes the elements of bbolt leaf and branch pages, and checks that the data it reads lies within the
 * page.
 */

import { DecodeError } from "../../../lib/errors.ts";
import { bucketElement, elementBytes, pageHeaderBytes, readId, readPageHeader } from "./layout.ts";

/** A key and its value in a bbolt leaf page. Both share memory with the page's buffer. */
export interface BoltPair {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Whether this bbolt key refers to a nested bucket instead of a plain value. */
  readonly isBucket: boolean;
}

/**
 * Returns the key-value pairs in a leaf page of a bbolt database. `page` must include its overflow pages.
 * Throws DecodeError if the page is malformed.
 */
export function pairsOf(page: Buffer): BoltPair[] {
  const pairs: BoltPair[] = [];
  for (const at of elementsOf(page)) {
    const keyAt = at + page.readUInt32LE(at + 4);
    const valueAt = keyAt + page.readUInt32LE(at + 8);
    const end = valueAt + page.readUInt32LE(at + 12);
    const isBucket = (page.readUInt32LE(at) & bucketElement) !== 0;
    pairs.push({
      key: keyBetween(page, keyAt, valueAt),
      value: page.subarray(valueAt, checkedEnd(page, end)),
      isBucket,
    });
  }
  return pairs;
}

/** Returns the ids of the child pages of a bbolt branch page. Throws DecodeError if the page is malformed. */
export function childrenOf(page: Buffer): number[] {
  return elementsOf(page).map((at) => readId(page, at + 8));
}

function elementsOf(page: Buffer): number[] {
  const { id, count } = readPageHeader(page);
  if (pageHeaderBytes + count * elementBytes > page.length) {
    throw new DecodeError(`page ${id} is too small for its ${count} elements`);
  }
  return Array.from({ length: count }, (_, i) => pageHeaderBytes + i * elementBytes);
}

function keyBetween(page: Buffer, start: number, end: number): Buffer {
  if (start === end) throw new DecodeError(`page ${readId(page, 0)} has an element without a key`);
  return page.subarray(start, checkedEnd(page, end));
}

function checkedEnd(page: Buffer, end: number): number {
  if (end <= page.length) return end;
  throw new DecodeError(`an element of page ${readId(page, 0)} extends beyond the page`);
}
