/** Converts a role's permission, as the API and the state machine encode it, to the form that the client library returns, and to text. */

import { toBytes } from "../lib/bytes.ts";
import { keyText } from "../lib/text/key-text.ts";
import { type Permission, permissionType } from "./messages.generated.ts";

type TypeName = keyof typeof permissionType;

interface GrantedPermission {
  readonly type: TypeName;
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

export function toGrantedPermission({ permType, key, rangeEnd }: Permission): GrantedPermission {
  const type = (Object.keys(permissionType) as TypeName[])[permType] ?? "read";
  return { type, key: toBytes(key), rangeEnd: toBytes(rangeEnd) };
}

/** Returns a line such as `readWrite config/ to config0`. */
export function permissionText({ type, key, rangeEnd }: GrantedPermission): string {
  const start = `${type} ${keyText(key)}`;
  if (rangeEnd.length === 0) return start;
  return rangeEnd.length === 1 && rangeEnd[0] === 0
    ? `${start} and all following keys`
    : `${start} to ${keyText(rangeEnd)}`;
}
