/**
 * The rule for a prefix that is given in place of a key. If the key does not exist but keys below it do, the command says
 * so on stderr, and suggests the command for those keys. Its output and its exit code stay those of a missing key.
 */

import type { Interfaces } from "@oclif/core";
import { fromBytes, prefixBelow, toBytes } from "../../../lib/bytes.ts";
import { commandText, type Word } from "../../../lib/text/command-text.ts";
import { countText } from "../../../lib/text/format.ts";
import type { Connected } from "../connected.ts";
import { quotedKey } from "../output/escape.ts";
import type { Output } from "../output/output.ts";
import { CommandError, exitCode } from "./exit-codes.ts";

/**
 * What each command suggests for a prefix, and which of the user's flags the suggestion repeats. It never repeats `--yes`,
 * because the user has confirmed only one key.
 */
const suggestions = {
  get: { command: "get", flags: ["rev", "at", "keys", "count"] },
  del: { command: "del", flags: ["dry-run", "prev", "message"] },
  watch: { command: "watch", flags: ["rev", "at", "prev", "initial", "events", "once", "until-rev"] },
  rollback: { command: "rollback", flags: ["rev", "at", "dry-run", "message"] },
  history: { command: "log", flags: ["limit"] },
  wait: { command: "ls", flags: [] },
  edit: { command: "ls", flags: [] },
  "role grant": { command: "role grant", flags: [] },
} satisfies Record<string, { command: string; flags: string[] }>;

/** A command that was given one key. */
export interface KeyUse {
  readonly name: keyof typeof suggestions;
  readonly key: Buffer;
  readonly parsed: Pick<Interfaces.ParserOutput, "raw"> & { readonly flags: Record<string, unknown> };
  /** The arguments before the key. */
  readonly leadingArgs?: readonly string[];
}

/** Returns whether a key ends with a separator, as in `config/` or `user:`. */
export function looksLikePrefix(key: Buffer): boolean {
  return prefixOf(key).equals(key);
}

/** Prints a notice if only keys below the key exist. It is for a command that succeeds with a missing key. */
export async function noticePrefix(
  connected: Connected,
  out: Output,
  use: KeyUse,
  signal?: AbortSignal,
): Promise<void> {
  const message = out.isJson ? undefined : await describePrefix(connected, use.key, signal);
  if (message === undefined) return;
  out.notice(`Note:  ${message}\nTry:   ${suggestionFor(use)}`);
}

/** Returns the error for a missing key. It has the given message, unless keys below the key exist. */
export async function keyNotFound(connected: Connected, use: KeyUse, message: string): Promise<CommandError> {
  const found = await describePrefix(connected, use.key);
  // The keys below may have been deleted, which is the usual reason for history and rollback.
  const mayBePrefix = found !== undefined || looksLikePrefix(use.key) || use.name !== "get";
  const hint = mayBePrefix ? suggestionFor(use) : undefined;
  return new CommandError("NOT_FOUND", exitCode.notFound, found ?? message, hint);
}

function prefixOf(key: Buffer): Buffer {
  return toBytes(prefixBelow(fromBytes(key)));
}

/** Returns the message for a key that is only a prefix. Returns undefined otherwise, or if a read fails. */
async function describePrefix(
  { client, library }: Connected,
  key: Buffer,
  signal?: AbortSignal,
): Promise<string | undefined> {
  const prefix = prefixOf(key);
  // A serializable read does not wait for a leader.
  const options = { countOnly: true, serializable: true, ...(signal && { signal }) };
  try {
    const { count } = await client.kv.range(library.prefix(prefix), options);
    if (count === 0 || (await client.kv.range(key, options)).count > 0) return undefined;
    const subject = prefix.equals(key) ? "" : `${quotedKey(prefix)} is `;
    return `${quotedKey(key)} is not a key, but ${subject}the prefix of ${countText(count, "key")}`;
  } catch {
    // The user may have permission for only the key itself.
    return undefined;
  }
}

function suggestionFor({ name, key, parsed, leadingArgs = [] }: KeyUse): string {
  const { command, flags }: { command: string; flags: string[] } = suggestions[name];
  const repeated = parsed.raw.flatMap((token): Word[] => {
    if (token.type !== "flag" || !flags.includes(token.flag)) return [];
    return parsed.flags[token.flag] === true ? [[`--${token.flag}`]] : [[`--${token.flag}`, token.input]];
  });
  // The commands that are suggested in place of another one always take a prefix.
  if (command === name) repeated.unshift(["--prefix"]);
  return commandText(command, ...leadingArgs, prefixOf(key), ...repeated);
}
