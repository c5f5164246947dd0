/** Temporary storage on disk, so that the input of an import and a plan need not fit in memory. */

import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { compare } from "../../lib/bytes.ts";
import { type FileCipher, newFileCipher } from "../../lib/fs/file-cipher.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { type Keyed, type Lists, mergeSorted } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";

/**
 * Bytes that are buffered before a write to the temporary file. A {@link SpilledList} stores its items
 * in that file in blocks of about the same size.
 */
const BLOCK_BYTES = 32_768;

/** The smallest read from the file. Small values are mostly read in the order in which they were appended. */
const READ_BYTES_MIN = 8_192;

/** Size up to which a {@link SpillFile} stays in memory. */
const MEMORY_BYTES = 8 * 1024 * 1024;

/** A {@link SortedList} sorts about `RUN_BYTES` in memory. An item counts as its size plus `ITEM_OVERHEAD_BYTES`. */
const RUN_BYTES = 8 * 1024 * 1024;
const ITEM_OVERHEAD_BYTES = 200;

/** The offset and length of some bytes in a {@link SpillFile}. */
export type Extent = readonly [offset: number, length: number];

/**
 * Append-only temporary storage. It starts in memory, so that a small plan needs no writable directory. The file is unlinked as
 * soon as it is open, so that a crash leaves no data behind.
 */
export class SpillFile implements Lists {
  /** All bytes, until they exceed `MEMORY_BYTES`. */
  #memory: Buffer | undefined;
  #descriptor: number | undefined;
  #pending: Buffer[] = [];
  #writtenBytes = 0;
  #sizeBytes = 0;
  /** The bytes around the latest small read. */
  #window: { readonly offset: number; readonly bytes: Buffer } = { offset: 0, bytes: Buffer.alloc(0) };

  readonly #cipher: FileCipher | undefined;

  /** @param options - `isEncrypted` is for data that is otherwise stored only with encryption. It slows down reads. */
  constructor({ isEncrypted = false } = {}) {
    this.#cipher = isEncrypted ? newFileCipher() : undefined;
  }

  get isOnDisk(): boolean {
    return this.#descriptor !== undefined;
  }

  list<T>(): SpilledList<T> {
    return new SpilledList(this);
  }

  sortedList<T extends Keyed>(): SortedList<T> {
    return new SortedList(this);
  }

  append(bytes: Buffer): Extent {
    const offset = this.#sizeBytes;
    this.#sizeBytes += bytes.length;
    if (!this.isOnDisk && this.#sizeBytes <= MEMORY_BYTES) {
      this.#memory ??= Buffer.allocUnsafeSlow(MEMORY_BYTES);
      bytes.copy(this.#memory, offset);
      return [offset, bytes.length];
    }
    if (this.#memory !== undefined) this.#pending.push(this.#memory.subarray(0, offset));
    this.#memory = undefined;
    if (bytes.length > 0) this.#pending.push(bytes);
    if (this.#sizeBytes - this.#writtenBytes >= BLOCK_BYTES) this.#flush();
    return [offset, bytes.length];
  }

  read([offset, length]: Extent): Buffer {
    if (this.#memory !== undefined) return this.#memory.subarray(offset, offset + length);
    if (offset + length > this.#writtenBytes) this.#flush();
    if (length >= READ_BYTES_MIN) return this.#readFile(offset, length);
    if (offset < this.#window.offset || offset + length > this.#window.offset + this.#window.bytes.length) {
      const bytes = this.#readFile(offset, Math.min(READ_BYTES_MIN, this.#writtenBytes - offset));
      this.#window = { offset, bytes };
    }
    const start = offset - this.#window.offset;
    return this.#window.bytes.subarray(start, start + length);
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    // An interrupted command may still be running, and must not use a number that now belongs to another file.
    this.#descriptor = -1;
  }

  #readFile(offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    explained(() => {
      if (readSync(this.#open(), bytes, 0, length, offset) < length) throw new Error("the file is truncated");
    });
    return this.#cipher?.(bytes, offset) ?? bytes;
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#pending);
    explained(() => writeFileSync(this.#open(), this.#cipher?.(bytes, this.#writtenBytes) ?? bytes));
    this.#pending = [];
    this.#writtenBytes = this.#sizeBytes;
  }

  #open(): number {
    if (this.#descriptor === undefined) {
      const path = join(tmpdir(), `metastore-spill-${secretBytes(16).toString("hex")}`);
      this.#descriptor = openSync(path, "wx+", 0o600);
      unlinkSync(path);
    }
    return this.#descriptor;
  }
}

function explained<T>(action: () => T): T {
  try {
    return action();
  } catch (error) {
    const message = `cannot use a temporary file in ${tmpdir()}: ${(error as Error).message}`;
    throw new CommandError(
      "ERROR",
      exitCode.runtime,
      message,
      "set TMPDIR to a directory with enough free space",
    );
  }
}

/**
 * An append-only list that keeps its items as blocks of JSON in a temporary file ({@link SpillFile}), to save
 * memory.
 */
export class SpilledList<T> implements Iterable<T> {
  readonly #spillFile: SpillFile;
  readonly #blocks: Extent[] = [];
  /** The newest list items, which are not in the temporary file yet, as a JSON array without its closing bracket. */
  #tail = "";

  constructor(spillFile: SpillFile) {
    this.#spillFile = spillFile;
  }

  push(item: T): void {
    this.#tail += (this.#tail === "" ? "[" : ",") + JSON.stringify(item);
    if (this.#tail.length < BLOCK_BYTES) return;
    this.#blocks.push(this.#spillFile.append(Buffer.from(`${this.#tail}]`)));
    this.#tail = "";
  }

  *[Symbol.iterator](): Generator<T> {
    for (const block of this.#blocks) yield* JSON.parse(this.#spillFile.read(block).toString());
    if (this.#tail !== "") yield* JSON.parse(`${this.#tail}]`);
  }
}

/** A list that returns its items in key order, by an external merge sort. Equal keys keep their order. */
export class SortedList<T extends Keyed> implements Iterable<T> {
  readonly #spillFile: SpillFile;
  readonly #runs: SpilledList<T>[] = [];
  #unsorted: T[] = [];
  #unsortedBytes = 0;

  constructor(spillFile: SpillFile) {
    this.#spillFile = spillFile;
  }

  /** @param valueBytes - The size of the values that the item holds besides its key. */
  push(item: T, valueBytes = 0): void {
    this.#unsorted.push(item);
    this.#unsortedBytes += item.key.length + valueBytes + ITEM_OVERHEAD_BYTES;
    if (this.#unsortedBytes >= RUN_BYTES) this.#endRun();
  }

  /** Moves the items that are in memory to the file, and returns the list. */
  closed(): this {
    this.#endRun();
    return this;
  }

  [Symbol.iterator](): Generator<T> {
    this.#endRun();
    return mergeSorted(this.#runs);
  }

  #endRun(): void {
    if (this.#unsorted.length === 0) return;
    const run = new SpilledList<T>(this.#spillFile);
    for (const each of this.#unsorted.sort((left, right) => compare(left.key, right.key))) run.push(each);
    this.#runs.push(run);
    this.#unsorted = [];
    this.#unsortedBytes = 0;
  }
}
