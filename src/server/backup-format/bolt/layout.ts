/**
 * The page layout of a bbolt file (see backup/DESIGN.md). All numbers are little-endian.
 *
 * - Page header: page id u64, kind u16, element count u16, number of overflow pages u32.
 * - Meta page: magic u32, version u32, page size u32, flags u32, root page u64, sequence u64, free list page
 *   u64, page count u64, transaction id u64, FNV-1a of the preceding fields u64.
 * - Leaf element: flags u32, key offset relative to the element u32, key size u32, value size u32.
 * - Branch element: key offset u32, key size u32, child page u64.
 */

import { DecodeError } from "../../../lib/errors.ts";

export const pageKind = { branch: 1, leaf: 2, meta: 4 } as const;
/**
 * The bbolt flag that marks an entry in a leaf page as a bucket. The entry's value starts with two 64-bit
 * numbers: the bucket's root page id and its sequence number. If the page id is 0, the bucket's contents
 * follow in the same value.
 */
export const bucketElement = 1;

/** Page size of the files that MetaStore writes, which is bbolt's default on most systems. */
export const PAGE_BYTES = 4_096;
export const pageHeaderBytes = 16;
export const elementBytes = 16;
export const bucketHeaderBytes = 16;
export const metaPageBytes = pageHeaderBytes + 64;

/**
 * The magic number that identifies a bbolt database file. It is stored in each meta page, before the format
 * version.
 */
const MAGIC = 0xed0c_daed;
const VERSION = 2;
const CHECKSUM_AT = 56;
const FNV_OFFSET_BASIS = 0xcbf2_9ce4_8422_2325n;
const FNV_PRIME = 0x100_0000_01b3n;
const PAGE_BYTES_MIN = 512;
const PAGE_BYTES_MAX = 65_536;
/** Free list page id that means "not stored". bbolt then finds the free pages by scanning the tree. */
const NO_FREE_LIST = 2n ** 64n - 1n;

export interface BoltMeta {
  readonly pageBytes: number;
  readonly rootId: number;
  /**
   * Number of pages that the database has allocated. Every page id is less than this. The file itself may be
   * longer.
   */
  readonly pageCount: number;
  readonly transaction: number;
}

export interface PageHeader {
  readonly id: number;
  readonly kind: number;
  readonly count: number;
  readonly overflowPages: number;
}

export function writePageHeader(into: Buffer, { id, kind, count, overflowPages }: PageHeader): void {
  into.writeBigUInt64LE(BigInt(id), 0);
  into.writeUInt16LE(kind, 8);
  into.writeUInt16LE(count, 10);
  into.writeUInt32LE(overflowPages, 12);
}

export function readPageHeader(page: Buffer): PageHeader {
  return {
    id: readId(page, 0),
    kind: page.readUInt16LE(8),
    count: page.readUInt16LE(10),
    overflowPages: page.readUInt32LE(12),
  };
}

/**
 * Reads a 64-bit page id. A value above 2^53 is rounded, which is harmless because it is out of range either
 * way.
 */
export function readId(page: Buffer, at: number): number {
  return Number(page.readBigUInt64LE(at));
}

/** Encodes one of the two meta pages. bbolt uses the one with the higher transaction id. */
export function encodeMetaPage(id: 0 | 1, { pageBytes, rootId, pageCount, transaction }: BoltMeta): Buffer {
  const page = Buffer.alloc(pageBytes);
  writePageHeader(page, { id, kind: pageKind.meta, count: 0, overflowPages: 0 });
  const meta = page.subarray(pageHeaderBytes);
  meta.writeUInt32LE(MAGIC, 0);
  meta.writeUInt32LE(VERSION, 4);
  meta.writeUInt32LE(pageBytes, 8);
  meta.writeBigUInt64LE(BigInt(rootId), 16);
  meta.writeBigUInt64LE(NO_FREE_LIST, 32);
  meta.writeBigUInt64LE(BigInt(pageCount), 40);
  meta.writeBigUInt64LE(BigInt(transaction), 48);
  meta.writeBigUInt64LE(checksumOf(meta), CHECKSUM_AT);
  return page;
}

/**
 * Returns whether the first page of a file has bbolt's magic number. The rest of the file may still be
 * corrupt.
 */
export function isBolt(start: Buffer): boolean {
  return start.length >= metaPageBytes && start.readUInt32LE(pageHeaderBytes) === MAGIC;
}

/** Decodes and validates a meta page of a bbolt database file. Throws DecodeError if the page is invalid. */
export function decodeMetaPage(page: Buffer): BoltMeta {
  if (!isBolt(page)) throw new DecodeError("the file does not start with a bbolt meta page");
  const meta = page.subarray(pageHeaderBytes);
  const version = meta.readUInt32LE(4);
  if (version !== VERSION)
    throw new DecodeError(`unsupported bbolt format version ${version} (expected ${VERSION})`);
  if (meta.readBigUInt64LE(CHECKSUM_AT) !== checksumOf(meta)) {
    throw new DecodeError("the checksum of the bbolt meta page does not match the page's contents");
  }
  const pageBytes = meta.readUInt32LE(8);
  const isPowerOfTwo = (pageBytes & (pageBytes - 1)) === 0;
  if (!isPowerOfTwo || pageBytes < PAGE_BYTES_MIN || pageBytes > PAGE_BYTES_MAX) {
    throw new DecodeError(`invalid page size of ${pageBytes} bytes`);
  }
  return {
    pageBytes,
    rootId: readId(meta, 16),
    pageCount: readId(meta, 40),
    transaction: readId(meta, 48),
  };
}

/** Computes the checksum of a bbolt meta page: the 64-bit FNV-1a hash of its other fields. */
function checksumOf(meta: Buffer): bigint {
  let sum = FNV_OFFSET_BASIS;
  for (let at = 0; at < CHECKSUM_AT; at++) {
    sum = BigInt.asUintN(64, (sum ^ BigInt(meta[at] as number)) * FNV_PRIME);
  }
  return sum;
}
