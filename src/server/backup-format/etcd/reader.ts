/** Decodes the buckets of an etcd database into MetaStore's state metadata, leases and records. */

import {
  type AlarmMember,
  type BackupHistory,
  decodeAlarmMember,
  decodeKeyValue,
  decodeQuotaRules,
  type Member,
} from "../../../codec/index.ts";
import { DecodeError, UsageError } from "../../../lib/errors.ts";
import type { FsFile } from "../../../lib/fs/fs.ts";
import type { LeaseRecord } from "../../lease/index.ts";
import { FIRST_REVISION, NEVER_COMPACTED, putRecord, tombstoneRecord } from "../../mvcc/index.ts";
import { emptyConfState } from "../../raft/index.ts";
import {
  assertStorableQuotas,
  clusterVersionBaseline,
  clusterVersionKnown,
  type StateMeta,
} from "../../state/index.ts";
import type { SnapshotHeader, VersionedRecord } from "../../storage/index.ts";
import { AppendixReader } from "../appendix/index.ts";
import { type BoltPair, BoltReader } from "../bolt/index.ts";
import { authRecordsOf } from "./auth.ts";
import {
  bucketName,
  clusterVersionKey,
  leaseKey,
  metaKey,
  type Pair,
  revisionBytes,
  tombstoneSuffix,
} from "./schema.ts";
import {
  decodeLease,
  decodeMember,
  decodeOrigin,
  idOf,
  type Origin,
  type OriginUpgrade,
  toLeaseRecord,
} from "./values.ts";

/** The metadata of a backup: everything except its leases and key-value records. */
export interface EtcdMetadata {
  /**
   * The ids of the cluster and member that the backup came from, and its Raft log position. The ids are 0 if
   * etcd wrote the backup.
   */
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  /** etcd's storage version. Empty for backups from before etcd 3.6. */
  readonly storageVersion: string;
  /**
   * Information that MetaStore adds to its backups, such as when and on which member they were taken.
   * Undefined if etcd wrote the file.
   */
  readonly origin: Origin | undefined;
  /** The same information, also if etcd or etcdutl has changed the database since MetaStore wrote it. */
  readonly lastOrigin: Origin | undefined;
}

/**
 * Reads a backup saved by MetaStore or by etcd 3.5 or later. All methods throw DecodeError for an invalid file,
 * and I/O errors propagate.
 */
export class EtcdReader {
  readonly metadata: EtcdMetadata;
  /** Undefined if etcd wrote the backup, or a cluster whose version keeps no history in backups. */
  readonly appendix: AppendixReader | undefined;
  readonly #bolt: BoltReader;

  private constructor(bolt: BoltReader, metadata: EtcdMetadata, appendix: AppendixReader | undefined) {
    this.#bolt = bolt;
    this.metadata = appendix ? { ...metadata, meta: withHistory(metadata.meta, appendix.facts) } : metadata;
    this.appendix = appendix;
  }

  /**
   * Opens the bbolt database in an etcd backup and reads its metadata.
   *
   * @param sizeBytes - Size of the database, excluding the SHA-256 checksum at the end of the backup.
   * @param pageBytesMax - Maximum size of a bbolt page, including its overflow pages. It must exceed the size
   *   of the largest record.
   * @throws LaterFormatError if the backup needs a later release.
   */
  static async open(
    file: Pick<FsFile, "read">,
    sizeBytes: number,
    pageBytesMax: number,
    upgrade?: OriginUpgrade,
  ): Promise<EtcdReader> {
    const bolt = await BoltReader.open(file, sizeBytes, pageBytesMax);
    const metadata = await readMetadata(bolt, upgrade);
    const { origin, meta } = metadata;
    // Once etcd has changed the database, it may have overwritten a part of the appendix.
    const appendix =
      origin && (await AppendixReader.open(file, bolt.sizeBytes, sizeBytes, meta.compactRevision));
    return new EtcdReader(bolt, metadata, appendix);
  }

  async *leases(): AsyncGenerator<LeaseRecord[], void> {
    const { meta, origin } = this.metadata;
    for await (const pairs of this.#bolt.entries(bucketName.lease)) {
      yield pairs.map(({ key, value }) => {
        const lease = decodeLease(value, origin !== undefined);
        if (leaseKey(lease.id) !== key.toString("latin1"))
          throw new DecodeError("a lease is stored under a key that does not match its id");
        return toLeaseRecord(lease, meta.leaseTimeMs);
      });
    }
  }

  async *records(): AsyncGenerator<VersionedRecord[], void> {
    for await (const pairs of this.#bolt.entries(bucketName.key)) {
      // Skip the entry without a value that `etcdutl snapshot restore --bump-revision` writes.
      const records = pairs.filter(({ value }) => value.length > 0).map(decodeRecord);
      yield (await this.appendix?.withStamps(records)) ?? records;
    }
  }
}

function withHistory(meta: StateMeta, facts: BackupHistory): StateMeta {
  const { auth, commitTimes, forgottenRevision, uncomparedRevision } = facts;
  // The erasures are complete in a backup, and a restored cluster counts its own from 0.
  const keyErasures = facts.keyErasures.map((erasure) => ({ ...erasure, count: 0 }));
  return { ...meta, auth, commitTimes, forgottenRevision, uncomparedRevision, keyErasures };
}

async function readMetadata(bolt: BoltReader, upgrade: OriginUpgrade | undefined): Promise<EtcdMetadata> {
  const found = new Map((await pairsIn(bolt, bucketName.meta)).map(([key, value]) => [textOf(key), value]));
  const revisionAt = (name: string): number => {
    const bytes = found.get(name);
    return bytes === undefined ? NEVER_COMPACTED : decodeRevision(bytes).modRevision;
  };
  const numberAt = (name: string): number => numberOf(found.get(name) ?? Buffer.alloc(8), 0);
  const finishedCompactRevision = revisionAt(metaKey.finishedCompaction);
  const compactRevision = Math.max(finishedCompactRevision, revisionAt(metaKey.scheduledCompaction));
  const last = await bolt.last(bucketName.key);
  const lastRevision = last === undefined ? FIRST_REVISION : decodeRevision(last.key).modRevision;
  const currentRevision = Math.max(lastRevision, compactRevision);
  const index = numberAt(metaKey.index);
  const originBytes = found.get(metaKey.origin);
  const lastOrigin = originBytes && decodeOrigin(originBytes, upgrade);
  // etcd keeps MetaStore's metadata when it restores a backup and then modifies the database.
  const isCurrent = lastOrigin?.index === index && lastOrigin.revision === currentRevision;
  const origin = isCurrent ? lastOrigin : undefined;
  const quotas = found.has(metaKey.quotas) ? decodeQuotaRules(found.get(metaKey.quotas)!) : undefined;
  if (quotas !== undefined) assertStorableQuotas(quotas);
  const members = await membersIn(bolt);
  const voters = members.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  return {
    header: {
      clusterId: origin?.clusterId ?? 0n,
      memberId: origin?.memberId ?? 0n,
      // The restored log continues after this position, and a Raft log starts at index 1 and term 1.
      metadata: {
        index: Math.max(1, index),
        term: Math.max(1, numberAt(metaKey.term)),
        confState: { ...emptyConfState, voters },
      },
    },
    meta: {
      currentRevision,
      compactRevision,
      finishedCompactRevision,
      leaseTimeMs: origin?.leaseTimeMs ?? 0,
      alarms: await alarmsIn(bolt),
      members,
      removed: (await pairsIn(bolt, bucketName.membersRemoved)).map(([key]) => idOf(textOf(key))),
      pendingVoters: [],
      clusterVersion: await clusterVersionIn(bolt, lastOrigin !== undefined),
      uncomparedRevision: undefined,
      erasureCount: undefined,
      keyErasures: [],
      excluded: undefined,
      appliedSequences: [],
      ...(origin && { timeline: { records: [...origin.timelines], pending: undefined, fingerprint: "" } }),
      ...(quotas && { quotas }),
      auth: authRecordsOf({
        auth: await pairsIn(bolt, bucketName.auth),
        authRoles: await pairsIn(bolt, bucketName.authRoles),
        authUsers: await pairsIn(bolt, bucketName.authUsers),
      }),
    },
    storageVersion: textOf(found.get(metaKey.storageVersion) ?? Buffer.alloc(0)),
    origin,
    lastOrigin,
  };
}

async function membersIn(bolt: BoltReader): Promise<Member[]> {
  const pairs = await pairsIn(bolt, bucketName.members);
  return pairs.map(([key, value]) => decodeMember(idOf(textOf(key)), value));
}

async function alarmsIn(bolt: BoltReader): Promise<AlarmMember[]> {
  return (await pairsIn(bolt, bucketName.alarm)).map(([key]) => decodeAlarmMember(key));
}

/**
 * Returns the cluster version at which a database is restored. etcd's buckets are the same from 3.6 to the alpha of 3.8, so a
 * later minor version is read like 3.7. A missing version counts as an old one.
 *
 * @param isOurs - True if MetaStore has written the database. Its version then says only which etcd can read it.
 * @throws UsageError for a later major version, which may store anything.
 */
async function clusterVersionIn(bolt: BoltReader, isOurs: boolean): Promise<number> {
  const pairs = await pairsIn(bolt, bucketName.cluster);
  const version = pairs.find(([key]) => textOf(key) === clusterVersionKey)?.[1];
  const [major = 0, minor = 0] = textOf(version ?? Buffer.alloc(0))
    .split(".")
    .map(Number);
  if (major > 3) {
    throw new UsageError(
      `the database is from etcd ${major}.${minor}, and this MetaStore build reads only those of etcd 3`,
      "Use a later MetaStore release, or a snapshot from before etcd was upgraded.",
    );
  }
  return isOurs || (major === 3 && minor >= 7) ? clusterVersionKnown : clusterVersionBaseline;
}

/** Reads a whole bucket into memory. Use it only for small buckets. */
async function pairsIn(bolt: BoltReader, bucket: string): Promise<(readonly [Buffer, Buffer])[]> {
  const found: (readonly [Buffer, Buffer])[] = [];
  for await (const pairs of bolt.entries(bucket))
    for (const { key, value } of pairs) found.push([key, value] satisfies Pair);
  return found;
}

function decodeRecord({ key: storageKey, value }: BoltPair): VersionedRecord {
  const { modRevision, sub, isTombstone } = decodeRevision(storageKey);
  const found = decodeKeyValue(value);
  if (isTombstone) return tombstoneRecord(found.key, modRevision, sub);
  const { createRevision, version } = found;
  const isConsistent =
    createRevision > 0 && createRevision <= modRevision && version > 0 && version <= modRevision;
  if (!isConsistent || found.modRevision !== modRevision) {
    throw new DecodeError(
      `the key-value record at revision ${modRevision} (sub-revision ${sub}) is inconsistent: it has create revision ${createRevision}, mod revision ${found.modRevision} and version ${version}`,
    );
  }
  // Spreading `found` would take a tenth of the time to verify a backup.
  const { key, lease } = found;
  return putRecord({ key, modRevision, sub, createRevision, version, value: found.value, lease });
}

function decodeRevision(key: Buffer): { modRevision: number; sub: number; isTombstone: boolean } {
  const isTombstone = key.length === revisionBytes + 1 && key[revisionBytes] === tombstoneSuffix;
  if (key.length !== revisionBytes && !isTombstone) throw new DecodeError("a revision key is malformed");
  return { modRevision: numberOf(key, 0), sub: numberOf(key, 9), isTombstone };
}

function numberOf(bytes: Buffer, at: number): number {
  if (bytes.length < at + 8) throw new DecodeError("a 64-bit number is truncated");
  const value = bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4);
  if (!Number.isSafeInteger(value))
    throw new DecodeError(`the 64-bit number ${value} in the backup is out of range: it must be below 2^53`);
  return value;
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("utf8");
}
