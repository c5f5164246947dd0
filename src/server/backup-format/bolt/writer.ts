/** Writes a bbolt file in a single sequential pass, so that a backup can be streamed. See DESIGN.md. */

import { assert } from "../../../lib/assert.ts";
import type { MaybeAsyncIterable } from "../../../lib/async/maybe-promise.ts";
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

/** Target size of a leaf or branch. It is the unit that a reader loads and that the writer buffers. */
const RUN_BYTES = 1 << 18;
const zeros = Buffer.alloc(1 << 16);

export interface BoltBucket {
  readonly name: string;
  /** Upper bound on the bucket's contents. */
  readonly sizeMax: BucketSize;
  /** The entries in batches, in ascending byte order of their keys across all batches. */
  readonly pages: MaybeAsyncIterable<Iterable<BoltEntry>>;
}

export interface BucketSize {
  readonly entries: number;
  /** Total size of the keys and values. */
  readonly bytes: number;
  readonly keyBytes: number;
}

/** A file as a stream of bytes whose total size is known in advance. */
export interface BoltFile {
  readonly sizeBytes: number;
  /** The file's bytes. Can be iterated once. Errors from the buckets propagate. */
  readonly pieces: AsyncGenerator<Uint8Array, void>;
}

/**
 * Encodes `buckets` as a bbolt file, from the first byte to the last. The meta pages at the start must
 * already point to the root page at the end. Each bucket therefore declares an upper bound on its size, and
 * unused space becomes free pages before the root.
 *
 * @param runBytes - Overrides the leaf and branch size in tests.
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
  assert(nextId <= rootId, "a bucket exceeded its declared maximum size");
  for (let left = (rootId - nextId) * PAGE_BYTES; left > 0; left -= zeros.length)
    yield zeros.subarray(0, left);
  const root = new PageRun(pageKind.leaf, PAGE_BYTES);
  trees.sort((left, right) => (left.name < right.name ? -1 : 1));
  for (const tree of trees) root.add(bucketEntry(tree.name, tree.rootId), bucketElement);
  const encoded = root.encode(rootId);
  assert(encoded.pageCount === 1, "the bucket names do not fit in one page");
  yield* encoded.pieces;
}

/** Writes one bucket's B+ tree: the leaves as entries arrive, then the branches level by level. */
class TreeWriter {
  nextId: number;
  /** Id of the root page. Valid after write() has finished. */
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

/** Returns the maximum number of pages that TreeWriter needs for a bucket of this size. */
function pagesMaxOf({ entries, bytes, keyBytes }: BucketSize, runBytes: number): number {
  let pages = 0;
  for (let levelBytes = bytes + entries * elementBytes; ; ) {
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

/** Returns an entry for a key and value that are already encoded. */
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
