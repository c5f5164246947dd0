/** Decides which changes the flags of `log` and `revert` select. Both use this class, so they cannot disagree. */

import { between, type KeyRange, prefix } from "../../client/index.ts";
import { notePattern } from "../../lib/api/stamp.ts";
import { type ByteString, fromBytes, keyAfter, toBytes } from "../../lib/bytes.ts";
import type { Span } from "../../lib/change-log/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { parseRevisionRange } from "../cli/input/points.ts";
import type { Change, KeySet } from "./change.ts";

/** The values of `selectionFlags`. */
export interface SelectionFlagValues {
  readonly since?: Date | undefined;
  readonly at?: Date | undefined;
  readonly rev?: string | undefined;
  readonly by?: readonly string[] | undefined;
  readonly note?: string | undefined;
  readonly match?: readonly Buffer[] | undefined;
  readonly exclude?: readonly Buffer[] | undefined;
  readonly deleted?: boolean | undefined;
  readonly auth?: boolean | undefined;
}

/** The revisions that contain the changes of a selection. */
export interface Period extends Span {
  /** The newest revision that existed when the period was determined. */
  readonly latest: number;
  /** Set if a time could not be converted to an exact revision. The stamp of each change then decides. */
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
}

export class Selection {
  readonly keys: KeySet;
  readonly since: Date | undefined;
  readonly at: Date | undefined;
  readonly revisions: { readonly from: number; readonly to: number | undefined } | undefined;
  /** The first given flag that needs the stamps of changes. */
  readonly stampFlag: string | undefined;
  /** The filters that a server can apply. {@link includes} still has the last word. */
  readonly filters: {
    readonly authors: readonly string[] | undefined;
    readonly note: string | undefined;
    readonly only: "delete" | undefined;
  };
  /** The number of changes that were left out because they lack the author or the time to compare. */
  unstampedCount = 0;
  readonly #note: RegExp | undefined;

  /** @throws UsageError if `--rev` is invalid, or `--note` is empty. */
  constructor(keys: KeySet, flags: SelectionFlagValues) {
    this.keys = keys;
    this.since = flags.since;
    this.at = flags.at;
    this.revisions = flags.rev === undefined ? undefined : parseRevisions(flags.rev);
    this.stampFlag = (["since", "at", "by", "note"] as const).find((name) => flags[name] !== undefined);
    this.filters = { authors: flags.by, note: flags.note, only: flags.deleted ? "delete" : undefined };
    if (flags.note === "")
      throw new UsageError("--note is empty", "specify words of the note, such as a ticket number");
    this.#note = flags.note === undefined ? undefined : notePattern(flags.note);
  }

  /** True unless the selection reaches back to the start of the history. */
  get hasStart(): boolean {
    return this.since !== undefined || this.revisions !== undefined;
  }

  /** Returns whether a change of one of `keys` in the period is selected. */
  includes(
    { after, stamp }: Pick<Change, "stamp"> & { readonly after: unknown },
    period: Pick<Period, "sinceMs" | "untilMs">,
  ): boolean {
    const { authors, only } = this.filters;
    if (only === "delete" && after !== undefined) return false;
    const { sinceMs, untilMs } = period;
    const isTimed = sinceMs !== undefined || untilMs !== undefined;
    if ((isTimed && stamp.time === undefined) || (authors && stamp.authorKind === undefined)) {
      this.unstampedCount++;
      return false;
    }
    if (authors?.includes(stamp.author ?? stamp.authorKind!) === false) return false;
    if (this.#note?.test(stamp.note ?? "") === false) return false;
    const timeMs = isTimed ? Date.parse(stamp.time!) : 0;
    return timeMs >= (sinceMs ?? timeMs) && timeMs <= (untilMs ?? timeMs);
  }
}

/** Returns the range that contains only `key`. */
export function rangeOfKey(key: Buffer): KeyRange {
  return between(key, toBytes(keyAfter(fromBytes(key))));
}

/** Returns the set of all keys in a range. */
export function keysIn(range: KeyRange): KeySet {
  const { key: start, rangeEnd: end } = range;
  return {
    ranges: [range],
    has: (key) => key >= start && (end === "\0" || key < end),
    leavesOut: () => false,
  };
}

/** Returns the keys that have one of the prefixes, if there are any, and pass the patterns. */
export function keySetOf(
  prefixes: readonly Buffer[],
  { match = [], exclude = [], auth }: SelectionFlagValues = {},
): KeySet {
  const split = (pattern: Buffer) => fromBytes(pattern).split("*") as ByteString[];
  const [wanted, unwanted] = [match.map(split), exclude.map(split)];
  const given =
    prefixes.length > 0 ? prefixes.map((each) => fromBytes(each)) : wanted.map(([start]) => start!);
  const starts = [...new Set(given.length > 0 ? given : ["" as ByteString])]
    .sort()
    .filter((start, _, all) => !all.some((other) => other !== start && start.startsWith(other)));
  // The name of a user or role selects no longer names.
  const names = auth && prefixes.length > 0 ? given : undefined;
  return {
    ranges: starts.map((start) => prefix(toBytes(start))),
    has: (key) =>
      starts.some((start) => key.startsWith(start)) &&
      names?.some((name) => key === name || (name.endsWith("/") && key.startsWith(name))) !== false &&
      (wanted.length === 0 || wanted.some((parts) => matches(key, parts))) &&
      !unwanted.some((parts) => matches(key, parts)),
    leavesOut: (start) =>
      unwanted.some((parts) => parts.at(-1) === "" && matches(start, parts)) ||
      (wanted.length > 0 && !wanted.some(([first]) => first!.startsWith(start) || start.startsWith(first!))),
  };
}

/** Returns whether a key consists of the parts of a pattern, with any text between them. */
function matches(key: string, parts: readonly string[]): boolean {
  if (parts.length === 1) return key === parts[0];
  if (!key.startsWith(parts[0]!)) return false;
  let at = parts[0]!.length;
  for (let index = 1; index < parts.length - 1; index++) {
    at = key.indexOf(parts[index]!, at);
    if (at < 0) return false;
    at += parts[index]!.length;
  }
  return key.length - parts.at(-1)!.length >= at && key.endsWith(parts.at(-1)!);
}

function parseRevisions(text: string): { from: number; to: number | undefined } {
  const { from, to } = parseRevisionRange(text, "--rev");
  if (to !== undefined && to < from)
    throw new UsageError(`the revisions ${text} end before they start`, `use ${to}..${from}`);
  return { from, to: text.includes("..") ? to : from };
}
