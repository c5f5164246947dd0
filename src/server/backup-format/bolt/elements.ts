import { DecodeError } from "../../../lib/errors.ts";
import { bucketElement, elementBytes, pageHeaderBytes, readId, readPageHeader } from "./layout.ts";

/** What a leaf holds, as views of its bytes. */
export interface BoltPair {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The value is a bucket. */
  readonly isBucket: boolean;
}

/** The elements of a leaf, all its pages given. Throws DecodeError. */
export function pairsOf(page: Buffer): BoltPair[] {
  const pairs: BoltPair[] = [];
  for (const at of elementsOf(page)) {
    const keyAt = at + page.readUInt32LE(at + 4);
    const valueAt = keyAt + page.readUInt32LE(at + 8);
    const end = valueAt + page.readUInt32LE(at + 12);
    const isBucket = (page.readUInt32LE(at) & bucketElement) !== 0;
    pairs.push({
      key: cut(page, keyAt, valueAt),
      value: page.subarray(valueAt, inside(page, end)),
      isBucket,
    });
  }
  return pairs;
}

/** The pages that a branch names. Throws DecodeError. */
export function childrenOf(page: Buffer): number[] {
  return elementsOf(page).map((at) => readId(page, at + 8));
}

function elementsOf(page: Buffer): number[] {
  const { id, count } = readPageHeader(page);
  if (pageHeaderBytes + count * elementBytes > page.length) {
    throw new DecodeError(`page ${id} claims ${count} elements`);
  }
  return Array.from({ length: count }, (_, i) => pageHeaderBytes + i * elementBytes);
}

function cut(page: Buffer, start: number, end: number): Buffer {
  if (start === end) throw new DecodeError(`page ${readId(page, 0)} has an element without a key`);
  return page.subarray(start, inside(page, end));
}

function inside(page: Buffer, end: number): number {
  if (end <= page.length) return end;
  throw new DecodeError(`an element of page ${readId(page, 0)} goes beyond it`);
}
