/** Writes a change file in one pass, with memory for only a few blocks. */

import type { ByteString } from "../lib/bytes.ts";
import { crc32 } from "../lib/hash/crc32.ts";
import { BlockEncoder } from "./block.ts";
import type { TemporaryFile } from "./directory.ts";
import {
  type BlockEntry,
  compress,
  type Extent,
  encodeSummary,
  type FileOrigin,
  INDEX_KEY_BYTES_MAX,
} from "./file-format.ts";
import type { Change, Span, TimeRow } from "./types.ts";

/**
 * A block ends once it has both `BLOCK_BYTES_MIN` and `BLOCK_CHANGES_MIN`, or at `BLOCK_BYTES_MAX`. A query for one key
 * decompresses a whole block, but large values compress well only next to their other versions.
 */
const BLOCK_BYTES_MIN = 64 * 1024;
const BLOCK_CHANGES_MIN = 48;
const BLOCK_BYTES_MAX = 512 * 1024;
/** Size of the compressed blocks that are written to the disk together. */
const WRITE_BYTES = 256 * 1024;
/**
 * If a block keeps more than this share of its size when compressed, the next `RAW_BLOCKS` are stored as they are. Compression is
 * the largest cost of a save, and gains nothing for encrypted values.
 */
const COMPRESSED_SHARE_MAX = 0.8;
const RAW_BLOCKS = 15;

type Bounds = { -readonly [Field in Exclude<keyof BlockEntry, "extent" | "isRaw">]: BlockEntry[Field] };

export class ChangeFileWriter {
  /** Size of the finished blocks before compression. */
  rawBytes = 0;
  readonly #target: TemporaryFile;
  readonly #encoder = new BlockEncoder();
  readonly #index: BlockEntry[] = [];
  #bounds: Bounds | undefined;
  #blockChanges = 0;
  #changeCount = 0;
  #rawBlocksLeft = 0;
  #unwritten: Buffer[] = [];
  #unwrittenBytes = 0;

  constructor(target: TemporaryFile) {
    this.#target = target;
  }

  /**
   * Adds a change. Any order gives a correct file, but only the order by key and then revision gives a small and fast one.
   *
   * @returns True if the block is full. The caller must then await `endBlock`.
   */
  add(change: Change): boolean {
    const { key, modRevision: revision, sub } = change.record;
    this.#bounds ??= {
      keyMin: key,
      keyMax: key,
      revisionMin: revision,
      revisionMax: revision,
      subMin: sub,
      subMax: sub,
    };
    const bounds = this.#bounds;
    if (key > bounds.keyMax) bounds.keyMax = key;
    else if (key < bounds.keyMin) bounds.keyMin = key;
    bounds.revisionMin = Math.min(bounds.revisionMin, revision);
    bounds.revisionMax = Math.max(bounds.revisionMax, revision);
    bounds.subMin = Math.min(bounds.subMin, sub);
    bounds.subMax = Math.max(bounds.subMax, sub);
    this.#encoder.add(change);
    this.#changeCount++;
    const bytesMax = ++this.#blockChanges < BLOCK_CHANGES_MIN ? BLOCK_BYTES_MAX : BLOCK_BYTES_MIN;
    return this.#encoder.sizeBytes >= bytesMax;
  }

  async endBlock(): Promise<void> {
    const bounds = this.#bounds;
    if (bounds === undefined) return;
    const block = this.#encoder.take();
    const cut = (key: ByteString) => key.slice(0, INDEX_KEY_BYTES_MAX) as ByteString;
    const isRaw = this.#rawBlocksLeft > 0;
    // The result of a compression is a view of a buffer of the original size, which must not wait for the next write.
    const stored = isRaw ? block : Buffer.from(compress(block));
    if (isRaw) this.#rawBlocksLeft--;
    else if (stored.length > COMPRESSED_SHARE_MAX * block.length) this.#rawBlocksLeft = RAW_BLOCKS;
    const keys = { keyMin: cut(bounds.keyMin), keyMax: cut(bounds.keyMax) };
    this.#index.push({ ...bounds, ...keys, extent: this.#append(stored), ...(isRaw && { isRaw }) });
    this.rawBytes += block.length;
    this.#bounds = undefined;
    this.#blockChanges = 0;
    // A raw block shares its memory with the encoder, so it must be written before the next change is added.
    if (isRaw || this.#unwrittenBytes >= WRITE_BYTES) await this.#flush();
  }

  /**
   * Writes the rest of the file. The caller states that it has added every change of `span`.
   *
   * @param times - The commit times of the span, in the order of their revisions. The first row may be that of the revision before it.
   */
  async finish(span: Span, origin: FileOrigin, times: readonly TimeRow[]): Promise<void> {
    await this.endBlock();
    const steps = times.map(([revision, timeMs], row) => {
      const [lastRevision, lastTimeMs] = times[row - 1] ?? [0, 0];
      return [revision - lastRevision, timeMs - lastTimeMs];
    });
    const summary = encodeSummary({
      from: span.from,
      to: span.to,
      timelineId: origin.timelineId,
      excluded: origin.excluded,
      writtenAtMs: origin.writtenAtMs,
      timeMsMin: times.reduce((lowest, [, timeMs]) => Math.min(lowest, timeMs), times[0]?.[1] ?? 0),
      timeMsMax: times.reduce((highest, [, timeMs]) => Math.max(highest, timeMs), 0),
      changeCount: this.#changeCount,
      rawBytes: this.rawBytes,
      times: this.#append(compress(Buffer.from(JSON.stringify(steps)))),
      index: this.#append(compress(Buffer.from(JSON.stringify(this.#index)))),
    });
    this.#unwritten.push(summary);
    await this.#flush();
  }

  #append(part: Buffer): Extent {
    const offset = this.#target.sizeBytes + this.#unwrittenBytes;
    this.#unwritten.push(part);
    this.#unwrittenBytes += part.length;
    return [offset, part.length, crc32(part)];
  }

  async #flush(): Promise<void> {
    await this.#target.append(this.#unwritten);
    this.#unwritten = [];
    this.#unwrittenBytes = 0;
  }
}
