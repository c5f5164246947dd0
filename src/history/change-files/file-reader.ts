/** Reads a change file, and verifies the checksum of every part that it reads. */

import { type ByteString, EMPTY, fromBytes } from "../../lib/bytes.ts";
import type { FsFile } from "../../lib/fs/fs.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { type BlockSelection, decodeBlock } from "./block.ts";
import type { ChangeDisk } from "./disk.ts";
import {
  type BlockEntry,
  type ChangeFile,
  DamagedFileError,
  decodeTrailer,
  decompress,
  type Extent,
  FILE_FORMAT,
  type FileSummary,
  INDEX_KEY_BYTES_MAX,
  type LossRow,
  TRAILER_BYTES,
} from "./file-format.ts";
import { isBelowEnd } from "./intervals.ts";
import type { Interval, Loss, StoredChange, TimeRow } from "./types.ts";

/** An open file with its summary as it is stored. */
export interface OpenFile {
  readonly disk: ChangeDisk;
  readonly handle: FsFile;
  readonly file: ChangeFile;
}

/** Returns a reader that presents a file of an earlier format in today's terms. */
export type EarlierReaderOf = (opened: OpenFile) => ChangeFileReader;

/** Every method rejects with DamagedFileError if the file's bytes are wrong, and otherwise with the error of the disk. */
export class ChangeFileReader {
  readonly file: ChangeFile;
  /** True once a read has found wrong bytes. */
  isDamaged = false;
  readonly #disk: ChangeDisk;
  readonly #handle: FsFile;
  /** The last large value that was read. The next block usually has it as a previous version. */
  #large = { offset: -1, value: EMPTY };

  constructor({ disk, handle, file }: OpenFile) {
    this.file = file;
    this.#disk = disk;
    this.#handle = handle;
  }

  /** @param known - The file's summary, if the caller has read it before. */
  static async open(
    disk: ChangeDisk,
    path: string,
    earlierReaderOf: EarlierReaderOf,
    known?: ChangeFile,
  ): Promise<ChangeFileReader> {
    const handle = await disk.run((fs) => fs.open(path, { access: "read" }));
    try {
      const opened = { disk, handle, file: known ?? (await readSummary(disk, handle)) };
      return opened.file.format < FILE_FORMAT ? earlierReaderOf(opened) : new ChangeFileReader(opened);
    } catch (error) {
      disk.cleanUp(() => handle.close());
      throw error;
    }
  }

  async index(): Promise<BlockEntry[]> {
    return JSON.parse((await this.readPart(this.file.index)).toString());
  }

  async times(): Promise<TimeRow[]> {
    const steps: TimeRow[] = JSON.parse((await this.readPart(this.file.times)).toString());
    let [revision, timeMs] = [0, 0];
    return steps.map((step) => {
      revision += step[0];
      timeMs += step[1];
      return [revision, timeMs];
    });
  }

  async losses(): Promise<Loss[]> {
    if (this.file.lossCount === 0) return [];
    const rows: LossRow[] = JSON.parse((await this.readPart(this.file.losses)).toString());
    let from = 0;
    return rows.map(([step, length, prefixIndex, operation]) => {
      from += step;
      return { from, to: from + length, prefix: this.file.excluded[prefixIndex]!, operation };
    });
  }

  async block(
    { extent, isRaw, values = [] }: BlockEntry,
    selection: BlockSelection,
  ): Promise<StoredChange[]> {
    const records: ({ value: ByteString } | undefined)[] = [];
    const changes = decodeBlock(await this.readPart(extent, isRaw), selection, records);
    for (const [index, part] of values.entries()) {
      const [record, [offset]] = [records[index], part.extent];
      if (record === undefined) continue;
      if (this.#large.offset !== offset)
        this.#large = { offset, value: fromBytes(await this.readPart(part.extent, part.isRaw)) };
      record.value = this.#large.value;
    }
    return changes;
  }

  /** Verifies every checksum, including that of the summary on disk. */
  async verify(): Promise<void> {
    await readSummary(this.#disk, this.#handle).catch(this.#noteDamage);
    const parts = (await this.index()).flatMap((entry) => [entry, ...(entry.values ?? [])]);
    const extents = new Map(parts.map(({ extent }) => [extent[0], extent]));
    for (const extent of [this.file.times, this.file.losses, ...extents.values()])
      await readChecked(this.#disk, this.#handle, extent).catch(this.#noteDamage);
  }

  /** Returns bytes of the file without verifying them, for a copy. The result is shorter at the end of the file. */
  readRaw(offset: number, length: number): Promise<Buffer> {
    return readAt(this.#disk, this.#handle, offset, length);
  }

  close(): void {
    this.#disk.cleanUp(() => this.#handle.close());
  }

  protected async readPart(extent: Extent, isRaw = false): Promise<Buffer> {
    const bytes = await readChecked(this.#disk, this.#handle, extent).catch(this.#noteDamage);
    return isRaw ? bytes : decompress(bytes);
  }

  readonly #noteDamage = (error: unknown): never => {
    this.isDamaged ||= error instanceof DamagedFileError;
    throw error;
  };
}

/** Returns false if a block has no key of an interval. */
export function mayHaveKeysIn({ keyMin, keyMax }: BlockEntry, interval: Interval): boolean {
  return isBelowEnd(keyMin, interval) && interval.key.slice(0, INDEX_KEY_BYTES_MAX) <= keyMax;
}

async function readSummary(disk: ChangeDisk, handle: FsFile): Promise<ChangeFile> {
  const sizeBytes = await disk.run(() => handle.size());
  const trailer = await readAt(disk, handle, Math.max(0, sizeBytes - TRAILER_BYTES), TRAILER_BYTES);
  const { format, summary: extent } = decodeTrailer(trailer, sizeBytes);
  const summary: FileSummary = JSON.parse((await readChecked(disk, handle, extent)).toString());
  return { ...summary, format, sizeBytes };
}

async function readChecked(disk: ChangeDisk, handle: FsFile, extent: Extent): Promise<Buffer> {
  const [offset, length, checksum] = extent;
  const bytes = await readAt(disk, handle, offset, length);
  // No part is empty. A length and a checksum that were both overwritten with zeros would match.
  if (length > 0 && bytes.length === length && crc32(bytes) === checksum) return bytes;
  throw new DamagedFileError(`the ${length} bytes at offset ${offset} do not match their checksum`);
}

async function readAt(disk: ChangeDisk, handle: FsFile, offset: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(length);
  return bytes.subarray(0, await disk.run(() => handle.read(bytes, offset)));
}
