/** Writes a bbolt file in a single sequential pass, so that a backup can be streamed. See backup/DESIGN.md. */

import { assert } from "../../../lib/assert.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";
import {
  bucketElement,
  bucketHeaderBytes,
  elementBytes,
  encodeMetaPage,
  PAGE_BYTES,
  pageHeaderBytes,
  pageKind,
} from "./layout.ts";
import { type BoltChild, type BoltEntry, PageRun } from "./page-run.ts";

/**
 * Target size of a B+ tree node in the bbolt file, in bytes. Readers and the writer hold a whole node in
 * memory at a time.
 */
const RUN_BYTES = 1 << 18;
const zeros = Buffer.alloc(1 << 16);

export interface BoltBucket {
  readonly name: string;
  /** Upper bounds on the number and total size of the key-value pairs in this bbolt bucket. */
  readonly sizeMax: BucketSize;
  /**
   * The key-value pairs to write to the bbolt bucket, in batches. Keys must be in ascending byte order,
   * within and across batches.
   */
  readonly pages: MaybeAsyncIterable<Iterable<BoltEntry>>;
}

export interface BucketSize {
  readonly entries: number;
  /** Total size of the keys and values in the bbolt bucket, in bytes. */
  readonly bytes: number;
  readonly keyBytes: number;
}

/** An encoded bbolt file: its total size, known in advance, and a stream of its bytes. */
export interface BoltFile {
  readonly sizeBytes: number;
  /**
   * The bytes of the bbolt file, which can be iterated only once. An error while reading a bucket's entries
   * is rethrown to the consumer.
   */
  readonly pieces: AsyncGenerator<Uint8Array, void>;
}

/**
 * Encodes the given buckets as a bbolt database file, and returns it as a stream.
 *
 * The file header is sent first but depends on the file's length. Each bucket must therefore declare its
 * maximum size in advance. Unused space becomes free pages.
 *
 * @param runBytes - Target size of a B+ tree node. Only tests set it.
 */
export function encodeBolt(buckets: readonly BoltBucket[], runBytes = RUN_BYTES): BoltFile {
  const pagesMax = buckets.map(({ sizeMax }) => pagesMaxOf(sizeMax, runBytes));
  // Add the two meta pages and the root page.
  const pageCount = pagesMax.reduce((sum, pages) => sum + pages, 3);
  return { sizeBytes: pageCount * PAGE_BYTES, pieces: writeFile(buckets, pageCount, runBytes) };
}

async function* writeFile(
  buckets: readonly BoltBucket[],
  pageCount: number,
  runBytes: number,
): AsyncGenerator<Uint8Array, void> {
  const rootId = pageCount - 1;
  for (const id of [0, 1] as const)
    yield encodeMetaPage(id, { pageBytes: PAGE_BYTES, rootId, pageCount, transaction: 2 - id });
  const trees: { readonly name: string; readonly rootId: number }[] = [];
  let nextId = 2;
  for (const { name, pages } of buckets) {
    const tree = new TreeWriter(nextId, runBytes);
    yield* tree.write(pages);
    nextId = tree.nextId;
    trees.push({ name, rootId: tree.rootId });
  }
  assert(nextId <= rootId, "a bbolt bucket needs more pages than were reserved for it");
  for (let left = (rootId - nextId) * PAGE_BYTES; left > 0; left -= zeros.length)
    yield zeros.subarray(0, left);
  const root = new PageRun(pageKind.leaf, PAGE_BYTES);
  trees.sort((left, right) => (left.name < right.name ? -1 : 1));
  for (const tree of trees) root.add(bucketEntry(tree.name, tree.rootId), bucketElement);
  const encoded = root.encode(rootId);
  assert(encoded.pageCount === 1, "the bucket names do not fit in the root page of the bbolt file");
  yield* encoded.pieces;
}

/**
 * Writes the B+ tree of one bbolt bucket. Leaf pages are written as the entries arrive, and branch pages
 * afterwards, from the bottom up.
 */
class TreeWriter {
  nextId: number;
  /** Page id of the root of the bucket's B+ tree. Valid only after write() has finished. */
  rootId = 0;
  readonly #runBytes: number;

  constructor(firstId: number, runBytes: number) {
    this.nextId = firstId;
    this.#runBytes = runBytes;
  }

  async *write(pages: BoltBucket["pages"]): AsyncGenerator<Uint8Array, void> {
    let level: BoltChild[] = [];
    let run = new PageRun(pageKind.leaf, this.#runBytes);
    for await (const page of pages) {
      for (const entry of page) {
        run.add(entry);
        if (!run.isFull) continue;
        yield* this.#end(run, level);
        run = new PageRun(pageKind.leaf, this.#runBytes);
      }
    }
    if (run.count > 0 || level.length === 0) yield* this.#end(run, level);
    while (level.length > 1) {
      const above: BoltChild[] = [];
      let branch = new PageRun(pageKind.branch, this.#runBytes);
      for (const child of level) {
        branch.addChild(child);
        if (!branch.isFull) continue;
        yield* this.#end(branch, above);
        branch = new PageRun(pageKind.branch, this.#runBytes);
      }
      if (branch.count > 0) yield* this.#end(branch, above);
      level = above;
    }
    this.rootId = (level[0] as BoltChild).id;
  }

  #end(run: PageRun, level: BoltChild[]): readonly Uint8Array[] {
    const id = this.nextId;
    const { pageCount, pieces } = run.encode(id);
    level.push({ id, firstKey: run.firstKey });
    this.nextId += pageCount;
    return pieces;
  }
}

/**
 * Returns an upper bound on the number of bbolt pages needed for a bucket with the given entry count and
 * size.
 */
function pagesMaxOf({ entries, bytes, keyBytes }: BucketSize, runBytes: number): number {
  let pages = 0;
  for (let levelBytes = bytes + entries * elementBytes; ;) {
    // Every run but the last holds at least `runBytes`, and each run wastes less than one page.
    const runs = Math.floor(levelBytes / runBytes) + 1;
    pages += Math.floor((levelBytes + runs * pageHeaderBytes) / PAGE_BYTES) + runs;
    if (runs === 1) return pages;
    levelBytes = runs * (elementBytes + keyBytes);
  }
}

function bucketEntry(name: string, rootId: number): BoltEntry {
  const value = Buffer.alloc(bucketHeaderBytes);
  value.writeBigUInt64LE(BigInt(rootId), 0);
  return bytesEntry(Buffer.from(name, "latin1"), value);
}

/** Wraps an already encoded key and value as an entry for a bbolt bucket. */
export function bytesEntry(key: Uint8Array, value: Uint8Array): BoltEntry {
  return {
    keyBytes: key.length,
    bytesMax: key.length + value.length,
    write: (into, at) => {
      into.set(key, at);
      into.set(value, at + key.length);
      return at + key.length + value.length;
    },
  };
}
