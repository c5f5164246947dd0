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
  parseIds,
} from "../../undo/index.ts";
import { parseRevisionRange } from "../cli/input/points.ts";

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

/**
 * Separates the IDs from the prefixes, in any order. With `--rev`, a number is a prefix.
 * @throws UsageError if `--rev` or an ID is invalid, or `--note` is empty.
 */
export function parseChoice(
  words: readonly Buffer[],
  flags: SelectionFlagValues,
): Choice & { readonly ids: readonly ChangeId[] } {
  const { since, until, rev, by, note, match = [], exclude = [], deleted, auth, follow } = flags;
  if (note === "")
    throw new UsageError("--note is empty", "specify words of the note, such as a ticket number");
  const prefixes: ByteString[] = [];
  const ids: ChangeId[] = [];
  for (const word of words.map((each) => fromBytes(each))) {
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
  return { filter, ids };
}

/** Returns the flags for the authors and the note of a filter. */
export function originWordsOf({ authors = [], note }: Filter): Word[] {
  return [...authors.map((author): Word => ["--by", author]), ...(note ? [["--note", note] as const] : [])];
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
