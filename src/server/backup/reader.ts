import type { AlarmMember, Member } from "../../codec/index.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { StateMeta } from "../state/index.ts";
import type { SnapshotHeader, VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { isBolt, metaPageBytes } from "./bolt/index.ts";
import { Census } from "./census.ts";
import { type BackupEnd, type ChunkSource, damaged } from "./chunk-source.ts";
import { openEtcdDatabase, openEtcdSource } from "./etcd-source.ts";

/** What a backup holds; everything in it has been checked. */
export interface BackupReport extends BackupEnd {
  /**
   * CRC-32C of the records: the same in backups of a cluster at one revision and one compact revision, whichever
   * members they are from, unless compaction was at work on one of them.
   */
  readonly hash: number;
  readonly revision: number;
  /** -1 when the history was never compacted. */
  readonly compactRevision: number;
  /** Keys that are there at `revision`. */
  readonly keys: number;
  /** Versions of keys that are kept, deletions among them. */
  readonly records: number;
  readonly leases: number;
  /** 0n, as the member's: a real etcd does not say. */
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Where in the log of its cluster the state stands. */
  readonly index: number;
  readonly term: number;
  readonly members: readonly Member[];
  readonly alarms: readonly AlarmMember[];
}

/**
 * Reads a backup forward, once, and checks all of it: checksums, encodings, the order of its records. Only when
 * chunks() has ended without an error is any of it to be believed.
 */
export class BackupReader {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  readonly #name: string;
  readonly #source: ChunkSource;

  private constructor(name: string, source: ChunkSource) {
    this.header = source.header;
    this.meta = source.meta;
    this.#name = name;
    this.#source = source;
  }

  /** Reads what stands before leases and records. Throws StorageFailure when it is damaged, and what `file` throws. */
  static async open(file: BackupFile): Promise<BackupReader> {
    const start = Buffer.alloc(metaPageBytes);
    const read = await file.read(start, 0);
    if (!isBolt(start.subarray(0, read))) {
      throw damaged(file.name, "it does not start with the header of an etcd database");
    }
    return new BackupReader(file.name, await openEtcdSource(file));
  }

  /** The same of the database in a directory that etcdutl has restored. */
  static async ofDatabase(file: BackupFile): Promise<BackupReader> {
    return new BackupReader(file.name, await openEtcdDatabase(file));
  }

  /**
   * The encoded chunks behind the meta data, each checked; then, as the value that it returns, what the backup holds. To be
   * iterated once. `onRecord` is shown each record, the oldest first. Throws StorageFailure.
   */
  async *chunks(onRecord?: (record: VersionedRecord) => void): AsyncGenerator<Uint8Array, BackupReport> {
    const census = new Census(this.meta);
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
        const objection = census.add(state);
        if (objection !== undefined) throw damaged(this.#name, objection);
        if (state.records.length > 0) hash = crc32c(bytes, hash);
        if (onRecord !== undefined) for (const record of state.records) onRecord(record);
        yield bytes;
      }
    } finally {
      await chunks.return(undefined as never);
    }
    const { meta, header } = this;
    return {
      ...end,
      hash,
      revision: meta.currentRevision,
      compactRevision: meta.compactRevision,
      keys: census.keys,
      records: census.records,
      leases: census.leases,
      clusterId: header.clusterId,
      memberId: header.memberId,
      index: header.metadata.index,
      term: header.metadata.term,
      members: meta.members,
      alarms: meta.alarms,
    };
  }
}

/** Reads and checks a backup. Throws as BackupReader does. */
export async function inspectBackup(
  file: BackupFile,
  onRecord?: (record: VersionedRecord) => void,
): Promise<BackupReport> {
  const chunks = (await BackupReader.open(file)).chunks(onRecord);
  for (;;) {
    const next = await chunks.next();
    if (next.done === true) return next.value;
  }
}
