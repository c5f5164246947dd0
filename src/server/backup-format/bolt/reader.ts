/** Reads the buckets of a bbolt file, which may be corrupt or malicious. */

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

/**
 * Maximum depth of a B+ tree in a bbolt file. Valid files are far shallower, so a deeper tree is treated as
 * corrupt.
 */
const DEPTH_MAX = 32;

/** Maximum number of bytes to read ahead when the next leaves of a bucket are adjacent in the file. */
const READ_AHEAD_BYTES_MAX = 1 << 18;

/**
 * Identifies a B+ tree page in a bbolt file. It is normally a page id. For a small bucket that bbolt stores
 * inside its parent page, it is the page's bytes.
 */
type PageLocation = number | Buffer;

/**
 * Reads a bbolt file that may be corrupt or malicious. It checks the id, type and size of each page that it
 * loads. While iterating over a bucket, it also checks that the keys ascend and that no page is referenced
 * twice. A failed check throws DecodeError, and I/O errors are passed on.
 */
export class BoltReader {
  readonly #file: Pick<FsFile, "read">;
  readonly #meta: BoltMeta;
  /**
   * Maximum size of one B+ tree node in the bbolt file, in bytes. A node may span several consecutive pages.
   */
  readonly #runBytesMax: number;
  readonly #buckets = new Map<string, PageLocation>();
  /** The most recently read run of database pages, and the id of the first of them. */
  #window = { id: 0, bytes: Buffer.alloc(0) };
  /** The leaf page that holds a bucket's last key, as read by `last()`. It can be large, so it is kept for reuse. */
  #lastLeaf: { readonly location: PageLocation; readonly page: Buffer } | undefined;

  private constructor(file: Pick<FsFile, "read">, meta: BoltMeta, runBytesMax: number) {
    this.#file = file;
    this.#meta = meta;
    this.#runBytesMax = runBytesMax;
  }

  /** Opens the bbolt database that is stored in the first `sizeBytes` bytes of the file. */
  static async open(file: Pick<FsFile, "read">, sizeBytes: number, runBytesMax: number): Promise<BoltReader> {
    const first = decodeMetaPage(await readInto(Buffer.alloc(metaPageBytes), file, 0));
    const second = await readMeta(file, first.pageBytes);
    const meta = second !== undefined && second.transaction > first.transaction ? second : first;
    if (meta.pageCount * meta.pageBytes > sizeBytes) {
      throw new DecodeError(
        `the database has ${sizeBytes} bytes, but its meta page declares ${meta.pageCount} pages of ${meta.pageBytes} bytes`,
      );
    }
    const reader = new BoltReader(file, meta, runBytesMax);
    for await (const pairs of reader.#pairs(meta.rootId)) {
      for (const { key, value, isBucket } of pairs)
        if (isBucket) reader.#buckets.set(key.toString("latin1"), rootLocationOf(value));
    }
    return reader;
  }

  /** The offset at which the pages end. bbolt ignores the rest of its file. */
  get sizeBytes(): number {
    return this.#meta.pageCount * this.#meta.pageBytes;
  }

  /**
   * Yields the key-value pairs of a bbolt bucket in ascending key order, as one array per leaf page. Yields
   * nothing if the bucket does not exist.
   */
  async *entries(bucket: string): AsyncGenerator<readonly BoltPair[], void> {
    const location = this.#buckets.get(bucket);
    if (location !== undefined) yield* this.#pairs(location);
  }

  /**
   * Returns the last key-value pair of a bbolt bucket, or undefined if the bucket is empty or does not exist.
   */
  async last(bucket: string): Promise<BoltPair | undefined> {
    let location = this.#buckets.get(bucket);
    for (let depth = 0; location !== undefined && depth < DEPTH_MAX; depth++) {
      const page: Buffer = await this.#pageAt(location);
      if (readPageHeader(page).kind === pageKind.leaf) {
        this.#lastLeaf = { location, page };
        return pairsOf(page).at(-1);
      }
      location = childrenOf(page).at(-1);
    }
    return undefined;
  }

  async *#pairs(root: PageLocation): AsyncGenerator<readonly BoltPair[], void> {
    const seen = new Uint8Array(Math.ceil(this.#meta.pageCount / 8));
    /**
     * The stack of a depth-first B+ tree traversal. Each level holds the child pages that are still to be
     * visited, with the next one last.
     */
    const branches: PageLocation[][] = [[root]];
    let lastKey: Buffer | undefined;
    let leafDepth: number | undefined;
    while (branches.length > 0) {
      const location = branches.at(-1)?.pop();
      if (location === undefined) {
        branches.pop();
        continue;
      }
      if (typeof location === "number") visitOnce(seen, location);
      // Branches are not read ahead, because their leaves would displace them from the window.
      const page = await this.#pageAt(location, branches.length === leafDepth ? branches.at(-1) : undefined);
      if (readPageHeader(page).kind === pageKind.branch) {
        if (branches.length === DEPTH_MAX)
          throw new DecodeError(
            `the bbolt B+ tree exceeds the maximum tree depth at page ${String(location)}`,
          );
        branches.push(childrenOf(page).reverse());
        continue;
      }
      leafDepth = branches.length;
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

  /**
   * Reads a leaf or branch page with its overflow pages.
   *
   * @param upcoming - The pages that the caller will read afterwards, with the next one last.
   */
  async #pageAt(location: PageLocation, upcoming: readonly PageLocation[] = []): Promise<Buffer> {
    if (typeof location !== "number") return checkKind(location);
    if (location === this.#lastLeaf?.location) return this.#lastLeaf.page;
    const { pageBytes, pageCount } = this.#meta;
    // Pages 0 and 1 are the meta pages.
    if (location < 2 || location >= pageCount)
      throw new DecodeError(`invalid reference to page ${location} in a file of ${pageCount} pages`);
    const first = await this.#readPages(location, 1, upcoming);
    const { id, overflowPages } = readPageHeader(checkKind(first));
    if (id !== location) throw new DecodeError(`expected page ${location} but found page ${id}`);
    if (overflowPages === 0) return first;
    const bytes = (1 + overflowPages) * pageBytes;
    if (location + overflowPages >= pageCount || bytes > this.#runBytesMax) {
      throw new DecodeError(`page ${id} declares an invalid size of ${bytes} bytes`);
    }
    return await this.#readPages(location, 1 + overflowPages, upcoming);
  }

  /**
   * Returns `count` pages, starting with page `id`. The same read fetches the `upcoming` pages that follow
   * without a gap. No other page is read ahead, so a traversal reads each page once, however fragmented the
   * file is.
   */
  async #readPages(id: number, count: number, upcoming: readonly PageLocation[]): Promise<Buffer> {
    const { pageBytes, pageCount } = this.#meta;
    const window = this.#window;
    const at = id < window.id ? window.bytes.length : (id - window.id) * pageBytes;
    const end = at + count * pageBytes;
    if (end <= window.bytes.length) return window.bytes.subarray(at, end);
    const aheadMax = Math.min(READ_AHEAD_BYTES_MAX / pageBytes, pageCount - id - count);
    let ahead = 0;
    while (ahead < aheadMax && upcoming.at(-1 - ahead) === id + count + ahead) ahead++;
    const bytes = Buffer.allocUnsafeSlow((count + ahead) * pageBytes);
    const kept = at < window.bytes.length ? window.bytes.copy(bytes, 0, at) : 0;
    await readInto(bytes.subarray(kept), this.#file, id * pageBytes + kept);
    this.#window = { id, bytes };
    return bytes.subarray(0, count * pageBytes);
  }
}

async function readMeta(file: Pick<FsFile, "read">, at: number): Promise<BoltMeta | undefined> {
  const page = await readInto(Buffer.alloc(metaPageBytes), file, at);
  try {
    return decodeMetaPage(page);
  } catch (error) {
    // A crash may have torn this meta page. The other one is then used.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

async function readInto(target: Buffer, file: Pick<FsFile, "read">, position: number): Promise<Buffer> {
  const read = await file.read(target, position);
  if (read < target.length)
    throw new DecodeError(`unexpected end of the bbolt database file at byte ${position + read}`);
  return target;
}

function checkKind(page: Buffer): Buffer {
  const { id, kind } = readPageHeader(page);
  if (kind === pageKind.leaf || kind === pageKind.branch) return page;
  throw new DecodeError(`page ${id} has kind ${kind}, which is neither leaf nor branch`);
}

function rootLocationOf(bucket: Buffer): PageLocation {
  if (bucket.length < bucketHeaderBytes)
    throw new DecodeError("a bbolt bucket is too short to contain its header");
  const rootId = readId(bucket, 0);
  if (rootId !== 0) return rootId;
  if (bucket.length < bucketHeaderBytes + pageHeaderBytes)
    throw new DecodeError("an inline bbolt bucket is too short to contain its page");
  return bucket.subarray(bucketHeaderBytes);
}

function visitOnce(seen: Uint8Array, id: number): void {
  const [at, bit] = [Math.floor(id / 8), 1 << (id % 8)];
  if (((seen[at] ?? 0) & bit) !== 0) throw new DecodeError(`page ${id} is referenced twice`);
  // An id beyond the end of the file is rejected when the page is read.
  if (at < seen.length) seen[at] = (seen[at] ?? 0) | bit;
}
