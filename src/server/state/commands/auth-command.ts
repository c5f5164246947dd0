/**
 * The rows of the command table for users, roles and authentication settings. Every kind of change
 * requires the root role. `AuthStore.apply` validates and applies each kind.
 */

import type { HeaderOnlyResponse } from "../../../codec/index.ts";
import { toBytes } from "../../../lib/bytes.ts";
import type { AuthChange } from "../../auth/index.ts";
import { clusterVersionGrantRevisions, clusterVersionHashExpiry } from "../../storage/cluster-version.ts";
import { type CommandSpec, headerOnly } from "./command-spec.ts";

export const auth: CommandSpec<"auth", HeaderOnlyResponse> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: (_command, authorizer, caller) => authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ change }, state) => {
    const { stamp, currentRevision: revision } = state.store;
    const hasGrantRevision = state.clusterVersion >= clusterVersionGrantRevisions;
    state.authorizer.users.apply(change, { stamp, revision, hasGrantRevision });
    return headerOnly(state);
  },
  describe: ({ change }) => describeAuthChange(change),
};

export const hashExpiry: CommandSpec<"hashExpiry", undefined> = {
  isWellFormed: () => true,
  validateForwarded: () => "only the leader may propose the expiry of password hashes",
  authorize: "membersOnly",
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ timeMs }, state) => {
    if (state.clusterVersion >= clusterVersionHashExpiry) state.authorizer.users.expireHashes(timeMs);
    return undefined;
  },
  describe: ({ timeMs }) => ({ timeMs }),
};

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
