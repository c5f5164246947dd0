/**
 * Defines how the contents of a backup are read: as a stream of chunks of leases and key-value records, in
 * the same format as Raft snapshots. Also defines the error for a corrupt backup.
 */

import type { ByteString } from "../../lib/bytes.ts";
import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import type { Origin } from "../backup-format/index.ts";
import type { BackupMetadata, StateChunk, StateMeta } from "../state/index.ts";
import type { SnapshotHeader } from "../storage/index.ts";

/** The contents of a backup. They can be read once, in order. */
export interface ChunkSource {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  /** The time of the data. Undefined if etcd wrote the backup. */
  readonly takenAtMs: number | undefined;
  /** The MetaStore backup that this database comes from, also if etcd or etcdutl has changed it since. */
  readonly lastOrigin: Origin | undefined;
  /**
   * The SHA-256 hash of the database in the backup. It is empty if the source is an etcd data directory
   * instead of a backup file.
   */
  readonly sha256: Buffer;
  /**
   * The backup's leases and then its key-value records, in chunks. Iteration throws StorageFailure if the
   * backup is corrupt. The caller must iterate to the end or call `return()`.
   */
  readonly chunks: AsyncGenerator<SourceChunk, BackupEnd>;
  /** Undefined if the backup has no authors and times, so that a restore begins an empty history. */
  readonly history?: SourceHistory | undefined;
}

/** The part of a backup's history that is not in the state. */
export interface SourceHistory {
  /** The prefixes that the change log of the backup's member left out. */
  readonly excluded: readonly ByteString[];
  /** The blocks of each change file. Read them after the chunks. Iteration throws DecodeError if the backup is corrupt. */
  readonly files: AsyncIterable<AsyncIterable<Uint8Array>>;
}

export interface SourceChunk {
  readonly state: StateChunk;
  /**
   * The leases and key-value records in this chunk of a backup, serialized in the format of a Raft snapshot
   * file.
   */
  readonly bytes: Uint8Array;
}

/**
 * Information about a backup file that is available once the whole file has been read, such as its size.
 */
export interface BackupEnd {
  readonly sizeBytes: number;
  /** etcd's storage version of the data. Empty if the backup does not record one. */
  readonly storageVersion: string;
  /** The metadata that MetaStore adds to its backups. Undefined if etcd wrote the backup. */
  readonly note: BackupMetadata | undefined;
}

const corruptHint = (): string =>
  `Do not use this backup file. Copy it again from its source, use another backup, or create a new one with "${commandText("snapshot save", "FILE")}".`;

export function corruptBackupError(name: string, reason: string, cause?: unknown): StorageFailure {
  return new StorageFailure(`the snapshot is corrupt: ${name}: ${reason}`, corruptHint(), { cause });
}

/**
 * Converts a DecodeError into the StorageFailure for a corrupt backup. Other errors are returned unchanged.
 */
export function asCorruptBackupError(name: string, error: unknown): unknown {
  return error instanceof DecodeError ? corruptBackupError(name, error.message, error) : error;
}
