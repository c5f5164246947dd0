/** The query for past changes and its pages. Members, the recorder's reader, the client and the undo engine all use these types. */

import type { ByteString } from "../text/byte-string.ts";
import { type JsonStamp, notePattern, shownOperation, splitOperation } from "./stamp.ts";

/** The revisions from `from` to `to`, inclusive. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** Revisions whose changes cannot be read. A time of 0 is unknown. */
export interface Gap extends Span {
  /** The commit time of the last revision before the gap, which every missing change follows. */
  readonly fromTimeMs: number;
  /** The commit time of a revision at the end of the gap or soon after it, which no missing change follows. */
  readonly toTimeMs: number;
  /** True if nothing older can be read either. */
  readonly isStart: boolean;
  /** True if the changes are kept, but the user was given some of the keys only afterwards. Those of its other keys are not missing. */
  readonly isBeforeGrant?: boolean;
  /** Set in a plan if only the values that some keys had before these revisions are missing. `keys` has the first of them. */
  readonly thinned?: { readonly keys: readonly ByteString[]; readonly keyCount: number };
}

/** A key range in etcd's notation. An empty `rangeEnd` means only `key`, and a zero byte means no upper bound. */
export interface Interval {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}

/** The conditions on who made a change, and why. */
export interface OriginFilter {
  /** The accepted authors, of which "server" is the cluster itself. A change without a stamp passes. */
  readonly authors?: readonly string[] | undefined;
  /** Whole words that the note must contain. */
  readonly note?: string | undefined;
  /** If true, `authors` and `note` match regardless of case, spacing and the order of the words. gRPC has no such option. */
  readonly isLoose?: boolean | undefined;
  /** The ID of the operation, {@link NO_OPERATION} or {@link ANY_UNDO}. */
  readonly operation?: string | undefined;
}

/** Selects the writes that belong to no operation. */
export const NO_OPERATION = "none";
/** Selects the writes of every undo. */
export const ANY_UNDO = "undo";

/** Returns whether a text is a valid {@link OriginFilter.operation}. */
export function isOperationFilter(text: string): boolean {
  return (
    text === NO_OPERATION || text === ANY_UNDO || splitOperation(text).operation === shownOperation(text)
  );
}

/** Selects changes. A change must pass every filter that is set. etcd applies only the revisions, the ranges and `only`. */
export interface ChangeQuery extends Span, OriginFilter {
  /** They must not overlap. */
  readonly ranges: readonly Interval[];
  readonly isOldestFirst?: boolean | undefined;
  /** The earliest and the latest commit time, inclusive. A change without a time passes, and so does any change if these are 0. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly only?: "put" | "delete" | undefined;
  /** If true, the values are left empty. */
  readonly keysOnly?: boolean | undefined;
  readonly hasPrevious?: boolean | undefined;
  /** Also reads etcd's compaction revision, whose previous versions are gone. Otherwise that revision is part of the gap. */
  readonly isPreviousOptional?: boolean | undefined;
  /**
   * Permits leaving out unchanged puts, and the routine writes of busy keys. The result still has the first routine write of each
   * run, and the newest one within the query's revisions.
   */
  readonly skipsRoutine?: boolean | undefined;
  /** The number of changes that the caller probably needs. By default, it needs all. */
  readonly expectedCount?: number | undefined;
}

/** Consecutive changes of a query. The changes of one revision are in the order in which they were made. */
export interface ChangePage<Change> {
  readonly changes: readonly Change[];
  /** True if the next page may continue the last revision of this one. */
  readonly endsWithinRevision: boolean;
  /** Revisions that follow the changes of this page, and that cannot be read. */
  readonly gap: Gap | undefined;
  /** The prefixes whose changes the change log may have left out of this page. */
  readonly excluded: readonly ByteString[];
  /** For a query by operation, true if that operation has also changed keys outside the query's ranges. */
  readonly hasOtherKeys?: boolean | undefined;
}

/**
 * Returns the test that a stamp must pass.
 * @param matchesUnverifiedNames - Whether `authors` also selects a change by the name that its client gave itself.
 */
export function originTestOf(
  { authors = [], note = "", isLoose, operation }: OriginFilter,
  matchesUnverifiedNames = true,
): (stamp: JsonStamp) => boolean {
  const comparable = isLoose ? looseForm : (text: string) => text;
  const hasWords = isLoose ? looseNoteTestOf(note) : exactNoteTestOf(note);
  const names = new Set(authors.map(comparable));
  const isNamed = (name: string | undefined) => name !== undefined && names.has(comparable(name));
  const wantedOperation = operation && shownOperation(operation);
  return (stamp) => {
    const isOtherOperation =
      operation === ANY_UNDO ? !stamp.undoes : wantedOperation !== (stamp.operation ?? NO_OPERATION);
    if (operation && isOtherOperation) return false;
    if (note !== "" && !hasWords(stamp.note ?? "")) return false;
    if (authors.length === 0 || stamp.authorKind === undefined) return true;
    const { author = "server", unverifiedName } = stamp;
    return isNamed(author) || (matchesUnverifiedNames && isNamed(unverifiedName));
  };
}

function exactNoteTestOf(text: string): (note: string) => boolean {
  const pattern = notePattern(text);
  return (note) => pattern.test(note);
}

/** A word also matches a part of one, such as "112" in "OPS-112". Chinese and Japanese put no spaces between words. */
function looseNoteTestOf(text: string): (note: string) => boolean {
  const words = looseForm(text).split(" ");
  return (note) => {
    const comparableNote = looseForm(note);
    return words.every((word) => comparableNote.includes(word));
  };
}

/** Returns the words of a text in one case and one order. Converting the case twice also equates "ß" with "SS". */
function looseForm(text: string): string {
  return text.toUpperCase().toLowerCase().normalize().trim().split(/\s+/).sort().join(" ");
}

/** A version whose value the change log has thinned or erased. */
export interface DroppedVersion {
  readonly modRevision: number;
  readonly isErased?: boolean | undefined;
}

/** Returns the message of a read that needs a dropped value. */
export function thinnedText(key: string, { modRevision, isErased }: DroppedVersion): string {
  const cause = isErased ? '"compact --forget" has erased' : "the change log has thinned";
  return `${cause} the value that ${JSON.stringify(key)} got in revision ${modRevision}`;
}
