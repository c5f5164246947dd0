import { DecodeError } from "../../../lib/errors.ts";
import type { FsFile } from "../../../lib/fs/fs.ts";
import { type BoltPair, childrenOf, pairsOf } from "./elements.ts";
import {
  type BoltMeta,
  bucketHeaderBytes,
  decodeMetaPage,
  metaPageBytes,
  pageHeaderBytes,
  pageKind,
  readId,
  readPageHeader,
} from "./layout.ts";

/** More branches above each other than any file has that fits on a disk. */
const DEPTH_MAX = 32;

/** Pages that follow each other in a bucket are mostly neighbours in the file: so much is read at once. */
const WINDOW_BYTES = 1 << 16;

/** Where a bucket is: a page of the file, or within the page that names it. */
type BucketPlace = number | Buffer;

/**
 * Reads a file of bbolt and believes nothing: a page is looked at once, in its place, of its kind, and keys ascend. So what
 * damaged or hostile files cost is bounded by their size, and in memory by `runBytesMax`. All methods throw DecodeError,
 * and what the file throws.
 */
export class BoltReader {
  readonly #file: Pick<FsFile, "read">;
  readonly #meta: BoltMeta;
  /** Largest page with all that belongs to it. */
  readonly #runBytesMax: number;
  readonly #buckets = new Map<string, BucketPlace>();
  #window = { position: 0, bytes: Buffer.alloc(0) };

  private constructor(file: Pick<FsFile, "read">, meta: BoltMeta, runBytesMax: number) {
    this.#file = file;
    this.#meta = meta;
    this.#runBytesMax = runBytesMax;
  }

  /** `sizeBytes`: of the database; the file may go on behind it. */
  static async open(file: Pick<FsFile, "read">, sizeBytes: number, runBytesMax: number): Promise<BoltReader> {
    const first = decodeMetaPage(await readAt(file, 0, metaPageBytes));
    const second = await readMeta(file, first.pageBytes);
    const meta = second !== undefined && second.transaction > first.transaction ? second : first;
    if (meta.pageCount * meta.pageBytes > sizeBytes) {
      throw new DecodeError(
        `it has ${sizeBytes} bytes, and claims ${meta.pageCount} pages of ${meta.pageBytes}`,
      );
    }
    const reader = new BoltReader(file, meta, runBytesMax);
    for await (const pairs of reader.#pairs(meta.rootId)) {
      for (const { key, value, isBucket } of pairs)
        if (isBucket) reader.#buckets.set(key.toString("latin1"), placeOf(value));
    }
    return reader;
  }

  /** All in the bucket, in ascending order of the keys, leaf by leaf; nothing when there is no such bucket. */
  async *entries(bucket: string): AsyncGenerator<readonly BoltPair[], void> {
    const place = this.#buckets.get(bucket);
    if (place !== undefined) yield* this.#pairs(place);
  }

  /** The entry with the highest key. */
  async last(bucket: string): Promise<BoltPair | undefined> {
    let place = this.#buckets.get(bucket);
    for (let depth = 0; place !== undefined && depth < DEPTH_MAX; depth++) {
      const page: Buffer = await this.#pageAt(place);
      if (readPageHeader(page).kind === pageKind.leaf) return pairsOf(page).at(-1);
      place = childrenOf(page).at(-1);
    }
    return undefined;
  }

  async *#pairs(root: BucketPlace): AsyncGenerator<readonly BoltPair[], void> {
    const seen = new Uint8Array(Math.ceil(this.#meta.pageCount / 8));
    /** What is left of each branch on the way down, the next child last. */
    const branches: BucketPlace[][] = [[root]];
    let lastKey: Buffer | undefined;
    while (branches.length > 0) {
      const place = branches.at(-1)?.pop();
      if (place === undefined) {
        branches.pop();
        continue;
      }
      if (typeof place === "number") visitOnce(seen, place);
      const page = await this.#pageAt(place);
      if (readPageHeader(page).kind === pageKind.branch) {
        if (branches.length === DEPTH_MAX) throw new DecodeError(`page ${String(place)} lies too deep`);
        branches.push(childrenOf(page).reverse());
        continue;
      }
      const pairs = pairsOf(page);
      for (const { key } of pairs) {
        if (lastKey !== undefined && lastKey.compare(key) >= 0) {
          throw new DecodeError(`the keys of page ${readId(page, 0)} are not in order`);
        }
        lastKey = key;
      }
      yield pairs;
    }
  }

  /** A leaf or branch, whole. */
  async #pageAt(place: BucketPlace): Promise<Buffer> {
    if (typeof place !== "number") return checkKind(place);
    const { pageBytes, pageCount } = this.#meta;
    // The first two are meta pages.
    if (place < 2 || place >= pageCount) throw new DecodeError(`it names page ${place} of ${pageCount}`);
    const first = await this.#readPage(place * pageBytes, pageBytes);
    const { id, furtherPages } = readPageHeader(checkKind(first));
    if (id !== place) throw new DecodeError(`page ${id} is in the place of page ${place}`);
    if (furtherPages === 0) return first;
    const bytes = (1 + furtherPages) * pageBytes;
    if (place + furtherPages >= pageCount || bytes > this.#runBytesMax) {
      throw new DecodeError(`page ${id} claims ${bytes} bytes`);
    }
    return await readAt(this.#file, place * pageBytes, bytes);
  }

  async #readPage(position: number, pageBytes: number): Promise<Buffer> {
    let at = position - this.#window.position;
    if (at < 0 || at + pageBytes > this.#window.bytes.length) {
      const target = Buffer.allocUnsafeSlow(WINDOW_BYTES);
      const read = await this.#file.read(target, position);
      if (read < pageBytes) throw new DecodeError(`it ends at byte ${position + read}`);
      this.#window = { position, bytes: target.subarray(0, read) };
      at = 0;
    }
    return this.#window.bytes.subarray(at, at + pageBytes);
  }
}

async function readMeta(file: Pick<FsFile, "read">, at: number): Promise<BoltMeta | undefined> {
  const page = await readAt(file, at, metaPageBytes);
  try {
    return decodeMetaPage(page);
  } catch (error) {
    // A crash may have torn the later one: the other is as good.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

async function readAt(file: Pick<FsFile, "read">, position: number, bytes: number): Promise<Buffer> {
  const target = Buffer.allocUnsafeSlow(bytes);
  const read = await file.read(target, position);
  if (read < bytes) throw new DecodeError(`it ends at byte ${position + read}`);
  return target;
}

function checkKind(page: Buffer): Buffer {
  const { id, kind } = readPageHeader(page);
  if (kind === pageKind.leaf || kind === pageKind.branch) return page;
  throw new DecodeError(`page ${id} is of kind ${kind}, neither leaf nor branch`);
}

function placeOf(bucket: Buffer): BucketPlace {
  if (bucket.length < bucketHeaderBytes) throw new DecodeError("a bucket has no header");
  const rootId = readId(bucket, 0);
  if (rootId !== 0) return rootId;
  if (bucket.length < bucketHeaderBytes + pageHeaderBytes) throw new DecodeError("a bucket has no page");
  return bucket.subarray(bucketHeaderBytes);
}

function visitOnce(seen: Uint8Array, id: number): void {
  const [at, bit] = [Math.floor(id / 8), 1 << (id % 8)];
  if (((seen[at] ?? 0) & bit) !== 0) throw new DecodeError(`page ${id} is named twice`);
  // What lies beyond the file is refused when it is read.
  if (at < seen.length) seen[at] = (seen[at] ?? 0) | bit;
}
