/** The commands that undo suggests. They stay lists of words until an adapter prints them, so that each word is quoted once. */

import type { Command, Word } from "../lib/text/command-text.ts";
import type { Filter } from "./change-sets/selection.ts";

export type { Command, Word };

/** Returns a command that applies `words` to the same keys as a filter, such as `metastore undo 4711 config/`. */
export function commandFor(
  { prefixes = [], match = [], exclude = [], isDeletionsOnly }: Filter,
  ...command: Command
): Command {
  return [
    ...command,
    ...(prefixes.some(({ length }) => length === 0) ? [] : prefixes.map((key) => ({ key }))),
    ...match.map((key): Word => ["--match", { key }]),
    ...exclude.map((key): Word => ["--exclude", { key }]),
    ...(isDeletionsOnly ? [["--deleted"] as const] : []),
  ];
}

/** Returns the flags for the authors and the note of a filter. */
export function originWordsOf({ authors = [], note }: Filter): Word[] {
  return [...authors.map((author): Word => ["--by", author]), ...(note ? [["--note", note] as const] : [])];
}
