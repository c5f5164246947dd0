/**
 * Builds one node of a bbolt B+ tree. A node is stored as a run of consecutive pages: a first page and its
 * overflow pages.
 */

import { allocateReusable, releaseForReuse } from "../../util/reusable-buffers.ts";
import {
  type bucketElement,
  elementBytes,
  PAGE_BYTES,
  pageHeaderBytes,
  pageKind,
  writePageHeader,
} from "./layout.ts";

/** A key and its value, to be written to a leaf page of a bbolt file. */
export interface BoltEntry {
  readonly keyBytes: number;
  /** Upper bound on the combined size of this bbolt entry's key and value, in bytes. */
  readonly bytesMax: number;
  /**
   * Copies the key and then the value into a buffer at offset `at`. Returns the offset just past the value.
   */
  write(into: Buffer, at: number): number;
}

/** A parent's reference to a child node in a bbolt B+ tree: the child's page id and first key. */
export interface BoltChild {
  readonly id: number;
  readonly firstKey: Uint8Array;
}

/**
 * Bytes allocated beyond the target size of a B+ tree node, because the last entry added to a node can exceed
 * that size.
 */
const SPARE_BYTES = 1 << 12;

/**
 * Builds one leaf or branch node of a bbolt B+ tree, element by element. The node occupies as many
 * consecutive pages as it needs.
 */
export class PageRun {
  readonly #bytesMin: number;
  #data: Buffer = Buffer.alloc(0);
  #filled = 0;
  /** The offset at which each element of this B+ tree node ends in the node's data buffer. */
  readonly #ends: number[] = [];
  readonly #keyLengths: number[] = [];
  // Each element's child page id (in a branch) or flags (in a leaf).
  readonly #tags: number[] = [];
  readonly #kind: typeof pageKind.leaf | typeof pageKind.branch;

  /**
   * Creates an empty B+ tree node, which counts as full once it holds `bytesMin` bytes. The last element may
   * exceed that size, because elements are never split.
   */
  constructor(kind: typeof pageKind.leaf | typeof pageKind.branch, bytesMin: number) {
    this.#kind = kind;
    this.#bytesMin = bytesMin;
  }

  get count(): number {
    return this.#ends.length;
  }

  get isFull(): boolean {
    return this.#contentBytes >= this.#bytesMin;
  }

  get firstKey(): Uint8Array {
    // Copy the key, so that the parent branch does not keep the whole buffer alive.
    return Uint8Array.from(this.#data.subarray(0, this.#keyLengths[0] ?? 0));
  }

  add(entry: BoltEntry, kind: 0 | typeof bucketElement = 0): void {
    this.#ensureCapacity(entry.bytesMax);
    this.#push(entry.write(this.#data, this.#filled), entry.keyBytes, kind);
  }

  addChild({ id, firstKey }: BoltChild): void {
    this.#ensureCapacity(firstKey.length);
    this.#data.set(firstKey, this.#filled);
    this.#push(this.#filled + firstKey.length, firstKey.length, id);
  }

  /**
   * Encodes this B+ tree node as consecutive bbolt pages, starting at page number `id`. Call it only once.
   */
  encode(id: number): { readonly pageCount: number; readonly pieces: readonly Uint8Array[] } {
    const { count } = this;
    const head = Buffer.alloc(pageHeaderBytes + count * elementBytes);
    const bytes = head.length + this.#filled;
    const pageCount = Math.ceil(bytes / PAGE_BYTES);
    writePageHeader(head, { id, kind: this.#kind, count, overflowPages: pageCount - 1 });
    let start = 0;
    for (let i = 0; i < count; i++) {
      const at = pageHeaderBytes + i * elementBytes;
      const end = this.#ends[i] as number;
      this.#writeElement(head, at, head.length + start - at, i, end - start);
      start = end;
    }
    const rest = Buffer.alloc(pageCount * PAGE_BYTES - bytes);
    return { pageCount, pieces: [head, this.#data.subarray(0, this.#filled), rest] };
  }

  #writeElement(head: Buffer, at: number, keyAt: number, i: number, bytes: number): void {
    const keyLength = this.#keyLengths[i] as number;
    const tag = this.#tags[i] as number;
    if (this.#kind === pageKind.leaf) {
      head.writeUInt32LE(tag, at);
      head.writeUInt32LE(keyAt, at + 4);
      head.writeUInt32LE(keyLength, at + 8);
      head.writeUInt32LE(bytes - keyLength, at + 12);
    } else {
      head.writeUInt32LE(keyAt, at);
      head.writeUInt32LE(keyLength, at + 4);
      head.writeBigUInt64LE(BigInt(tag), at + 8);
    }
  }

  get #contentBytes(): number {
    return this.#filled + this.count * elementBytes;
  }

  #push(end: number, keyLength: number, tag: number): void {
    this.#ends.push(end);
    this.#keyLengths.push(keyLength);
    this.#tags.push(tag);
    this.#filled = end;
  }

  #ensureCapacity(bytes: number): void {
    const needed = this.#filled + bytes;
    if (needed <= this.#data.length) return;
    const grown = allocateReusable(Math.max(needed, this.#bytesMin + SPARE_BYTES));
    this.#data.copy(grown, 0, 0, this.#filled);
    releaseForReuse(this.#data);
    this.#data = grown;
  }
}
