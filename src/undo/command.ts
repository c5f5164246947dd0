/** The commands that undo suggests. They stay lists of words until an adapter prints them, so that each word is quoted once. */

import type { ByteString } from "../lib/text/byte-string.ts";
import type { Filter } from "./change-sets/selection.ts";

/** A key is kept apart from text, because its bytes need escapes besides the shell's quotes. */
export type Word = string | { readonly key: ByteString };
export type Command = readonly Word[];

/** Returns a command that applies `words` to the same keys as a filter, such as `metastore undo 4711 config/`. */
export function commandFor(
  { prefixes = [], match = [], exclude = [], isDeletionsOnly }: Filter,
  ...words: Word[]
): Command {
  return [
    "metastore",
    ...words,
    ...(prefixes.some(({ length }) => length === 0) ? [] : prefixes.map((key) => ({ key }))),
    ...match.flatMap((key) => ["--match", { key }]),
    ...exclude.flatMap((key) => ["--exclude", { key }]),
    ...(isDeletionsOnly ? ["--deleted"] : []),
  ];
}
