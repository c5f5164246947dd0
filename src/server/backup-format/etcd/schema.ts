import type { ByteString } from "../../../lib/bytes.ts";

/** The buckets of etcd 3.7, in the order of their names' bytes. */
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

/** Keys in the bucket "meta". */
export const metaKey = {
  confState: "confState",
  /** Log index and term: 8 bytes each, the highest first, as all numbers that are not in protobuf or JSON. */
  index: "consistent_index",
  term: "term",
  /** Revisions in the form of record keys. */
  finishedCompaction: "finishedCompactRev",
  scheduledCompaction: "scheduledCompactRev",
  storageVersion: "storageVersion",
  /** Ours: etcd keeps it and looks at it never. */
  origin: "metastore",
} as const;

/** In the bucket "cluster". */
export const clusterVersionKey = "clusterVersion";
/** What stands under the id of a member in the bucket of those that were removed. */
export const removedMark = "removed";

/** A revision as it stands in front of a record's key, and of its "t" if that is a tombstone. */
export const revisionBytes = 17;
export const tombstoneMark = 0x74;

/** Key and value of an entry. */
export type Pair = readonly [key: Uint8Array, value: Uint8Array];

/** Users and roles as etcd stores them: authpb messages under their names; "auth" has authEnabled and authRevision. */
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
