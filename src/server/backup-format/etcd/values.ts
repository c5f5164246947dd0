/**
 * Encodes and decodes the values in etcd's buckets: members, the Raft configuration, leases, and MetaStore's
 * own metadata.
 */

import { decoder, encoder, type Member, type Reader, type Writer } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { LaterFormatError } from "../../../lib/later-format.ts";
import { limits } from "../../../lib/limits.ts";
import { isTimelineId, type TimelineRecord } from "../../../lib/timeline.ts";
import type { LeaseRecord } from "../../lease/index.ts";
import type { ConfState } from "../../raft/index.ts";
import { clusterVersionBackupHistory, clusterVersionHashExpiry } from "../../state/index.ts";

/**
 * The number of the layout of everything that MetaStore adds to etcd's format: the origin, the quotas, the remaining time of
 * a lease and the appendix. It is the field `format` of the origin. That field and `productVersion` keep their meaning in every format.
 */
export const BACKUP_FORMAT = 3;

/** What the cluster version decides about a backup. */
export interface BackupLayout {
  readonly format: number;
  readonly hasAppendix: boolean;
  /** The storage and cluster version that etcd reads. etcd refuses a version above its own, and raises a lower one itself. */
  readonly etcdVersion: string;
}

/** Returns the newest layout that every member of a cluster can read. */
export function backupLayoutOf(clusterVersion: number): BackupLayout {
  if (clusterVersion >= clusterVersionHashExpiry)
    return { format: BACKUP_FORMAT, hasAppendix: true, etcdVersion: "3.6.0" };
  // The releases that write these formats derive their own cluster version from etcd's, so it must stay.
  const hasAppendix = clusterVersion >= clusterVersionBackupHistory;
  return { format: hasAppendix ? 2 : 1, hasAppendix, etcdVersion: "3.7.0" };
}

/** Converts the fields of an origin that an earlier release wrote. */
export type OriginUpgrade = (fields: Readonly<Record<string, unknown>>) => Readonly<Record<string, unknown>>;

/**
 * Extra metadata that MetaStore stores in a backup, such as which member created the backup and when. etcd's
 * backup format has no fields for this metadata, but etcd keeps it when restoring the backup.
 */
export interface Origin {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly memberName: string;
  readonly productVersion: string;
  readonly takenAtMs: number;
  readonly leaseTimeMs: number;
  /** The timeline of the backup and its ancestors, newest first. */
  readonly timelines: readonly TimelineRecord[];
  /**
   * Raft log index and revision at the time of the backup. If the database now has different values, it was
   * modified later and this metadata is outdated.
   */
  readonly index: number;
  readonly revision: number;
}

export function encodeOrigin(origin: Origin, format: number): Buffer {
  const { clusterId, memberId, ...rest } = origin;
  return Buffer.from(
    JSON.stringify({
      format,
      clusterId: clusterId.toString(16),
      memberId: memberId.toString(16),
      ...rest,
    }),
  );
}

/**
 * Decodes the JSON metadata that MetaStore adds to its backups. Throws DecodeError if it is malformed, and LaterFormatError if it
 * needs a later release.
 */
export function decodeOrigin(bytes: Buffer, upgrade: OriginUpgrade = (fields) => fields): Origin {
  const found = upgrade(objectOf(bytes));
  const format = integerOf(found["format"]);
  if (format > BACKUP_FORMAT) {
    const release = /^[\w.+-]+$/.exec(String(found["productVersion"] ?? ""))?.[0];
    throw new LaterFormatError("the snapshot", {
      kind: "backup",
      found: format,
      known: BACKUP_FORMAT,
      release,
    });
  }
  return {
    clusterId: idOf(found["clusterId"]),
    memberId: idOf(found["memberId"]),
    memberName: textOf(found["memberName"]),
    productVersion: textOf(found["productVersion"]),
    takenAtMs: integerOf(found["takenAtMs"]),
    leaseTimeMs: integerOf(found["leaseTimeMs"]),
    timelines: timelinesOf(found["timelines"]),
    index: integerOf(found["index"]),
    revision: integerOf(found["revision"]),
  };
}

function timelinesOf(value: unknown): TimelineRecord[] {
  if (!Array.isArray(value) || value.length > limits.timelineRecordsMax)
    throw new DecodeError("the backup's list of timelines is malformed");
  return value.map((found: Record<string, unknown> | null) => {
    const record = {
      id: textOf(found?.["id"]),
      reason: textOf(found?.["reason"]),
      timeMs: integerOf(found?.["timeMs"]),
      firstRevision: integerOf(found?.["firstRevision"]),
      parentId: textOf(found?.["parentId"]),
      forkRevision: integerOf(found?.["forkRevision"]),
    };
    if (!isTimelineId(record.id)) throw new DecodeError("a timeline in the backup has a malformed ID");
    return record;
  });
}

/**
 * Encodes a member as etcd's JSON. The id is inserted by hand because JSON.stringify cannot write a 64-bit
 * number.
 */
export function encodeMember({ id, peerUrls, isLearner, name, clientUrls }: Member): Buffer {
  const rest = {
    peerURLs: peerUrls,
    ...(isLearner && { isLearner }),
    ...(name !== "" && { name }),
    ...(clientUrls.length > 0 && { clientURLs: clientUrls }),
  };
  return Buffer.from(`{"id":${id},${JSON.stringify(rest).slice(1)}`);
}

/**
 * Decodes a cluster member from the JSON that etcd stores in its database. The 64-bit member id is passed
 * separately, because JSON.parse would round the id in the JSON. Throws DecodeError if the JSON is malformed.
 */
export function decodeMember(id: bigint, bytes: Buffer): Member {
  const found = objectOf(bytes);
  return {
    id,
    name: textOf(found["name"] ?? ""),
    peerUrls: textsOf(found["peerURLs"]),
    clientUrls: textsOf(found["clientURLs"]),
    isLearner: found["isLearner"] === true,
  };
}

export function encodeConfState({ voters, learners }: ConfState): Buffer {
  const learning = learners.length === 0 ? "" : `"learners":[${learners.join(",")}],`;
  return Buffer.from(`{"voters":[${voters.join(",")}],${learning}"auto_leave":false}`);
}

/**
 * A lease as stored in a backup. `leftMs` is its remaining time, or undefined if the lease gets its full TTL.
 */
export interface StoredLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly leftMs: number | undefined;
}

/**
 * Encodes a lease in etcd's format (`leasepb.Lease`), with its remaining time in a MetaStore-specific field.
 * etcd's RemainingTTL field is left empty on purpose. By default etcd never resets that field, so it would
 * shorten every later renewal.
 */
export const encodeLease = encoder((writer: Writer, { id, ttlSeconds, leftMs }: StoredLease) => {
  if (leftMs !== undefined) writer.presentInt64(leftTag, leftMs);
  writer.int64(0x10, ttlSeconds);
  writer.bigInt64(0x08, id);
});

/**
 * Protobuf tag (field number 1000, type varint) of the extra field in which MetaStore's backups store a
 * lease's remaining time.
 */
const leftTag = 8_000;
/** Maximum size of a protobuf-encoded lease in a backup, in bytes. */
export const leaseBytesMax = 34;

/**
 * Decodes a lease from a backup. `isOurs` says that MetaStore wrote the backup, which stores the remaining
 * time in a different field than etcd does. Throws DecodeError if the lease is malformed.
 */
export function decodeLease(bytes: Buffer, isOurs: boolean): StoredLease {
  const { id, ttlSeconds, remainingSeconds, leftMs } = decodeStoredLease(bytes);
  if (isOurs) return { id, ttlSeconds, leftMs };
  return { id, ttlSeconds, leftMs: remainingSeconds > 0 ? remainingSeconds * 1_000 : undefined };
}

const decodeStoredLease = decoder((reader: Reader) => {
  const lease = { id: 0n, ttlSeconds: 0, remainingSeconds: 0, leftMs: undefined as number | undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) lease.id = reader.bigInt64();
    else if (tag === 0x10) lease.ttlSeconds = reader.int64();
    else if (tag === 0x18) lease.remainingSeconds = reader.int64();
    else if (tag === leftTag) lease.leftMs = reader.int64();
    else reader.skip(tag);
  }
  return lease;
});

export function toStoredLease({ id, ttlSeconds, deadlineMs }: LeaseRecord, leaseTimeMs: number): StoredLease {
  const leftMs = deadlineMs === undefined ? undefined : Math.max(0, deadlineMs - leaseTimeMs);
  return { id, ttlSeconds, leftMs };
}

export function toLeaseRecord({ id, ttlSeconds, leftMs }: StoredLease, leaseTimeMs: number): LeaseRecord {
  return { id, ttlSeconds, deadlineMs: leftMs === undefined ? undefined : leaseTimeMs + leftMs };
}

/** Parses a hexadecimal member or cluster id. Throws DecodeError. */
export function idOf(value: unknown): bigint {
  if (typeof value !== "string" || !/^[0-9a-f]{1,16}$/.test(value))
    throw new DecodeError("a member or cluster id in the backup is not a 64-bit hexadecimal number");
  return BigInt(`0x${value}`);
}

function objectOf(bytes: Buffer): Record<string, unknown> {
  let value: unknown;
  try {
    value = JSON.parse(bytes.toString("utf8"));
  } catch {
    value = undefined;
  }
  if (typeof value !== "object" || value === null)
    throw new DecodeError("a value in the backup's metadata is not a JSON object");
  return value as Record<string, unknown>;
}

function textOf(value: unknown): string {
  if (typeof value !== "string")
    throw new DecodeError("a JSON field in the backup's metadata is not a string");
  return value;
}

function textsOf(value: unknown): string[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw new DecodeError("a JSON field in the backup's metadata is not an array");
  return value.map(textOf);
}

function integerOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value))
    throw new DecodeError("a JSON field in the backup's metadata is not an integer");
  return value;
}
