/** Turns the arguments of `log` and `undo` into a choice for the engine, and into the commands that their hints suggest. */

import { type ByteString, fromBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText, type Word } from "../../lib/text/command-text.ts";
import {
  type ChangeId,
  type Choice,
  type Command,
  commandFor,
  type Filter,
  originWordsOf,
  parseIds,
  revisionInAuthId,
} from "../../undo/index.ts";
import { parseRevisionRange } from "../framework/input/points.ts";

/** The values of `selectionFlags`. */
export interface SelectionFlagValues {
  readonly since?: Date | undefined;
  readonly until?: Date | undefined;
  readonly rev?: string | undefined;
  readonly by?: readonly string[] | undefined;
  readonly note?: string | undefined;
  readonly match?: readonly Buffer[] | undefined;
  readonly exclude?: readonly Buffer[] | undefined;
  readonly deleted?: boolean | undefined;
  readonly auth?: boolean | undefined;
  readonly follow?: boolean | undefined;
}

/** A choice that can also name changes to users and roles. It then has no other IDs. */
export interface CliChoice extends Choice {
  readonly authIds?: readonly string[];
}

/**
 * Separates the IDs from the prefixes, in any order. With `--rev`, a number is a prefix.
 * @throws UsageError if `--rev` or an ID is invalid, or `--note` is empty.
 */
export function parseChoice(
  words: readonly Buffer[],
  flags: SelectionFlagValues,
  verb: "log" | "undo" = "undo",
): CliChoice & { readonly ids: readonly ChangeId[]; readonly authIds: readonly string[] } {
  const { since, until, rev, by, note, match = [], exclude = [], deleted, auth, follow } = flags;
  if (note === "")
    throw new UsageError("--note is empty", "specify words of the note, such as a ticket number");
  const prefixes: ByteString[] = [];
  const ids: ChangeId[] = [];
  const authIds: string[] = [];
  for (const word of words.flatMap((each) => splitAtAuthIds(fromBytes(each)))) {
    if (isAuthId(word)) {
      authIds.push(word);
      continue;
    }
    const parsed = auth || follow ? undefined : parseIds(word);
    if (parsed !== undefined && rev === undefined && prefixes.length > 0 && /^\d+$/.test(word))
      throw new UsageError(
        `${word} can be a revision or a prefix`,
        "put revisions first, or give them with --rev",
      );
    if (parsed !== undefined && (rev === undefined || parsed[0]?.kind !== "revisions")) ids.push(...parsed);
    else if (!/^\d+\+\d+(\.\w*)?$/.test(word)) prefixes.push(word);
    else
      throw new UsageError(
        `${word} is not a valid ID here`,
        `copy the whole ID from "${commandText("log")}"`,
      );
  }
  assertOneKind(ids, authIds, verb);
  assertNoKeyFlags(authIds, { rev, follow });
  for (const { kind, text } of ids) if (kind === "revisions") parseRevisions(text);
  const filter: Filter = {
    prefixes,
    match: match.map((pattern) => fromBytes(pattern)),
    exclude: exclude.map((pattern) => fromBytes(pattern)),
    isDeletionsOnly: deleted,
    since,
    until,
    // With --follow, `--rev A` means from A on.
    revisions:
      rev === undefined ? undefined : parseRevisions(follow && !rev.includes("..") ? `${rev}..` : rev),
    authors: by,
    note,
  };
  return { filter, ids, authIds };
}

/** @throws UsageError if there are IDs of both kinds, whose plans and results have nothing in common. */
function assertOneKind(ids: readonly ChangeId[], authIds: readonly string[], verb: "log" | "undo"): void {
  if (ids.length === 0 || authIds.length === 0) return;
  throw new UsageError(
    "changes to keys and changes to users and roles need separate commands",
    `run "${commandText(verb, ...authIds)}" and "${commandText(verb, ...ids.map(({ text }) => text))}"`,
  );
}

/** @throws UsageError if an ID names changes to users and roles, and one of the flags is set. */
export function assertNoKeyFlags([id]: readonly string[], flags: Readonly<Record<string, unknown>>): void {
  const name = Object.keys(flags).find((each) => flags[each]);
  if (id === undefined || name === undefined) return;
  throw new UsageError(
    `--${name} applies only to keys, and ${id} names changes to users and roles`,
    `remove --${name}`,
  );
}

function isAuthId(word: string): boolean {
  return revisionInAuthId(word) !== undefined;
}

function splitAtAuthIds(word: ByteString): ByteString[] {
  const parts = word.split(",") as ByteString[];
  return parts.some(isAuthId) ? parts.filter(Boolean) : [word];
}

/**
 * Returns a command that undoes the same changes at any later time, or undefined if arguments cannot express the choice. It has
 * revisions instead of times, because a period such as `--since 10m` can later contain the undo and not the mistake.
 * @param span - The revisions that replace the period. Without an end, the command also selects later changes.
 */
export function repeatCommandOf(
  { ids = [], runs, namespace, filter }: Choice,
  span: Filter["revisions"],
): Command | undefined {
  if (span === undefined || (runs ?? namespace) !== undefined) return undefined;
  const { from, to = "" } = span;
  const hasPeriod = (filter.since ?? filter.until ?? filter.revisions) !== undefined;
  const isOpen = ids.some((id) => id.kind === "revisions" && id.to === undefined);
  const commandWith = (...words: Word[]) => commandFor(filter, "undo", ...words, ...originWordsOf(filter));
  if (ids.length > 0 && !hasPeriod && !isOpen) return commandWith(...ids.map(({ text }) => text));
  // With --rev, an ID that consists of revisions would be a prefix.
  const named = ids.filter(({ kind }) => kind !== "revisions");
  if (named.length < ids.length && ids.length > 1) return undefined;
  return commandWith(...named.map(({ text }) => text), ["--rev", `${from}..${to}`]);
}

function parseRevisions(text: string): { from: number; to: number | undefined } {
  const { from, to } = parseRevisionRange(text, "--rev");
  if (to !== undefined && to < from)
    throw new UsageError(`the revisions ${text} end before they start`, `use ${to}..${from}`);
  return { from, to: text.includes("..") ? to : from };
}
