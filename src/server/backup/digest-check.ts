/** Verifies the SHA-256 that ends every backup. */

import { createDigest, digestBytes } from "../util/sha256.ts";
import { corruptBackupError } from "./chunk-source.ts";

/** The size and hash of a complete backup. Its last 32 bytes are the SHA-256 of everything before them. */
export interface BackupDigest {
  readonly sizeBytes: number;
  readonly sha256: Buffer;
}

/**
 * Verifies the trailing SHA-256 without parsing the backup. Throws StorageFailure on a mismatch. Errors from
 * `blocks` propagate.
 */
export async function checkDigest(blocks: AsyncIterable<Uint8Array>, name: string): Promise<BackupDigest> {
  const digest = createDigest();
  let sizeBytes = 0;
  // The last 32 bytes so far are held back, because they may be the hash.
  let tail: Uint8Array = new Uint8Array(0);
  for await (const block of blocks) {
    sizeBytes += block.length;
    const bytes = tail.length === 0 ? block : Buffer.concat([tail, block]);
    const end = Math.max(0, bytes.length - digestBytes);
    digest.update(bytes.subarray(0, end));
    tail = bytes.subarray(end);
  }
  const sha256 = Buffer.from(tail);
  assertDigestsMatch(sha256, digest.finish(), name);
  return { sizeBytes, sha256 };
}

/** Throws StorageFailure if the SHA-256 at the end of the backup `name` is not the one that was computed. */
export function assertDigestsMatch(stated: Buffer, computed: Uint8Array, name: string): void {
  if (!stated.equals(computed))
    throw corruptBackupError(name, "the file's SHA-256 does not match its contents");
}
