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

/** Elements gather up to this size: what a reader of the file looks at once, and what is in memory of one that is written. */
const RUN_BYTES = 1 << 18;
const zeros = Buffer.alloc(1 << 16);

export interface BoltBucket {
  readonly name: string;
  /** What the bucket holds at most. */
  readonly sizeMax: BucketSize;
  /** In ascending order of the bytes of their keys, over all pages. */
  readonly pages: MaybeAsyncIterable<Iterable<BoltEntry>>;
}

export interface BucketSize {
  readonly entries: number;
  /** Keys and values. */
  readonly bytes: number;
  readonly keyBytes: number;
}

/** The bytes of a file, of which the size is known before the first. */
export interface BoltFile {
  readonly sizeBytes: number;
  /** To be iterated once. Throws what the buckets throw. */
  readonly pieces: AsyncGenerator<Uint8Array, void>;
}

/**
 * A database file of bbolt with these buckets, one after the other, written from its first byte to its last.
 * Its first pages must name the last one, the root; so the buckets say beforehand what they take at most, and what they leave
 * of it are free pages before the root. `runBytes` is for tests.
 */
export function encodeBolt(buckets: readonly BoltBucket[], runBytes = RUN_BYTES): BoltFile {
  const pagesMax = buckets.map(({ sizeMax }) => pagesMaxOf(sizeMax, runBytes));
  // Two meta pages before them, the root behind them.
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
  assert(nextId <= rootId, "buckets are no larger than they said");
  for (let left = (rootId - nextId) * PAGE_BYTES; left > 0; left -= zeros.length)
    yield zeros.subarray(0, left);
  const root = new PageRun(pageKind.leaf, PAGE_BYTES);
  trees.sort((left, right) => (left.name < right.name ? -1 : 1));
  for (const tree of trees) root.add(bucketEntry(tree.name, tree.rootId), bucketElement);
  const encoded = root.encode(rootId);
  assert(encoded.pageCount === 1, "the names of the buckets fit in one page");
  yield* encoded.pieces;
}

/** One bucket: its leaves as the entries come, then the branches above them, level by level. */
class TreeWriter {
  nextId: number;
  /** Known when all is written. */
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

/** How many pages TreeWriter makes of so much at most. */
function pagesMaxOf({ entries, bytes, keyBytes }: BucketSize, runBytes: number): number {
  let pages = 0;
  for (let levelBytes = bytes + entries * elementBytes; ; ) {
    // Each but the last holds runBytes at least, and wastes less than a page.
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

/** An entry whose bytes are at hand. */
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
