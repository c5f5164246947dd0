import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { BackupMetadata, StateChunk, StateMeta } from "../state/index.ts";
import type { SnapshotHeader } from "../storage/index.ts";

/** The content of a backup, which can be read once, from start to end. */
export interface ChunkSource {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  /** What stands behind the meta data, leases before records. Throws StorageFailure; to be iterated to its end or returned. */
  readonly chunks: AsyncGenerator<SourceChunk, BackupEnd>;
}

export interface SourceChunk {
  readonly state: StateChunk;
  /** The same, encoded. */
  readonly bytes: Uint8Array;
}

/** What is known at the end. */
export interface BackupEnd {
  readonly sizeBytes: number;
  /** The SHA-256 of the database, which a backup has as its last 32 bytes. Empty for the database of an etcdutl directory. */
  readonly sha256: Buffer;
  /** The level of the data's meaning, as etcd counts it; "": it does not say. */
  readonly storageVersion: string;
  /** Undefined if etcd wrote the backup. */
  readonly note: BackupMetadata | undefined;
}

const damagedHint =
  "Do not use it. Copy the file again from where it was saved, use another backup, or save a new one: " +
  "metastore snapshot save FILE";

export function damaged(name: string, what: string, cause?: unknown): StorageFailure {
  return new StorageFailure(`the snapshot is damaged: ${name}: ${what}`, damagedHint, { cause });
}

/** DecodeError as what it says of the file. */
export function asDamage(name: string, error: unknown): unknown {
  return error instanceof DecodeError ? damaged(name, error.message, error) : error;
}
