import { decoder, encoder, type Member, type Reader, type Writer } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type { LeaseRecord } from "../../lease/index.ts";
import type { ConfState } from "../../raft/index.ts";

/** What a backup of ours says that etcd's buckets have no place for. Etcd hands it on for as long as its data lives. */
export interface Origin {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly memberName: string;
  readonly productVersion: string;
  readonly takenAtMs: number;
  readonly leaseTimeMs: number;
  /** Of the state that it was written with: where etcd has written since, it is out of date. */
  readonly index: number;
  readonly revision: number;
}

export function encodeOrigin(origin: Origin): Buffer {
  const { clusterId, memberId, ...rest } = origin;
  return Buffer.from(
    JSON.stringify({ clusterId: clusterId.toString(16), memberId: memberId.toString(16), ...rest }),
  );
}

/** Throws DecodeError. */
export function decodeOrigin(bytes: Buffer): Origin {
  const found = objectOf(bytes);
  return {
    clusterId: idOf(found["clusterId"]),
    memberId: idOf(found["memberId"]),
    memberName: textOf(found["memberName"]),
    productVersion: textOf(found["productVersion"]),
    takenAtMs: wholeOf(found["takenAtMs"]),
    leaseTimeMs: wholeOf(found["leaseTimeMs"]),
    index: wholeOf(found["index"]),
    revision: wholeOf(found["revision"]),
  };
}

/** Ids beyond 2^53 are numbers in etcd's JSON, which JSON.stringify cannot write. */
export function encodeMember({ id, peerUrls, isLearner, name, clientUrls }: Member): Buffer {
  const rest = {
    peerURLs: peerUrls,
    ...(isLearner && { isLearner }),
    ...(name !== "" && { name }),
    ...(clientUrls.length > 0 && { clientURLs: clientUrls }),
  };
  return Buffer.from(`{"id":${id},${JSON.stringify(rest).slice(1)}`);
}

/** `id`: from its key, for the number in its JSON is read inexactly. Throws DecodeError. */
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

/** A lease with the time that it has left; undefined: all, as long as nothing else is known of it. */
export interface StoredLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly leftMs: number | undefined;
}

/**
 * leasepb.Lease, and the time that is left in a field of our own. Its remainingTTL stays empty: an etcd that does not write
 * checkpoints, as by default, never takes it away again, and each renewal would give that little time.
 */
export const encodeLease = encoder((writer: Writer, { id, ttlSeconds, leftMs }: StoredLease) => {
  if (leftMs !== undefined) writer.presentInt64(leftTag, leftMs);
  writer.int64(0x10, ttlSeconds);
  writer.bigInt64(0x08, id);
});

/** Field 1000. */
const leftTag = 8_000;
/** What a lease takes at most. */
export const leaseBytesMax = 34;

/** `isOurs`: our own field is up to date. Throws DecodeError. */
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

/** Throws DecodeError unless it is an id in hexadecimal digits. */
export function idOf(value: unknown): bigint {
  if (typeof value !== "string" || !/^[0-9a-f]{1,16}$/.test(value)) throw new DecodeError("an id is none");
  return BigInt(`0x${value}`);
}

function objectOf(bytes: Buffer): Record<string, unknown> {
  let value: unknown;
  try {
    value = JSON.parse(bytes.toString("utf8"));
  } catch {
    value = undefined;
  }
  if (typeof value !== "object" || value === null) throw new DecodeError("what should be JSON is none");
  return value as Record<string, unknown>;
}

function textOf(value: unknown): string {
  if (typeof value !== "string") throw new DecodeError("a text is none");
  return value;
}

function textsOf(value: unknown): string[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw new DecodeError("a list is none");
  return value.map(textOf);
}

function wholeOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value)) throw new DecodeError("a number is none");
  return value;
}
