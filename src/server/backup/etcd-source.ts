/**
 * Reads a backup, which is an etcd database file, and yields its metadata, leases and key-value records in
 * chunks.
 */

import { StorageFailure } from "../../lib/errors.ts";
import { digestBytes } from "../../lib/hash/sha256.ts";
import { EtcdReader, type Origin } from "../backup-format/index.ts";
import { type BackupMetadata, encodeStateChunk, type StateChunk } from "../state/index.ts";
import { snapshotChunkBytesMax, type VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { asCorruptBackupError, type BackupEnd, type ChunkSource, type SourceChunk } from "./chunk-source.ts";
import { assertDigestsMatch, type BackupDigest } from "./digest-check.ts";
import { HashedFile } from "./hashed-file.ts";

const CHUNK_BYTES = 262_144;
/**
 * Every bbolt file size is a multiple of this number of bytes, whatever the page size. The remainder shows
 * whether a SHA-256 is appended.
 */
const ALIGNMENT_BYTES = 512;

/**
 * Opens a backup saved by etcd or MetaStore after verifying its trailing SHA-256. With `skipsHashCheck`, the
 * hash may be wrong or missing. Throws StorageFailure. Errors from `file` propagate.
 */
export async function openEtcdSource(file: BackupFile, skipsHashCheck: boolean): Promise<ChunkSource> {
  const { name, sizeBytes } = file;
  const hasHash = sizeBytes % ALIGNMENT_BYTES === digestBytes;
  const databaseBytes = hasHash ? sizeBytes - digestBytes : sizeBytes;
  if (!hasHash && !skipsHashCheck) {
    throw new StorageFailure(
      `cannot verify the snapshot ${name}: there is no SHA-256 at its end`,
      "If it is the member/snap/db file of a stopped etcd, run metastore snapshot restore with --skip-hash-check. Otherwise the file is truncated or corrupt: copy it again or use another backup.",
    );
  }
  const database = await HashedFile.of(file, databaseBytes);
  if (!skipsHashCheck) {
    const stated = Buffer.alloc(digestBytes);
    await file.read(stated, databaseBytes);
    assertDigestsMatch(stated, database.sha256, name);
  }
  return await sourceOf(database, name, databaseBytes, { sizeBytes, sha256: database.sha256 });
}

/**
 * Opens an etcd database file that, unlike a backup, has no trailing SHA-256. The caller must ensure that no
 * process is writing to it. Throws StorageFailure if it is corrupt.
 */
export async function openEtcdDatabase(file: BackupFile): Promise<ChunkSource> {
  const { sizeBytes } = file;
  return await sourceOf(file, file.name, sizeBytes, { sizeBytes, sha256: Buffer.alloc(0) });
}

async function sourceOf(
  file: Pick<BackupFile, "read">,
  name: string,
  databaseBytes: number,
  { sizeBytes, sha256 }: BackupDigest,
): Promise<ChunkSource> {
  try {
    const reader = await EtcdReader.open(file, databaseBytes, snapshotChunkBytesMax);
    const { header, meta } = reader.metadata;
    return { header, meta, sha256, chunks: chunksOf(reader, name, sizeBytes) };
  } catch (error) {
    throw asCorruptBackupError(name, error);
  }
}

async function* chunksOf(
  reader: EtcdReader,
  name: string,
  sizeBytes: number,
): AsyncGenerator<SourceChunk, BackupEnd> {
  try {
    for await (const leases of reader.leases()) {
      if (leases.length > 0) yield chunkOf({ meta: undefined, leases, records: [] });
    }
    for await (const records of inChunks(reader.records())) {
      yield chunkOf({ meta: undefined, leases: [], records });
    }
  } catch (error) {
    throw asCorruptBackupError(name, error);
  }
  const { origin, storageVersion } = reader.metadata;
  const note = origin && noteOf(origin, storageVersion);
  return { sizeBytes, storageVersion, note };
}

function noteOf({ productVersion, takenAtMs, memberName }: Origin, storageVersion: string): BackupMetadata {
  return { storageVersion, productVersion, takenAtMs, memberName };
}

/**
 * Regroups a backup's records into chunks of about 256 KiB. The records are read one bbolt leaf at a time,
 * and a leaf that etcd wrote usually holds only a few.
 */
async function* inChunks(pages: AsyncIterable<VersionedRecord[]>): AsyncGenerator<VersionedRecord[]> {
  let records: VersionedRecord[] = [];
  let bytes = 0;
  for await (const page of pages) {
    for (const record of page) {
      records.push(record);
      bytes += record.key.length + record.value.length;
      if (bytes < CHUNK_BYTES) continue;
      yield records;
      records = [];
      bytes = 0;
    }
  }
  if (records.length > 0) yield records;
}

function chunkOf(state: StateChunk): SourceChunk {
  return { state, bytes: encodeStateChunk(state) };
}
