/**
 * Converts users and roles to and from the format of etcd's bbolt database, where they are stored in the
 * buckets `auth`, `authUsers` and `authRoles`.
 */

import {
  decodeAuthRecords,
  decoder,
  encodeAuthRecords,
  encoder,
  type Permission,
  type Reader,
  readPermission,
  type Writer,
  writePermission,
} from "../../../codec/index.ts";
import { type ByteString, EMPTY, fromBytes, fromUtf8, toBytes, toUtf8 } from "../../../lib/bytes.ts";
import type { Role, User } from "../../auth/index.ts";
import type { AuthBuckets, Pair } from "./schema.ts";
import { encodeUint64 } from "./schema.ts";

const enabledKey = "authEnabled";
const revisionKey = "authRevision";

/**
 * Encodes the users and roles as etcd's buckets. The token signing key is omitted because etcd's database has
 * no place for it.
 */
export function authBuckets(encoded: ByteString): AuthBuckets {
  if (encoded === EMPTY) return { auth: [], authRoles: [], authUsers: [] };
  const { isEnabled, revision, users, roles } = decodeAuthRecords(toBytes(encoded));
  return {
    auth: [
      [Buffer.from(enabledKey), Buffer.from([isEnabled ? 1 : 0])],
      [Buffer.from(revisionKey), encodeUint64(BigInt(revision))],
    ],
    authRoles: byName(roles, encodeRole),
    authUsers: byName(users, encodeUser),
  };
}

function byName<T extends { readonly name: string }>(all: readonly T[], encode: (each: T) => Buffer): Pair[] {
  return all
    .map((each): Pair => [Buffer.from(each.name), encode(each)])
    .sort(([left], [right]) => Buffer.compare(left, right));
}

/**
 * Converts the users and roles in an etcd backup to the binary form in which MetaStore stores them. Throws
 * DecodeError if they are malformed.
 */
export function authRecordsOf({ auth, authRoles, authUsers }: AuthBuckets): ByteString {
  const found = new Map(
    auth.map(([key, value]) => [Buffer.from(key).toString("latin1"), Buffer.from(value)]),
  );
  const bytes = found.get(revisionKey);
  const revision = bytes?.length === 8 ? Number(bytes.readBigUInt64BE()) : 1;
  if (authUsers.length === 0 && authRoles.length === 0 && revision <= 1) return EMPTY;
  const encoded = encodeAuthRecords({
    isEnabled: found.get(enabledKey)?.[0] === 1,
    revision,
    tokenKey: EMPTY,
    // The backup does not record when a password last changed. Tokens from any auth revision older than the
    // backup's are therefore treated as invalid.
    users: authUsers.map(([, value]) => ({ ...decodeUser(value), since: revision })),
    roles: authRoles.map(([, value]) => decodeRole(value)),
  });
  return fromBytes(encoded);
}

const encodeUser = encoder((writer: Writer, user: User) => {
  writer.message(0x22, user.hasNoPassword, (inner, hasNone) => inner.bool(0x08, hasNone));
  writer.texts(0x1a, user.roles);
  writer.text(0x12, user.passwordHash);
  writer.text(0x0a, user.name);
});

const decodeUser = decoder((reader: Reader): Omit<User, "since"> => {
  const roles: string[] = [];
  const user = { name: "", passwordHash: "", roles, hasNoPassword: false, grantRevisions: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) user.name = toUtf8(reader.bytes());
    else if (tag === 0x12) user.passwordHash = toUtf8(reader.bytes());
    else if (tag === 0x1a) roles.push(reader.text());
    else if (tag === 0x22) user.hasNoPassword = reader.message(readNoPassword);
    else reader.skip(tag);
  }
  return user;
});

function readNoPassword(reader: Reader): boolean {
  let hasNone = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) hasNone = reader.bool();
    else reader.skip(tag);
  }
  return hasNone;
}

const encodeRole = encoder((writer: Writer, role: Role) => {
  writer.messages(0x12, role.permissions, writePermission);
  writer.bytes(0x0a, fromUtf8(role.name));
});

const decodeRole = decoder((reader: Reader): Role => {
  const permissions: Permission[] = [];
  const role = { name: "", permissions, grantRevisions: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) role.name = toUtf8(reader.bytes());
    else if (tag === 0x12) permissions.push(reader.message(readPermission));
    else reader.skip(tag);
  }
  return role;
});
