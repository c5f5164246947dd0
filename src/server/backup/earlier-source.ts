/** Reads a backup from before MetaStore used etcd's format. */

import { readSnapshotBackup } from "../../migrations/backup/index.ts";
import { encodeStateChunk } from "../state/index.ts";
import { blocksOf } from "../storage/index.ts";
import { createDigest, digestBytes } from "../util/sha256.ts";
import type { BackupFile } from "./backup-file.ts";
import { asCorruptBackupError, type BackupEnd, type ChunkSource, type SourceChunk } from "./chunk-source.ts";
import { checkDigest } from "./digest-check.ts";

/**
 * Opens such a backup. Throws StorageFailure if it is corrupt. Errors from `file` propagate.
 *
 * @param hash - Whether the SHA-256 is verified, only computed, or not needed.
 */
export async function openEarlierSource(
  file: BackupFile,
  hash: "verify" | "compute" | "omit",
): Promise<ChunkSource> {
  const { name, sizeBytes } = file;
  const rethrow = (error: unknown): never => {
    throw asCorruptBackupError(name, error);
  };
  let sha256: Buffer = Buffer.alloc(0);
  if (hash === "verify") ({ sha256 } = await checkDigest(file.blocks(), name));
  if (hash === "compute") sha256 = await digestOf(file);
  const { header, meta, note, chunks } = await readSnapshotBackup(file).catch(rethrow);
  async function* encoded(): AsyncGenerator<SourceChunk, BackupEnd> {
    try {
      for await (const state of chunks) yield { state, bytes: encodeStateChunk(state) };
    } catch (error) {
      rethrow(error);
    }
    return { sizeBytes, storageVersion: note?.storageVersion ?? "", note };
  }
  return { header, meta, takenAtMs: note?.takenAtMs, lastOrigin: undefined, sha256, chunks: encoded() };
}

async function digestOf(file: BackupFile): Promise<Buffer> {
  const digest = createDigest();
  for await (const block of blocksOf(file, file.sizeBytes - digestBytes)) digest.update(block);
  return Buffer.from(digest.finish());
}
