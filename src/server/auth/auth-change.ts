/** The command that changes users, roles or permissions, and its protobuf encoding in the Raft log. */

import {
  type Permission,
  type Reader,
  readPermission,
  type Writer,
  writePermission,
} from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";

/**
 * The kinds of auth change. A kind is stored in the Raft log by its position in this list, so new kinds must
 * be appended.
 */
export const authChangeKinds = [
  "enable",
  "disable",
  "userAdd",
  "userDelete",
  "userChangePassword",
  "userGrantRole",
  "userRevokeRole",
  "roleAdd",
  "roleDelete",
  "roleGrantPermission",
  "roleRevokePermission",
] as const;

export type AuthChangeKind = (typeof authChangeKinds)[number];

/**
 * A change to users, roles or permissions as stored in the log. Each kind uses only some of the fields. It
 * never contains a plain-text password.
 */
export interface AuthChange {
  readonly kind: AuthChangeKind;
  /** The user name. */
  readonly name: string;
  readonly role: string;
  readonly passwordHash: string;
  readonly hasNoPassword: boolean;
  readonly permission: Permission | undefined;
  /**
   * The secret key for signing simple (non-JWT) auth tokens. Only the command that enables authentication
   * uses this field, and only if the cluster has no such key yet.
   */
  readonly tokenKey: ByteString;
}

const emptyFields: Omit<AuthChange, "kind"> = {
  name: "",
  role: "",
  passwordHash: "",
  hasNoPassword: false,
  permission: undefined,
  tokenKey: EMPTY,
};

export function authChange(kind: AuthChangeKind, fields: Partial<Omit<AuthChange, "kind">> = {}): AuthChange {
  return { kind, ...emptyFields, ...fields };
}

export function writeAuthChange(writer: Writer, change: AuthChange): void {
  writer.bytes(0x3a, change.tokenKey);
  writer.message(0x32, change.permission, writePermission);
  writer.bool(0x28, change.hasNoPassword);
  writer.text(0x22, change.passwordHash);
  writer.text(0x1a, change.role);
  writer.text(0x12, change.name);
  writer.int64(0x08, authChangeKinds.indexOf(change.kind) + 1);
}

/**
 * Decodes a change to users, roles or permissions from the Raft log. If a field or the kind of change is
 * unknown, calls `onUnknown`, which must throw.
 */
export function readAuthChange(reader: Reader, onUnknown: (tag: number) => never): AuthChange {
  const fields = { ...emptyFields, kind: undefined as AuthChangeKind | undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) fields.kind = authChangeKinds[reader.uint64() - 1] ?? onUnknown(tag);
    else if (tag === 0x12) fields.name = reader.text();
    else if (tag === 0x1a) fields.role = reader.text();
    else if (tag === 0x22) fields.passwordHash = reader.text();
    else if (tag === 0x28) fields.hasNoPassword = reader.bool();
    else if (tag === 0x32) fields.permission = reader.message(readPermission);
    else if (tag === 0x3a) fields.tokenKey = reader.bytes();
    else onUnknown(tag);
  }
  return { ...fields, kind: fields.kind ?? onUnknown(0x08) };
}
