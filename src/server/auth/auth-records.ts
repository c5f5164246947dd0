/** The protobuf encoding of the complete auth state, as stored in snapshots and by the disk engine. */

import {
  decoder,
  encoder,
  type Permission,
  type Reader,
  readPermission,
  type Writer,
  writePermission,
} from "../../codec/index.ts";
import { type ByteString, EMPTY, fromBytes, toBytes } from "../../lib/bytes.ts";
import type { Role, User } from "./types.ts";

/** All users, roles and permissions (message AuthRecords in proto/metastore.proto). */
export interface AuthRecords {
  readonly isEnabled: boolean;
  readonly revision: number;
  readonly tokenKey: ByteString;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

const encode = encoder((writer: Writer, records: AuthRecords) => {
  writer.messages(0x2a, records.roles, writeRole);
  writer.messages(0x22, records.users, writeUser);
  writer.bytes(0x1a, records.tokenKey);
  writer.int64(0x10, records.revision);
  writer.bool(0x08, records.isEnabled);
});

const decode = decoder((reader: Reader): AuthRecords => {
  const users: User[] = [];
  const roles: Role[] = [];
  const records = { isEnabled: false, revision: 0, tokenKey: EMPTY, users, roles };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) records.isEnabled = reader.bool();
    else if (tag === 0x10) records.revision = reader.uint64();
    else if (tag === 0x1a) records.tokenKey = reader.bytes();
    else if (tag === 0x22) users.push(reader.message(readUser));
    else if (tag === 0x2a) roles.push(reader.message(readRole));
    else reader.skip(tag);
  }
  return records;
});

export function encodeAuthRecords(records: AuthRecords): ByteString {
  return fromBytes(encode(records));
}

/** Decodes the auth state. Throws DecodeError if it is malformed. */
export function decodeAuthRecords(encoded: ByteString): AuthRecords {
  return decode(toBytes(encoded));
}

function writeUser(writer: Writer, user: User): void {
  writer.int64(0x28, user.since);
  writer.bool(0x20, user.hasNoPassword);
  writer.texts(0x1a, user.roles);
  writer.text(0x12, user.passwordHash);
  writer.text(0x0a, user.name);
}

function readUser(reader: Reader): User {
  const roles: string[] = [];
  const user = { name: "", passwordHash: "", roles, hasNoPassword: false, since: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) user.name = reader.text();
    else if (tag === 0x12) user.passwordHash = reader.text();
    else if (tag === 0x1a) roles.push(reader.text());
    else if (tag === 0x20) user.hasNoPassword = reader.bool();
    else if (tag === 0x28) user.since = reader.uint64();
    else reader.skip(tag);
  }
  return user;
}

function writeRole(writer: Writer, role: Role): void {
  writer.messages(0x12, role.permissions, writePermission);
  writer.text(0x0a, role.name);
}

function readRole(reader: Reader): Role {
  const permissions: Permission[] = [];
  const role = { name: "", permissions };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) role.name = reader.text();
    else if (tag === 0x12) permissions.push(reader.message(readPermission));
    else reader.skip(tag);
  }
  return role;
}
