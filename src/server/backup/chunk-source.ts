/**
 * The decoded form of a backup, as a stream of the state chunks that snapshots also use, and the error for a
 * corrupt backup.
 */

import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { BackupMetadata, StateChunk, StateMeta } from "../state/index.ts";
import type { SnapshotHeader } from "../storage/index.ts";

/** The contents of a backup. They can be read once, in order. */
export interface ChunkSource {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  /**
   * The chunks after the metadata: leases first, then records. Throws StorageFailure. The caller must exhaust
   * it or call `return()`.
   */
  readonly chunks: AsyncGenerator<SourceChunk, BackupEnd>;
}

export interface SourceChunk {
  readonly state: StateChunk;
  /** The encoding of `state`. */
  readonly bytes: Uint8Array;
}

/** Information about a backup that is returned after its last chunk. */
export interface BackupEnd {
  readonly sizeBytes: number;
  /** The SHA-256 of the database, which a backup has as its last 32 bytes. Empty for the database of an etcdutl directory. */
  readonly sha256: Buffer;
  /** etcd's storage version of the data. Empty if the backup does not record one. */
  readonly storageVersion: string;
  /** The metadata that MetaStore adds to its backups. Undefined if etcd wrote the backup. */
  readonly note: BackupMetadata | undefined;
}

const corruptHint =
  "Do not use this file. Copy it again from its source, use another backup, or create a new one with " +
  "metastore snapshot save FILE.";

export function corruptBackupError(name: string, reason: string, cause?: unknown): StorageFailure {
  return new StorageFailure(`the snapshot is corrupt: ${name}: ${reason}`, corruptHint, { cause });
}

/**
 * Converts a DecodeError into the StorageFailure for a corrupt backup. Other errors are returned unchanged.
 */
export function asCorruptBackupError(name: string, error: unknown): unknown {
  return error instanceof DecodeError ? corruptBackupError(name, error.message, error) : error;
}
