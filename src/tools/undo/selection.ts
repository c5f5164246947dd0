/** Decides which changes the arguments of `log`, `revert` and `undo` select. All three use this class, so they cannot disagree. */

import type { Span } from "../../change-log/index.ts";
import { type JsonStamp, notePattern } from "../../lib/api/stamp.ts";
import { UsageError } from "../../lib/errors.ts";
import { originOf } from "../../undo/index.ts";
import { parseRevisionRange } from "../cli/input/points.ts";
import type { Change } from "./change.ts";
import type { KeySet, PatternFlags } from "./key-set.ts";

/** The values of `selectionFlags`. */
export interface SelectionFlagValues extends PatternFlags {
  readonly since?: Date | undefined;
  readonly at?: Date | undefined;
  readonly rev?: string | undefined;
  readonly by?: readonly string[] | undefined;
  readonly note?: string | undefined;
  readonly deleted?: boolean | undefined;
  readonly "kubernetes-namespace"?: string | undefined;
}

/** The revisions that contain the changes of a selection. */
export interface Period extends Span {
  /** The newest revision that existed when the period was determined. */
  readonly latest: number;
  /** Set if a time could not be converted to an exact revision. The stamp of each change then decides. */
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
}

export type TimeLimits = Pick<Period, "sinceMs" | "untilMs">;

export class Selection {
  readonly keys: KeySet;
  readonly since: Date | undefined;
  readonly at: Date | undefined;
  readonly revisions: { readonly from: number; readonly to: number | undefined } | undefined;
  /** The stamp of the first revision, if the selection is a change set. */
  readonly changeSetStamp: JsonStamp | undefined;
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
  constructor(keys: KeySet, flags: SelectionFlagValues, changeSetStamp?: JsonStamp) {
    if (flags.note === "")
      throw new UsageError("--note is empty", "specify words of the note, such as a ticket number");
    this.keys = keys;
    this.since = flags.since;
    this.at = flags.at;
    this.revisions = flags.rev === undefined ? undefined : parseRevisions(flags.rev);
    this.changeSetStamp = changeSetStamp;
    this.stampFlag = (["since", "at", "by", "note"] as const).find((name) => flags[name] !== undefined);
    const setAuthor = changeSetStamp?.author;
    this.filters = {
      authors: flags.by ?? (setAuthor === undefined ? undefined : [setAuthor]),
      note: flags.note,
      only: flags.deleted ? "delete" : undefined,
    };
    this.#note = flags.note === undefined ? undefined : notePattern(flags.note);
  }

  /** True unless the selection reaches back to the start of the history. */
  get hasStart(): boolean {
    return this.since !== undefined || this.revisions !== undefined;
  }

  /** Returns whether a change of one of `keys` in the period is selected. */
  includes(
    { after, stamp }: Pick<Change, "stamp"> & { readonly after: unknown },
    limits: TimeLimits,
  ): boolean {
    if (this.filters.only === "delete" && after !== undefined) return false;
    if (this.#lacksNeededField(stamp, limits)) {
      this.unstampedCount++;
      return false;
    }
    return this.#hasOrigin(stamp) && isWithin(stamp, limits);
  }

  #lacksNeededField({ time, authorKind }: JsonStamp, { sinceMs, untilMs }: TimeLimits): boolean {
    const needsTime = sinceMs !== undefined || untilMs !== undefined;
    return (
      (needsTime && time === undefined) || (this.filters.authors !== undefined && authorKind === undefined)
    );
  }

  #hasOrigin(stamp: JsonStamp): boolean {
    const { author = stamp.authorKind, unverifiedName, note = "" } = stamp;
    if (this.changeSetStamp !== undefined && originOf(stamp) !== originOf(this.changeSetStamp)) return false;
    if (this.#note?.test(note) === false) return false;
    // The server has already decided whether this user may select by an unverified name.
    return this.filters.authors?.some((name) => name === author || name === unverifiedName) ?? true;
  }
}

function isWithin({ time }: JsonStamp, { sinceMs, untilMs }: TimeLimits): boolean {
  if (time === undefined || (sinceMs === undefined && untilMs === undefined)) return true;
  const timeMs = Date.parse(time);
  return timeMs >= (sinceMs ?? timeMs) && timeMs <= (untilMs ?? timeMs);
}

function parseRevisions(text: string): { from: number; to: number | undefined } {
  const { from, to } = parseRevisionRange(text, "--rev");
  if (to !== undefined && to < from)
    throw new UsageError(`the revisions ${text} end before they start`, `use ${to}..${from}`);
  return { from, to: text.includes("..") ? to : from };
}
