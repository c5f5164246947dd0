/** Formats the author, time and note of a change. Clients choose names and notes, so both are always escaped. */

import { authorOf } from "../../../history/index.ts";
import type { JsonStamp } from "../../../lib/api/stamp.ts";
import { escapeControls, toLine } from "./escape.ts";

/** Returns the author on one line, or "-" if the author is unknown. An unverified name is always marked as such. */
export function authorText(stamp: JsonStamp): string {
  return escaped(authorOf(stamp) ?? "-");
}

/** Returns the authors of a plan on one line. */
export function authorsText(authors: readonly string[]): string {
  return authors.map(escaped).join(" and ");
}

/** Returns the note on one line, or "" if there is none. */
export function noteText({ note = "" }: JsonStamp): string {
  return escaped(note);
}

/** Returns the time to the second, which is its accuracy, or "-" if the time is unknown. */
export function timeText(stamp: JsonStamp): string {
  return timeField(stamp).replace(/\.\d+Z$/, "Z");
}

/** Returns the time with all its digits for a pipe, or "-" if the time is unknown. */
export function timeField({ time = "-", isTimeUpperBound }: JsonStamp): string {
  return isTimeUpperBound ? `no later than ${time}` : time;
}

/** Returns a phrase such as `by alice: OPS-112`, or "" if the author is unknown. */
export function byText(stamp: JsonStamp): string {
  if (stamp.authorKind === undefined) return "";
  return `by ${authorText(stamp)}${stamp.note === undefined ? "" : `: ${noteText(stamp)}`}`;
}

/** Returns a line such as `revision 7 at 2026-01-31T09:00:00Z by alice: OPS-112`, without the unknown parts. */
export function revisionText(revision: number, stamp: JsonStamp): string {
  const time = stamp.time && `${stamp.isTimeUpperBound ? "" : "at "}${timeText(stamp)}`;
  return [`revision ${revision}`, time, byText(stamp)].filter(Boolean).join(" ");
}

function escaped(text: string): string {
  return escapeControls(toLine(Buffer.from(text)));
}
