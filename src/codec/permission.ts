/** Converts a role's permission, as the API and the state machine encode it, to the form that the client library returns. */

import { toBytes } from "../lib/bytes.ts";
import { type Permission, permissionType } from "./messages.generated.ts";

type TypeName = keyof typeof permissionType;

export function toGrantedPermission({ permType, key, rangeEnd }: Permission): {
  type: TypeName;
  key: Buffer;
  rangeEnd: Buffer;
} {
  const type = (Object.keys(permissionType) as TypeName[])[permType] ?? "read";
  return { type, key: toBytes(key), rangeEnd: toBytes(rangeEnd) };
}
