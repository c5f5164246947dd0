/**
 * The table of commands. Proposing, encoding, validating, authorizing, prefetching, applying and describing a
 * command all start from its row. A kind without a row is a compile error.
 */

import type { CommandKind, CommandOf } from "../command.ts";
import { auth } from "./auth-command.ts";
import { alarm, clusterVersion, commitTime, memberAttributes } from "./cluster-commands.ts";
import type { CommandSpec } from "./command-spec.ts";
import { compaction, deleteRange, put, txn } from "./kv-commands.ts";
import { leaseFloat, leaseGrant, leaseRevoke, leaseTick } from "./lease-commands.ts";

export const commandTable: { readonly [K in CommandKind]: CommandSpec<K> } = {
  put,
  deleteRange,
  txn,
  compaction,
  leaseGrant,
  leaseRevoke,
  leaseTick,
  leaseFloat,
  alarm,
  memberAttributes,
  auth,
  clusterVersion,
  commitTime,
};

/** Returns the row of a command. */
export function specOf<K extends CommandKind>(command: CommandOf<K> & { readonly kind: K }): CommandSpec<K> {
  return commandTable[command.kind];
}
