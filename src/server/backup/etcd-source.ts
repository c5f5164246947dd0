import { digestBytes } from "../../lib/digest.ts";
import { type BackupNote, encodeStateChunk, type StateChunk } from "../state/index.ts";
import { blocksOf, snapshotChunkBytesMax, type VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { asDamage, type BackupEnd, type ChunkSource, damaged, type SourceChunk } from "./chunk-source.ts";
import { checkDigest, type WholeBytes } from "./digest-check.ts";
import { EtcdReader, LooseKeys, type Origin } from "./etcd/index.ts";

const CHUNK_BYTES = 262_144;
/** What bbolt's files are a multiple of, whatever their pages. */
const ALIGNMENT_BYTES = 512;

/**
 * What etcdctl saves, from etcd or from us: all of it is read for its SHA-256 before any of it is looked at. Throws
 * StorageFailure, and what `file` throws.
 */
export async function openEtcdSource(file: BackupFile): Promise<ChunkSource> {
  const { name, sizeBytes } = file;
  if (sizeBytes % ALIGNMENT_BYTES !== digestBytes) {
    throw damaged(
      name,
      "there is no SHA-256 at its end: it is cut off, or was copied from the directory of an etcd and not saved by etcdctl",
    );
  }
  const whole = await checkDigest(blocksOf(file, sizeBytes), name);
  return await sourceOf(file, sizeBytes - digestBytes, whole);
}

/** A database without a SHA-256 behind it, of which the caller knows that nobody writes to it. Throws the same. */
export async function openEtcdDatabase(file: BackupFile): Promise<ChunkSource> {
  const { sizeBytes } = file;
  return await sourceOf(file, sizeBytes, { sizeBytes, sha256: Buffer.alloc(0) });
}

async function sourceOf(file: BackupFile, databaseBytes: number, whole: WholeBytes): Promise<ChunkSource> {
  const { name } = file;
  try {
    const reader = await EtcdReader.open(file, databaseBytes, snapshotChunkBytesMax);
    const { header, meta } = reader.facts;
    return { header, meta, chunks: chunksOf(reader, name, whole) };
  } catch (error) {
    throw asDamage(name, error);
  }
}

async function* chunksOf(
  reader: EtcdReader,
  name: string,
  whole: WholeBytes,
): AsyncGenerator<SourceChunk, BackupEnd> {
  const loose = new LooseKeys();
  try {
    for await (const leases of reader.leases()) {
      loose.addLeases(leases);
      if (leases.length > 0) yield chunkOf({ meta: undefined, leases, records: [] });
    }
    for await (const records of gathered(reader.records())) {
      loose.addRecords(records);
      yield chunkOf({ meta: undefined, leases: [], records });
    }
    loose.check();
  } catch (error) {
    throw asDamage(name, error);
  }
  const { origin, storageVersion } = reader.facts;
  const note = origin && noteOf(origin, storageVersion);
  return { ...whole, storageVersion, note };
}

function noteOf({ productVersion, takenAtMs, memberName }: Origin, storageVersion: string): BackupNote {
  return { storageVersion, productVersion, takenAtMs, memberName };
}

/** In chunks of about CHUNK_BYTES: a leaf of etcd's has a few records. */
async function* gathered(pages: AsyncIterable<VersionedRecord[]>): AsyncGenerator<VersionedRecord[]> {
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
