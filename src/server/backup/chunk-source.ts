import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { BackupNote, StateChunk, StateMeta } from "../state/index.ts";
import type { SnapshotHeader } from "../storage/index.ts";

/** What a backup holds, whatever its format: read forward, once. */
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
  /** The last 32 bytes: of all before them, or in a snapshot from a member's disk of all but its records. None in a bare database. */
  readonly sha256: Buffer;
  /** The level of the data's meaning, as etcd counts it; "": it does not say. */
  readonly storageVersion: string;
  /** Undefined in a snapshot that was copied from a member's disk, and in one of a real etcd. */
  readonly note: BackupNote | undefined;
}

export const damagedHint =
  "Do not use it. Copy the file again from where it was saved, use another backup, or save a new one: " +
  "metastore snapshot save FILE";

/** How the storage begins, too, when a snapshot is not whole. */
export const damagedText = "the snapshot is damaged";

export function damaged(name: string, what: string, cause?: unknown): StorageFailure {
  return new StorageFailure(`${damagedText}: ${name}: ${what}`, damagedHint, { cause });
}

/** DecodeError as what it says of the file. */
export function asDamage(name: string, error: unknown): unknown {
  return error instanceof DecodeError ? damaged(name, error.message, error) : error;
}
