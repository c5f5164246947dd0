/** Computes the checksums of a backup file. It can follow a file that is still being written. */

import { crc32 } from "../../lib/hash/crc32.ts";
import { blocksOf } from "../storage/index.ts";
import { createDigest } from "../util/sha256.ts";

/** Size of the blocks that have a checksum each. etcd's pages are a multiple of this size. */
export const BLOCK_BYTES = 4_096;
/** Smaller reads of a growing file would cost more than hashing them. */
const FOLLOW_BYTES_MIN = 1 << 19;

interface ReadableFile {
  read(target: Uint8Array, position: number): Promise<number>;
}

export interface Checksums {
  readonly sha256: Buffer;
  /** The CRC-32 of each block. */
  readonly blocks: readonly number[];
}

/** It hashes what it reads back from the file, and not what was meant to be written. Errors from the file propagate. */
export class FileDigest {
  readonly #digest = createDigest();
  readonly #blocks: number[] = [];
  #hashedBytes = 0;
  #result: Checksums | undefined;

  /** Hashes the whole blocks that have been written so far. The SHA-256 at the end of a backup is never in a whole block. */
  async follow(file: ReadableFile, writtenBytes: number): Promise<void> {
    const end = writtenBytes - (writtenBytes % BLOCK_BYTES);
    if (end - this.#hashedBytes >= FOLLOW_BYTES_MIN) await this.#hashUpTo(file, end);
  }

  /** Returns the checksums of the first `sizeBytes` of the complete file. */
  async finish(file: ReadableFile, sizeBytes: number): Promise<Checksums> {
    await this.#hashUpTo(file, sizeBytes);
    this.#result ??= { sha256: Buffer.from(this.#digest.finish()), blocks: this.#blocks };
    return this.#result;
  }

  async #hashUpTo(file: ReadableFile, end: number): Promise<void> {
    const start = this.#hashedBytes;
    const rest: ReadableFile = { read: (target, position) => file.read(target, start + position) };
    for await (const bytes of blocksOf(rest, end - start)) {
      this.#digest.update(bytes);
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) this.#blocks.push(checksumAt(bytes, at));
    }
    this.#hashedBytes = end;
  }
}

export function checksumAt(bytes: Uint8Array, at: number): number {
  return crc32(bytes, 0, at, Math.min(bytes.length, at + BLOCK_BYTES));
}
