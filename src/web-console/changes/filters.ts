/** The filters of the changes view, as its URL has them and as the undo engine takes them. */

import { noteBytesMax } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { type Choice, type Filter, parseIds } from "../../undo/index.ts";
import { type Bytes, encodeUtf8, percentEncode } from "../keys/model/bytes.ts";
import { type Edge, parseEdge } from "./period.ts";

/** The options of the view's URL. */
export interface Filters {
  readonly prefix: Bytes;
  readonly author?: string | undefined;
  readonly note?: string | undefined;
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  readonly filter?: "deletions" | undefined;
  /** The ID of a linked entry. It replaces the other options. */
  readonly id?: string | undefined;
}

/** The reason why an option cannot be searched for. */
interface Problem {
  readonly name: "note" | Edge;
  readonly title: string;
  readonly advice: string;
}

export function problemsOf({ note = "", since = "", until = "" }: Filters): Problem[] {
  const problems: Problem[] = [];
  for (const [name, label, text] of [
    ["since", "Since", since],
    ["until", "Until", until],
  ] as const) {
    if (text !== "" && parseEdge(text, name) === undefined)
      problems.push({
        name,
        title: `${label} is not a date`,
        advice: "Write it as 2026-03-31 or as 2026-03-31 19:34.",
      });
  }
  if (problems.length === 0 && until !== "" && since > until)
    problems.push({ name: "until", title: "Since is later than Until", advice: "Swap them, or clear one." });
  if (encodeUtf8(note).length > noteBytesMax)
    problems.push({
      name: "note",
      title: "Too many words",
      advice: `A note has at most ${noteBytesMax} bytes. Search for a few of its words.`,
    });
  return problems;
}

/** Returns a path with the options that are not empty. The prefix is bytes, and every other option is text. */
export function withOptions(path: string, options: object): string {
  const query = Object.entries(options)
    .filter(([, value]) => value)
    .map(
      ([name, value]) => `${name}=${percentEncode(name === "prefix" ? value : encodeUtf8(String(value)))}`,
    );
  return query.length === 0 ? path : `${path}?${query.join("&")}`;
}

/** Returns the URL of the changes view. */
export function changesUrl(filters: Filters): string {
  return withOptions("/ui/changes", filters);
}

/** Returns the names that an author's description stands for. It reverses `Author` in keys/stamp.tsx. */
function authorsMeantBy(text: string): string[] {
  const [, address, unverifiedName] = /^address (\S*[.:]\S+)$|^(.+) \(unverified, \S+\)$/i.exec(text) ?? [];
  const name = address ?? unverifiedName;
  if (name !== undefined) return [name];
  // These words can also be a part of a user's name.
  return [...new Set([text, text.replace(/^certificate |^the (?=server$)|^the server /i, "")])];
}

export function toFilter({ prefix, author, note, since, until, filter }: Filters): Filter {
  return {
    prefixes: prefix ? [prefix as ByteString] : [],
    authors: author ? authorsMeantBy(author) : undefined,
    note: note || undefined,
    isLoose: Boolean(author || note),
    since: since ? new Date(since) : undefined,
    until: until ? new Date(until) : undefined,
    isDeletionsOnly: filter === "deletions",
  };
}

/** Chooses the changes of an ID from the engine. The ID carries what the list's filters have done to its set. */
export function choiceOf(id: string): Choice {
  const ids = parseIds(id);
  if (ids === undefined) throw new Error(`${id} is not an ID`);
  return { filter: {}, ids };
}
