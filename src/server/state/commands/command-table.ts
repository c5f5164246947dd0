/**
 * The table of commands. Proposing, validating, authorizing, prefetching, applying and describing a command all start
 * from its row. A row is exported under the name of its kind. A kind without a row is a compile error.
 */

import { proposedCommandTags } from "../../../codec/index.ts";
import type { Command, CommandKind, CommandOf } from "../command.ts";
import * as auth from "./auth-command.ts";
import * as cluster from "./cluster-commands.ts";
import type { CommandSpec } from "./command-spec.ts";
import * as kv from "./kv-commands.ts";
import * as lease from "./lease-commands.ts";
import * as quota from "./quota-commands.ts";

const rows = { ...kv, ...lease, ...cluster, ...auth, ...quota };

/** Maps each kind of command to the result of applying it. */
export type ApplyResults = {
  [K in CommandKind]: (typeof rows)[K] extends CommandSpec<K, infer Result> ? Result : never;
};

export const commandTable: { readonly [K in CommandKind]: CommandSpec<K, ApplyResults[K]> } = rows;

/** All kinds of command, in the order of their fields in proto/metastore.proto. */
export const commandKinds = Object.keys(proposedCommandTags).filter((name) => name in rows) as CommandKind[];

/** Returns the row of a command. */
export function specOf<K extends CommandKind>(
  command: CommandOf<K> & { readonly kind: K },
): CommandSpec<K, ApplyResults[K]> {
  return commandTable[command.kind];
}

/** Returns whether a command needs a stamp, because it changes keys, users or roles. */
export function needsStamp({ kind }: Command): boolean {
  return commandTable[kind].mayCreateRevision || kind === "auth";
}
