/**
 * Detects whether a backup file changes between the pass that computes its SHA-256 and the pass that reads its
 * records. The second pass does not read in file order, so it verifies a checksum of each block instead.
 */

import { UsageError } from "../../lib/errors.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { createDigest } from "../../lib/hash/sha256.ts";
import { blocksOf } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";

/** Size of the blocks that have a checksum each. etcd's pages are a multiple of this size. */
const BLOCK_BYTES = 4_096;

/** The database in a backup file, with its SHA-256. Holds 1 MiB of checksums per GiB of the database. */
export class HashedFile {
  /** The SHA-256 that was computed from the database. */
  readonly sha256: Buffer;
  readonly #file: BackupFile;
  readonly #sizeBytes: number;
  readonly #checksums: Uint32Array;

  private constructor(file: BackupFile, sizeBytes: number, sha256: Buffer, checksums: Uint32Array) {
    this.sha256 = sha256;
    this.#file = file;
    this.#sizeBytes = sizeBytes;
    this.#checksums = checksums;
  }

  /** Reads and hashes the first `sizeBytes` of `file`. Errors from `file` propagate. */
  static async of(file: BackupFile, sizeBytes: number): Promise<HashedFile> {
    const digest = createDigest();
    const checksums = new Uint32Array(Math.ceil(sizeBytes / BLOCK_BYTES));
    let block = 0;
    for await (const bytes of blocksOf(file, sizeBytes)) {
      digest.update(bytes);
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) checksums[block++] = checksumAt(bytes, at);
    }
    return new HashedFile(file, sizeBytes, Buffer.from(digest.finish()), checksums);
  }

  /**
   * Reads bytes of the database at `position` into `target`, and returns how many were read.
   *
   * @throws UsageError if the bytes differ from those that were hashed.
   */
  async read(target: Uint8Array, position: number): Promise<number> {
    const length = Math.min(target.length, this.#sizeBytes - position);
    if (length <= 0) return 0;
    const start = position - (position % BLOCK_BYTES);
    const end = Math.min(this.#sizeBytes, Math.ceil((position + length) / BLOCK_BYTES) * BLOCK_BYTES);
    const isAligned = start === position && end === position + target.length;
    const bytes = isAligned ? target : Buffer.allocUnsafeSlow(end - start);
    let isIntact = (await this.#file.read(bytes, start)) === bytes.length;
    for (let at = 0; isIntact && at < bytes.length; at += BLOCK_BYTES) {
      isIntact = checksumAt(bytes, at) === this.#checksums[(start + at) / BLOCK_BYTES];
    }
    if (!isIntact) {
      throw new UsageError(
        `${this.#file.name} changed while it was being read`,
        "Wait until the file is no longer being written, then try again.",
      );
    }
    if (!isAligned) target.set(bytes.subarray(position - start, position - start + length));
    return length;
  }
}

function checksumAt(bytes: Uint8Array, at: number): number {
  return crc32(bytes, 0, at, Math.min(bytes.length, at + BLOCK_BYTES));
}
