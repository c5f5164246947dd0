/** Formats a permission of a role. */

import type { GrantedPermission } from "../../../client/index.ts";
import { keyText } from "./escape.ts";

/** Returns a line such as `readWrite config/ to config0`. */
export function permissionText({ type, key, rangeEnd }: GrantedPermission): string {
  const start = `${type} ${keyText(key)}`;
  if (rangeEnd.length === 0) return start;
  return rangeEnd.length === 1 && rangeEnd[0] === 0
    ? `${start} and all following keys`
    : `${start} to ${keyText(rangeEnd)}`;
}
