/**
 * The row of the command table for changes to users, roles and authentication settings. Every kind of change
 * requires the root role. `AuthStore.apply` validates and applies each kind.
 */

import { toBytes } from "../../../lib/bytes.ts";
import { type AuthChange, readAuthChange, writeAuthChange } from "../../auth/index.ts";
import { UnknownFieldError } from "../unknown-field.ts";
import { type CommandSpec, headerOnly } from "./command-spec.ts";

export const auth: CommandSpec<"auth"> = {
  tag: 0x7a,
  write: (writer, { change }) => writeAuthChange(writer, change),
  read: (reader) => ({ kind: "auth", change: readAuthChange(reader, unknownChange) }),
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: (_command, checks, caller) => checks.assertRoot(caller),
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ change }, state) => {
    state.authorizer.users.apply(change);
    return headerOnly(state);
  },
  describe: ({ change }) => describeAuthChange(change),
};

function unknownChange(tag: number): never {
  throw new UnknownFieldError("an auth change", tag);
}

/** Returns only the fields that are known to be safe, so that password hashes and signing keys are never printed. */
function describeAuthChange({ kind, name, role, permission }: AuthChange): Record<string, unknown> {
  return {
    change: kind,
    name: name || undefined,
    role: role || undefined,
    permission: permission && {
      permType: ["READ", "WRITE", "READWRITE"][permission.permType],
      key: toBytes(permission.key).toString("base64"),
      range_end: toBytes(permission.rangeEnd).toString("base64"),
    },
  };
}
