/**
 * Reads a backup, which is an etcd database file, and yields its metadata, leases and key-value records in
 * chunks.
 */

import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { upgradeOrigin } from "../../migrations/backup/index.ts";
import { EtcdReader, type Origin } from "../backup-format/index.ts";
import { type BackupMetadata, encodeStateChunk, type StateChunk } from "../state/index.ts";
import { labelBytesOf, snapshotChunkBytesMax, type VersionedRecord } from "../storage/index.ts";
import { digestBytes } from "../util/sha256.ts";
import type { BackupFile } from "./backup-file.ts";
import { asCorruptBackupError, type BackupEnd, type ChunkSource, type SourceChunk } from "./chunk-source.ts";
import { assertDigestsMatch, type BackupDigest } from "./digest-check.ts";
import { BLOCK_BYTES, type Checksums, checksumAt } from "./file-digest.ts";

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
      `If it is the member/snap/db file of a stopped etcd, run ${commandText("snapshot restore")} or export with --skip-hash-check. Otherwise the file is truncated or corrupt: copy it again or use another backup.`,
    );
  }
  const database = new HashedFile(file, databaseBytes, await file.checksums(databaseBytes));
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
    const reader = await EtcdReader.open(file, databaseBytes, snapshotChunkBytesMax, upgradeOrigin);
    const { header, meta, origin, lastOrigin } = reader.metadata;
    const chunks = chunksOf(reader, name, sizeBytes);
    const { appendix } = reader;
    const history = appendix && { excluded: appendix.facts.excludedPrefixes, files: appendix.files() };
    return { header, meta, takenAtMs: origin?.takenAtMs, lastOrigin, sha256, chunks, history };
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
      const { key, value, stamp } = record;
      bytes += key.length + value.length + (stamp?.author.length ?? 0) + labelBytesOf(stamp);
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

/**
 * The database in a backup file, with its SHA-256. Holds 2 MiB of checksums per GiB of the database.
 *
 * Detects whether a backup file changes between the pass that computes its SHA-256 and the pass that reads its
 * records. The second pass does not read in file order, so it verifies a checksum of each block instead.
 */
class HashedFile {
  /** The SHA-256 that was computed from the database. */
  readonly sha256: Buffer;
  readonly #file: BackupFile;
  readonly #sizeBytes: number;
  readonly #checksums: readonly number[];

  constructor(file: BackupFile, sizeBytes: number, { sha256, blocks }: Checksums) {
    this.sha256 = sha256;
    this.#file = file;
    this.#sizeBytes = sizeBytes;
    this.#checksums = blocks;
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
