/**
 * The bucket names, keys and key encodings of etcd's database, as defined in etcd's `server/storage/schema`
 * package.
 */

import type { ByteString } from "../../../lib/bytes.ts";

/** The buckets of etcd 3.7, in byte order of their names. */
export const bucketName = {
  alarm: "alarm",
  auth: "auth",
  authRoles: "authRoles",
  authUsers: "authUsers",
  cluster: "cluster",
  key: "key",
  lease: "lease",
  members: "members",
  membersRemoved: "members_removed",
  meta: "meta",
} as const;

/** The keys in the "meta" bucket of etcd's database. */
export const metaKey = {
  confState: "confState",
  /** The keys under which etcd stores the applied log index and term. The values are 8 bytes, big-endian. */
  index: "consistent_index",
  term: "term",
  /**
   * The keys under which etcd stores the revisions of the last finished and the last scheduled compaction.
   * The values use etcd's 17-byte revision encoding.
   */
  finishedCompaction: "finishedCompactRev",
  scheduledCompaction: "scheduledCompactRev",
  storageVersion: "storageVersion",
  /**
   * The key under which MetaStore stores its own backup metadata in etcd's "meta" bucket. etcd keeps this key
   * but ignores it.
   */
  origin: "metastore",
} as const;

/** Key of the cluster version in the bucket "cluster". */
export const clusterVersionKey = "clusterVersion";
/** Value stored under each member id in the bucket "members_removed". */
export const removedValue = "removed";

/**
 * Size of an encoded revision, in bytes. etcd's database stores each version of a key under its encoded
 * revision, and appends a "t" if the version is a tombstone.
 */
export const revisionBytes = 17;
export const tombstoneSuffix = 0x74;

/** A key and its value in a bucket of etcd's database. */
export type Pair = readonly [key: Uint8Array, value: Uint8Array];

/**
 * etcd's auth buckets. Users and roles are `authpb` messages keyed by name; "auth" holds authEnabled and
 * authRevision.
 */
export interface AuthBuckets {
  readonly auth: readonly Pair[];
  readonly authRoles: readonly Pair[];
  readonly authUsers: readonly Pair[];
}

export function encodeRevision(revision: number): Buffer {
  const bytes = Buffer.alloc(revisionBytes);
  bytes.writeBigUInt64BE(BigInt(revision));
  bytes.write("_", 8, "latin1");
  return bytes;
}

export function encodeUint64(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(value);
  return bytes;
}

export function leaseKey(id: bigint): ByteString {
  return encodeUint64(BigInt.asUintN(64, id)).toString("latin1") as ByteString;
}
