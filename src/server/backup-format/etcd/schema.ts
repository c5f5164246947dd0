/**
 * The bucket names, keys and key encodings of etcd's database, as defined in etcd's `server/storage/schema`
 * package.
 */

import type { ByteString } from "../../../lib/bytes.ts";

/** The names of the buckets in etcd 3.7's bbolt database, sorted bytewise. */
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
  /** The key of the quotas per prefix, an encoded `QuotaRules`. etcd keeps this key too, and does not enforce them. */
  quotas: "metastoreQuotas",
} as const;

/** The key under which etcd stores the cluster version in the "cluster" bucket of its bbolt database. */
export const clusterVersionKey = "clusterVersion";
/**
 * The value that etcd stores for each removed member's id in the "members_removed" bucket of its bbolt
 * database.
 */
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
 * The contents of the three bbolt buckets that hold etcd's authentication data. Users and roles are protobuf
 * messages keyed by name. The "auth" bucket holds the keys authEnabled and authRevision.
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
