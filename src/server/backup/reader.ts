/**
 * Reads and validates a backup. This reader is used for saving a backup to a file, inspecting it and
 * restoring it.
 */

import type { AlarmMember, Member } from "../../codec/index.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { isSnapshotBackup } from "../../migrations/backup/index.ts";
import { metaPageBytes, type Origin } from "../backup-format/index.ts";
import type { StateMeta } from "../state/index.ts";
import type { SnapshotHeader, VersionedRecord } from "../storage/index.ts";
import { crc32c } from "../util/crc32c.ts";
import { assertBackupHeader, type BackupFile } from "./backup-file.ts";
import {
  asCorruptBackupError,
  type BackupEnd,
  type ChunkSource,
  corruptBackupError,
  type SourceHistory,
} from "./chunk-source.ts";
import { ChunkStats, type OrphanedKey } from "./chunk-stats.ts";
import { openEarlierSource } from "./earlier-source.ts";
import { openEtcdDatabase, openEtcdSource } from "./etcd-source.ts";

/** Summary of a backup that has been fully validated. */
export interface BackupReport extends BackupEnd, Pick<ChunkSource, "sha256"> {
  /**
   * CRC-32C of the backup's key-value records with their stamps. Two backups of one cluster have the same checksum if their
   * revisions and compact revisions match, unless one was taken during a compaction.
   */
  readonly hash: number;
  readonly revision: number;
  /** Revision of the latest compaction, or -1 if the history was never compacted. */
  readonly compactRevision: number;
  /** Number of keys that exist at `revision`. */
  readonly keys: number;
  /** Number of stored key versions, including tombstones. */
  readonly records: number;
  readonly leases: number;
  /** Size of the data as the storage quota counts it. */
  readonly storeBytes: number;
  readonly orphans: readonly OrphanedKey[];
  /**
   * Id of the source cluster. This and `memberId` are 0n if etcd wrote the backup, because etcd does not
   * record them.
   */
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The timeline of the backup and its ancestors, newest first. Empty if etcd or a release without timelines wrote it. */
  readonly timelines: readonly TimelineRecord[];
  /** Index of the last Raft log entry that was applied when the backup was taken. */
  readonly index: number;
  readonly term: number;
  readonly members: readonly Member[];
  readonly alarms: readonly AlarmMember[];
}

/**
 * Reads a backup in two passes. `open` computes the SHA-256 and by default verifies it. `chunks` reads the
 * records and validates their encoding and order. The data can be trusted only after `chunks` has finished
 * without an error.
 */
export class BackupReader {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  readonly takenAtMs: number | undefined;
  readonly lastOrigin: Origin | undefined;
  readonly sha256: Buffer;
  /** Undefined if the backup has no history. */
  readonly history: Pick<SourceHistory, "excluded"> | undefined;
  readonly #name: string;
  readonly #source: ChunkSource;

  private constructor(name: string, source: ChunkSource) {
    this.header = source.header;
    this.meta = source.meta;
    this.takenAtMs = source.takenAtMs;
    this.lastOrigin = source.lastOrigin;
    this.sha256 = source.sha256;
    this.history = source.history;
    this.#name = name;
    this.#source = source;
  }

  /**
   * Opens a backup and reads its metadata. Throws StorageFailure if it is corrupt. Errors from `file`
   * propagate.
   */
  static async open(file: BackupFile, skipsHashCheck = false): Promise<BackupReader> {
    const start = await startOf(file);
    assertBackupHeader(file.name, start);
    const source = isSnapshotBackup(file.name, start)
      ? openEarlierSource(file, skipsHashCheck ? "compute" : "verify")
      : openEtcdSource(file, skipsHashCheck);
    return new BackupReader(file.name, await source);
  }

  /**
   * Opens a file without reading all of it for a checksum: the database in a data directory that etcdutl has restored, which has
   * none, or a backup of which only the metadata is needed.
   */
  static async ofDatabase(file: BackupFile): Promise<BackupReader> {
    const isEarlier = isSnapshotBackup(file.name, await startOf(file));
    return new BackupReader(
      file.name,
      await (isEarlier ? openEarlierSource(file, "omit") : openEtcdDatabase(file)),
    );
  }

  /**
   * Validates the backup's leases and key-value records, and yields them as serialized chunks. The generator
   * returns a summary of the backup when it ends. A backup can be iterated only once.
   *
   * @param onRecord - Called with each key-value record, oldest first.
   * @param onChangeFile - Called with the blocks of each change file, after the last chunk.
   * @throws StorageFailure if the backup is corrupt.
   */
  async *chunks(
    onRecord?: (record: VersionedRecord) => void,
    onChangeFile?: (blocks: AsyncIterable<Uint8Array>) => Promise<void>,
  ): AsyncGenerator<Uint8Array, BackupReport> {
    const stats = new ChunkStats(this.meta);
    const { chunks } = this.#source;
    let hash = 0;
    let end: BackupEnd | undefined;
    try {
      while (end === undefined) {
        const next = await chunks.next();
        if (next.done === true) {
          end = next.value;
          break;
        }
        const { state, bytes } = next.value;
        const problem = stats.add(state);
        if (problem !== undefined) throw corruptBackupError(this.#name, problem);
        if (state.records.length > 0) hash = crc32c(bytes, hash);
        if (onRecord !== undefined) for (const record of state.records) onRecord(record);
        yield bytes;
      }
    } finally {
      await chunks.return(undefined as never);
    }
    try {
      for await (const blocks of this.#source.history?.files ?? []) await onChangeFile?.(blocks);
    } catch (error) {
      throw asCorruptBackupError(this.#name, error);
    }
    const { meta, header, sha256 } = this;
    return {
      ...end,
      sha256,
      hash,
      revision: meta.currentRevision,
      compactRevision: meta.compactRevision,
      keys: stats.keys,
      records: stats.records,
      leases: stats.leases.size,
      storeBytes: stats.storeBytes,
      orphans: [...stats.orphans.values()],
      clusterId: header.clusterId,
      memberId: header.memberId,
      timelines: meta.timeline?.records ?? [],
      index: header.metadata.index,
      term: header.metadata.term,
      members: meta.members,
      alarms: meta.alarms,
    };
  }
}

async function startOf(file: BackupFile): Promise<Buffer> {
  const start = Buffer.alloc(metaPageBytes);
  return start.subarray(0, await file.read(start, 0));
}

/** Validates a whole backup and returns its report. Throws StorageFailure if it is corrupt. */
export async function inspectBackup(
  file: BackupFile,
  onRecord?: (record: VersionedRecord) => void,
  skipsHashCheck = false,
): Promise<BackupReport> {
  return await readToEnd((await BackupReader.open(file, skipsHashCheck)).chunks(onRecord));
}

/** Reads a backup's remaining chunks and returns the summary of the backup. */
export async function readToEnd(
  chunks: AsyncGenerator<Uint8Array, BackupReport>,
  onChunk?: (chunk: Uint8Array) => void,
): Promise<BackupReport> {
  for (;;) {
    const next = await chunks.next();
    if (next.done === true) return next.value;
    onChunk?.(next.value);
  }
}

/**
 * Returns the warning for a key whose lease is missing from the backup, and which is therefore restored
 * without a lease.
 */
export function orphanWarning({ key, lease }: OrphanedKey): string {
  return (
    `key ${JSON.stringify(toUtf8(key))} refers to lease ${BigInt.asUintN(64, lease).toString(16)}, which is not in the backup; ` +
    "it is restored without a lease and will not expire"
  );
}
