/** Converts a role's permission, as the API and the state machine encode it, to the form that the client library returns, and to text. */

import { fromBytes, prefixEnd, toBytes } from "../lib/bytes.ts";
import { keyText } from "../lib/text/key-text.ts";
import { type Permission, permissionType } from "./messages.generated.ts";

type TypeName = keyof typeof permissionType;

interface PermissionFields {
  readonly type: TypeName;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

interface GrantedPermission extends PermissionFields {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

export function toGrantedPermission({ permType, key, rangeEnd }: Permission): GrantedPermission {
  const type = (Object.keys(permissionType) as TypeName[])[permType] ?? "read";
  return { type, key: toBytes(key), rangeEnd: toBytes(rangeEnd) };
}

/** Returns a line such as `readWrite config/ and all keys with this prefix`. */
export function permissionText({ type, key, rangeEnd }: PermissionFields): string {
  const start = `${type} ${keyText(Buffer.from(key))}`;
  if (rangeEnd.length === 0) return start;
  if (isOpenEnd(rangeEnd)) return `${start} and all following keys`;
  return fromBytes(rangeEnd) === prefixEnd(fromBytes(key))
    ? `${start} and all keys with this prefix`
    : `${start} and the following keys before ${keyText(Buffer.from(rangeEnd))}`;
}

/** Returns the text that identifies a permission within its role. The IDs of changes to roles contain its hash, so it must never change. */
export function permissionName({ type, key, rangeEnd }: GrantedPermission): string {
  const start = `${type} ${keyText(key)}`;
  if (rangeEnd.length === 0) return start;
  return isOpenEnd(rangeEnd) ? `${start} and all following keys` : `${start} to ${keyText(rangeEnd)}`;
}

function isOpenEnd(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}
