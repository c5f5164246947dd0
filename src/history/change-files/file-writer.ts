/** Writes a change file in one pass, with memory for only a few blocks. */

import { type ByteString, EMPTY, writeInto } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { isUnchanged } from "../index.ts";
import { BlockEncoder, isSameVersion } from "./block.ts";
import type { TemporaryFile } from "./directory.ts";
import {
  type BlockEntry,
  compress,
  type Extent,
  encodeSummary,
  type FileOrigin,
  INDEX_KEY_BYTES_MAX,
  type LossRow,
  type Part,
} from "./file-format.ts";
import { KeyOutline, OperationOutline } from "./outline.ts";
import { isInRunUpTo, isRepeatedRoutine } from "./run-ends.ts";
import { ThinnableCounter } from "./thinning-rule.ts";
import type { ChangeRecord, Loss, Span, StoredChange, TimeRow } from "./types.ts";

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
/** A smaller block, such as one with only large values, says nothing about the next ones. */
const PROBE_BYTES_MIN = 1_024;
/** Size of the sample that shows whether a large value is worth compressing. */
const SAMPLE_BYTES = 8 * 1024;
/** Number of large values that are remembered, which is more than the three open blocks can have. */
const LARGE_VALUES_MAX = 18;

/** The checksums of large values that do not compress. A later file stores such a value again as a previous version. */
const rawChecksums = new WeakMap<ChangeRecord, number>();

type Bounds = { -readonly [Field in `${"key" | "revision" | "sub"}${"Min" | "Max"}`]: BlockEntry[Field] };

export class ChangeFileWriter {
  /** Size of the finished blocks before compression. */
  rawBytes = 0;
  readonly #target: TemporaryFile;
  readonly #main = new OpenBlock();
  readonly #interior = new OpenBlock();
  readonly #unchanged = new OpenBlock();
  readonly #open = [this.#main, this.#interior, this.#unchanged];
  readonly #index: BlockEntry[] = [];
  readonly #keys = new KeyOutline();
  readonly #operations = new OperationOutline();
  /** A routine write whose block depends on whether the next real change continues its run. */
  #held: StoredChange | undefined;
  /** The last stored large values. A block begins with the version that another one ends with. */
  #large: { readonly record: ChangeRecord; readonly part: Part }[] = [];
  #changeCount = 0;
  #thinnedCount = 0;
  readonly #thinnable = new ThinnableCounter();
  #rawBlocksLeft = 0;
  /** Holds the large values of one block until they are written. */
  #valueBuffer = Buffer.alloc(0);
  #unwritten: Buffer[] = [];
  #unwrittenBytes = 0;

  constructor(target: TemporaryFile) {
    this.#target = target;
  }

  /**
   * Adds a change. Any order gives a correct file, but only the order by key and then revision gives a small and fast one.
   *
   * @returns True if a block is full. The caller must then await `endBlock`.
   */
  add(change: StoredChange): boolean {
    const { record } = change;
    if (isUnchanged(record)) this.#unchanged.add(change);
    else this.#addRealChange(change);
    this.#keys.add(record.key);
    this.#operations.add(record.stamp?.operation);
    this.#changeCount++;
    if (record.isThinned && !record.isErased) this.#thinnedCount++;
    this.#thinnable.add(change);
    return this.#main.isFull || this.#interior.isFull || this.#unchanged.isFull;
  }

  #addRealChange(change: StoredChange): void {
    const { record } = change;
    const held = this.#held;
    if (held !== undefined) {
      const isInterior = held.record.key === record.key && isInRunUpTo(held.record, record);
      (isInterior ? this.#interior : this.#main).add(held);
    }
    this.#held = isRepeatedRoutine(record) ? change : undefined;
    if (this.#held === undefined) this.#main.add(change);
  }

  /** Writes the blocks that are full. */
  async endBlock(): Promise<void> {
    for (const open of this.#open) if (open.isFull) await this.#write(open);
  }

  /** Writes all changes so far. Call this before the order of the keys starts again, so that the blocks have narrow bounds. */
  async endSequence(): Promise<void> {
    if (this.#held !== undefined) this.#main.add(this.#held);
    this.#held = undefined;
    for (const open of this.#open) await this.#write(open);
  }

  async #write(open: OpenBlock): Promise<void> {
    const taken = open.take();
    if (taken === undefined) return;
    const { block, large, ...entry } = taken;
    const values = this.#storeLarge(large);
    const part = this.#storeBlock(block);
    const isInterior = open === this.#interior;
    this.#index.push({
      ...entry,
      ...part,
      ...(values.length > 0 && { values }),
      ...(isInterior && { isInterior }),
      ...(open === this.#unchanged && { isUnchanged: true }),
    });
    // The memory of a raw part is used again for the next block.
    if ([part, ...values].some(({ isRaw }) => isRaw) || this.#unwrittenBytes >= WRITE_BYTES)
      await this.#flush();
  }

  #storeLarge(records: readonly ChangeRecord[]): Part[] {
    const sizeBytes = records.reduce((sum, { value }) => sum + value.length, 0);
    if (sizeBytes > this.#valueBuffer.length) this.#valueBuffer = Buffer.allocUnsafeSlow(sizeBytes);
    let at = 0;
    return records.map((record) => {
      const known = this.#large.find((each) => isSameVersion(each.record, record));
      if (known !== undefined) return known.part;
      const bytes = this.#valueBuffer.subarray(at, at + record.value.length);
      at += bytes.length;
      writeInto(bytes, record.value, 0);
      const checksum = rawChecksums.get(record);
      const part = this.#store(bytes, checksum !== undefined || !seemsCompressible(bytes), checksum);
      if (part.isRaw) rawChecksums.set(record, part.extent[2]);
      this.#large = [{ record: { ...record, value: EMPTY }, part }, ...this.#large].slice(
        0,
        LARGE_VALUES_MAX,
      );
      return part;
    });
  }

  #storeBlock(bytes: Buffer): Part {
    const part = this.#store(bytes, this.#rawBlocksLeft > 0);
    const [, storedBytes] = part.extent;
    if (part.isRaw) this.#rawBlocksLeft--;
    else if (bytes.length >= PROBE_BYTES_MIN && storedBytes > COMPRESSED_SHARE_MAX * bytes.length)
      this.#rawBlocksLeft = RAW_BLOCKS;
    return part;
  }

  #store(bytes: Buffer, isRaw: boolean, checksum?: number): Part {
    this.rawBytes += bytes.length;
    if (isRaw) return { extent: this.#append(bytes, checksum), isRaw };
    return { extent: this.#append(compress(bytes)) };
  }

  /**
   * Writes the rest of the file. The caller states that it has added every change of `span`, apart from `losses`.
   *
   * @param times - The commit times of the span, in the order of their revisions. The first row may be that of the revision before it.
   */
  async finish(
    span: Span,
    origin: FileOrigin,
    times: readonly TimeRow[],
    losses: readonly Loss[] = [],
  ): Promise<void> {
    await this.endSequence();
    for (const { operation } of losses) this.#operations.add(operation);
    const excluded = [...new Set(losses.map(({ prefix }) => prefix))];
    const lossRows = losses.map(
      ({ from, to, prefix, operation }, row): LossRow => [
        from - (losses[row - 1]?.from ?? 0),
        to - from,
        excluded.indexOf(prefix),
        operation,
      ],
    );
    const steps = times.map(([revision, timeMs], row) => {
      const [lastRevision, lastTimeMs] = times[row - 1] ?? [0, 0];
      return [revision - lastRevision, timeMs - lastTimeMs];
    });
    const summary = encodeSummary({
      from: span.from,
      to: span.to,
      timelineId: origin.timelineId,
      writtenAtMs: origin.writtenAtMs,
      generation: origin.generation,
      timeMsMin: times.reduce((lowest, [, timeMs]) => Math.min(lowest, timeMs), times[0]?.[1] ?? 0),
      timeMsMax: times.reduce((highest, [, timeMs]) => Math.max(highest, timeMs), 0),
      changeCount: this.#changeCount,
      thinnedCount: this.#thinnedCount,
      thinnable: this.#thinnable.finish(),
      keyPrefixes: this.#keys.prefixes,
      operations: this.#operations.ids,
      excluded,
      lossCount: losses.length,
      rawBytes: this.rawBytes,
      times: this.#append(compress(Buffer.from(JSON.stringify(steps)))),
      losses: this.#append(compress(Buffer.from(JSON.stringify(lossRows)))),
      index: this.#append(compress(Buffer.from(JSON.stringify(this.#index)))),
    });
    this.#unwritten.push(summary);
    await this.#flush();
  }

  #append(part: Buffer, checksum = crc32(part)): Extent {
    const offset = this.#target.sizeBytes + this.#unwrittenBytes;
    this.#unwritten.push(part);
    this.#unwrittenBytes += part.length;
    return [offset, part.length, checksum];
  }

  async #flush(): Promise<void> {
    await this.#target.append(this.#unwritten);
    this.#unwritten = [];
    this.#unwrittenBytes = 0;
  }
}

function seemsCompressible(value: Buffer): boolean {
  const sample = value.subarray(value.length >> 1).subarray(0, SAMPLE_BYTES);
  return compress(sample).length <= COMPRESSED_SHARE_MAX * sample.length;
}

/** A block that is being filled, with what the index will say about it. */
class OpenBlock {
  readonly #encoder = new BlockEncoder();
  #operations = new OperationOutline();
  #bounds: Bounds | undefined;
  #changeCount = 0;

  get isFull(): boolean {
    return (
      this.#encoder.sizeBytes >= (this.#changeCount < BLOCK_CHANGES_MIN ? BLOCK_BYTES_MAX : BLOCK_BYTES_MIN)
    );
  }

  add(change: StoredChange): void {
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
    this.#operations.add(change.record.stamp?.operation);
    this.#changeCount++;
  }

  /** Returns the block unless it is empty, and starts the next one. The bytes are valid only until the next call of `add`. */
  take() {
    const bounds = this.#bounds;
    if (bounds === undefined) return undefined;
    const operations = this.#operations.ids;
    this.#operations = new OperationOutline();
    this.#bounds = undefined;
    this.#changeCount = 0;
    const cut = (key: ByteString) => key.slice(0, INDEX_KEY_BYTES_MAX) as ByteString;
    const keys = { keyMin: cut(bounds.keyMin), keyMax: cut(bounds.keyMax) };
    return { ...bounds, ...keys, operations, large: this.#encoder.large, block: this.#encoder.take() };
  }
}
