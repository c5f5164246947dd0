import type { AlarmMember, Member } from "../../codec/index.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/hash/crc32c.ts";
import { isBolt, metaPageBytes } from "../backup-format/index.ts";
import { encodeStateChunk, type StateChunk, type StateMeta } from "../state/index.ts";
import type { SnapshotHeader, VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { type BackupEnd, type ChunkSource, damaged } from "./chunk-source.ts";
import { Census, type OrphanedKey } from "./chunk-stats.ts";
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
  /** Size of the data as the storage quota counts it. */
  readonly storeBytes: number;
  readonly orphans: readonly OrphanedKey[];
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
  static async open(file: BackupFile, skipsHashCheck = false): Promise<BackupReader> {
    const start = Buffer.alloc(metaPageBytes);
    const read = await file.read(start, 0);
    if (!isBolt(start.subarray(0, read))) {
      throw damaged(file.name, "it does not start with the header of an etcd database");
    }
    return new BackupReader(file.name, await openEtcdSource(file, skipsHashCheck));
  }

  /** The same of the database in a directory that etcdutl has restored. */
  static async ofDatabase(file: BackupFile): Promise<BackupReader> {
    return new BackupReader(file.name, await openEtcdDatabase(file));
  }

  /**
   * The encoded chunks behind the meta data, each checked; then, as the value that it returns, what the backup holds. To be
   * iterated once. `onRecord` is shown each record, the oldest first. The `orphans`, found by an earlier pass, are
   * detached from their leases in the chunks. Throws StorageFailure.
   */
  async *chunks(
    onRecord?: (record: VersionedRecord) => void,
    orphans: readonly OrphanedKey[] = [],
  ): AsyncGenerator<Uint8Array, BackupReport> {
    const detached = new Set(orphans.map(revisionOf));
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
        yield detached.size === 0 ? bytes : encodeStateChunk(withoutLeases(state, detached));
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
      leases: census.leases.size,
      storeBytes: census.storeBytes,
      orphans: [...census.orphans.values()],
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
  return await readToEnd((await BackupReader.open(file)).chunks(onRecord));
}

/** Consumes the chunks of a BackupReader and returns its report. */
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

/** Returns the warning for a key that is restored without its lease. */
export function orphanWarning({ key, lease }: OrphanedKey): string {
  return (
    `key ${JSON.stringify(toUtf8(key))} refers to lease ${BigInt.asUintN(64, lease).toString(16)}, which is not in the backup; ` +
    "it is restored without a lease and will not expire"
  );
}

function revisionOf({ modRevision, sub }: OrphanedKey): string {
  return `${modRevision}/${sub}`;
}

function withoutLeases(chunk: StateChunk, revisions: ReadonlySet<string>): StateChunk {
  const records = chunk.records.map((record) =>
    revisions.has(revisionOf(record)) ? { ...record, lease: 0n } : record,
  );
  return { ...chunk, records };
}
