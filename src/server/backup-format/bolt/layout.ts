import { DecodeError } from "../../../lib/errors.ts";

/**
 * The pages of a bbolt file (DESIGN.md), little-endian:
 *   header   page id u64, kind u16, elements u16, further pages of the same run u32
 *   meta     magic u32, version u32, page size u32, flags u32, root page u64, sequence u64, free list u64, pages u64,
 *            transaction u64, FNV-1a of all before u64
 *   leaf     per element: kind u32, where its key begins, counted from the element, u32, key bytes u32, value bytes u32
 *   branch   per element: where its key begins u32, key bytes u32, page u64
 */

export const pageKind = { branch: 1, leaf: 2, meta: 4 } as const;
/** Of an element of a leaf whose value is a bucket: its root page u64, sequence u64; for root 0 the page itself follows. */
export const bucketElement = 1;

/** Of the files that we write: what bbolt has on most computers. */
export const PAGE_BYTES = 4_096;
export const pageHeaderBytes = 16;
export const elementBytes = 16;
export const bucketHeaderBytes = 16;
export const metaPageBytes = pageHeaderBytes + 64;

/** Magic and version as they are in each meta page, behind its header. */
const MAGIC = 0xed0c_daed;
const VERSION = 2;
const CHECKSUM_AT = 56;
const SUM_START = 0xcbf2_9ce4_8422_2325n;
const SUM_PRIME = 0x100_0000_01b3n;
const PAGE_BYTES_MIN = 512;
const PAGE_BYTES_MAX = 65_536;
/** In place of the page of the free list: there is none, and who opens the file finds free pages by looking. */
const NO_FREE_LIST = 2n ** 64n - 1n;

export interface BoltMeta {
  readonly pageBytes: number;
  readonly rootId: number;
  /** All pages of the file have lower ids. */
  readonly pageCount: number;
  readonly transaction: number;
}

export interface PageHeader {
  readonly id: number;
  readonly kind: number;
  readonly count: number;
  readonly furtherPages: number;
}

export function writePageHeader(into: Buffer, { id, kind, count, furtherPages }: PageHeader): void {
  into.writeBigUInt64LE(BigInt(id), 0);
  into.writeUInt16LE(kind, 8);
  into.writeUInt16LE(count, 10);
  into.writeUInt32LE(furtherPages, 12);
}

export function readPageHeader(page: Buffer): PageHeader {
  return {
    id: readId(page, 0),
    kind: page.readUInt16LE(8),
    count: page.readUInt16LE(10),
    furtherPages: page.readUInt32LE(12),
  };
}

/** Beyond 2^53 it is rounded, and still no page of any file. */
export function readId(page: Buffer, at: number): number {
  return Number(page.readBigUInt64LE(at));
}

/** A whole page. bbolt goes by the one of two that has the later transaction. */
export function encodeMetaPage(id: 0 | 1, { pageBytes, rootId, pageCount, transaction }: BoltMeta): Buffer {
  const page = Buffer.alloc(pageBytes);
  writePageHeader(page, { id, kind: pageKind.meta, count: 0, furtherPages: 0 });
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

/** Whether a file that begins so is bbolt's; what is in it may still be damaged. */
export function isBolt(start: Buffer): boolean {
  return start.length >= metaPageBytes && start.readUInt32LE(pageHeaderBytes) === MAGIC;
}

/** Reads the beginning of a meta page. Throws DecodeError. */
export function decodeMetaPage(page: Buffer): BoltMeta {
  if (!isBolt(page)) throw new DecodeError("it does not begin as a database of bbolt");
  const meta = page.subarray(pageHeaderBytes);
  const version = meta.readUInt32LE(4);
  if (version !== VERSION)
    throw new DecodeError(`it has version ${version} of bbolt's format, not ${VERSION}`);
  if (meta.readBigUInt64LE(CHECKSUM_AT) !== checksumOf(meta)) {
    throw new DecodeError("the checksum of its meta page does not match");
  }
  const pageBytes = meta.readUInt32LE(8);
  const isPowerOfTwo = (pageBytes & (pageBytes - 1)) === 0;
  if (!isPowerOfTwo || pageBytes < PAGE_BYTES_MIN || pageBytes > PAGE_BYTES_MAX) {
    throw new DecodeError(`it claims pages of ${pageBytes} bytes`);
  }
  return {
    pageBytes,
    rootId: readId(meta, 16),
    pageCount: readId(meta, 40),
    transaction: readId(meta, 48),
  };
}

/** FNV-1a over 64 bits. */
function checksumOf(meta: Buffer): bigint {
  let sum = SUM_START;
  for (let at = 0; at < CHECKSUM_AT; at++) {
    sum = BigInt.asUintN(64, (sum ^ BigInt(meta[at] as number)) * SUM_PRIME);
  }
  return sum;
}
