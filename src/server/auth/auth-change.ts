import {
  type Permission,
  type Reader,
  readPermission,
  type Writer,
  writePermission,
} from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";

/** In the order of their numbers in the log: new ones go to the end. */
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

/** A change of users, roles and permissions, as the log has it: with what its kind needs, and never with a password. */
export interface AuthChange {
  readonly kind: AuthChangeKind;
  /** Of the user. */
  readonly name: string;
  readonly role: string;
  readonly passwordHash: string;
  readonly hasNoPassword: boolean;
  readonly permission: Permission | undefined;
  /** What tokens are signed with from now on, where there is no key yet. */
  readonly tokenKey: ByteString;
}

const nothing: Omit<AuthChange, "kind"> = {
  name: "",
  role: "",
  passwordHash: "",
  hasNoPassword: false,
  permission: undefined,
  tokenKey: EMPTY,
};

export function authChange(kind: AuthChangeKind, fields: Partial<Omit<AuthChange, "kind">> = {}): AuthChange {
  return { kind, ...nothing, ...fields };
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

/** `refuse` throws for a field, or a kind of change, that this version does not know. */
export function readAuthChange(reader: Reader, refuse: (tag: number) => never): AuthChange {
  const fields = { ...nothing, kind: undefined as AuthChangeKind | undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) fields.kind = authChangeKinds[reader.uint64() - 1] ?? refuse(tag);
    else if (tag === 0x12) fields.name = reader.text();
    else if (tag === 0x1a) fields.role = reader.text();
    else if (tag === 0x22) fields.passwordHash = reader.text();
    else if (tag === 0x28) fields.hasNoPassword = reader.bool();
    else if (tag === 0x32) fields.permission = reader.message(readPermission);
    else if (tag === 0x3a) fields.tokenKey = reader.bytes();
    else refuse(tag);
  }
  return { ...fields, kind: fields.kind ?? refuse(0x08) };
}
