/**
 * Parses the value of every time flag. It accepts each notation in which the CLI, the console or a member's log prints a time.
 *
 * It uses `Date`, because `Temporal` takes a zone such as TZ=JST-9 for UTC, and throws if TZ is empty.
 */

import { UsageError } from "../../../lib/errors.ts";
import { parseDuration } from "../../../lib/settings.ts";

/** The age from which a time such as `10m` starts at a whole second, for which commit times are exact. */
const WHOLE_SECOND_AGE_MS_MIN = 60_000;
const DAY_MS = 86_400_000;
const agePattern = /^((?:\d+(?:\.\d+)? ?(?:ms|s|min|m|h|d|w))+)(?: +ago)?$/;
const dayPattern = /^(today|yesterday|\d{4}-\d\d-\d\d)(?:[t ](.+))?$/;
const clockPattern = /^(\d\d?:\d\d)(?:(:\d\d)(\.\d+)?)? ?(z|utc|[+-]\d\d:?\d\d)?$/;
/** The time in the name of a backup or of an archive's file, such as 20260131T090000Z. */
const compactPattern = /^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(?=\d\d)/;

/** The first and the last millisecond of the day, minute or second that a text names. */
interface TimeUnit {
  readonly firstMs: number;
  readonly lastMs: number;
}

/**
 * Parses a time such as "10m", "10m ago", "14:00", "yesterday 16:32:20", "2026-01-31" or "2026-01-31T09:00:00Z", and returns the
 * start of the unit that the text names. A time without a zone is in this host's zone.
 * @throws UsageError for any other text, and for an ambiguous one. That includes a plain number, which may be meant as a revision.
 */
export function parseTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseUnit(text, flag, nowMs).firstMs);
}

/** Parses a time like {@link parseTime}, but returns the last millisecond of the day, minute or second that the text names. */
export function parseEndTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseUnit(text, flag, nowMs).lastMs);
}

function parseUnit(given: string, flag: string, nowMs: number): TimeUnit {
  const ageMs = ageMsOf(given);
  if (ageMs !== undefined) {
    const timeMs = Math.max(nowMs - ageMs, 1);
    const fractionMs = ageMs < WHOLE_SECOND_AGE_MS_MIN ? 0 : timeMs % 1_000;
    return { firstMs: Math.max(timeMs - fractionMs, 1), lastMs: timeMs };
  }
  const [dayText, clockText] = partsOf(given);
  const day = dayOf(dayText ?? "today", nowMs);
  const subject = `${flag} ${JSON.stringify(given)}`;
  const unit = day && (clockText === undefined ? wholeDay(day) : timeOfDay(day, clockText, subject));
  if (!unit)
    throw new UsageError(
      `${flag} is not a valid time: ${JSON.stringify(given)}`,
      "use a time such as 10m, 14:00, yesterday, 'yesterday 14:00', 2026-01-31 or 2026-01-31T09:00:00Z",
    );
  // Shortly after midnight, "--until 23:50" would otherwise select a day more than the user means.
  if (dayText === undefined && unit.firstMs > nowMs)
    throw new UsageError(`${subject} is later than now`, `write 'yesterday ${given}' or 'today ${given}'`);
  return unit;
}

/** Returns whether the meaning of a valid time depends on the present, as that of "10m", "yesterday" or "14:00" does. */
export function isRelativeTime(text: string): boolean {
  const [dayText = "today"] = partsOf(text);
  return dayText === "today" || dayText === "yesterday";
}

function partsOf(given: string): [dayText: string | undefined, clockText: string | undefined] {
  const text = given
    .toLowerCase()
    .replace(/^no later than /, "")
    .replace(compactPattern, "$1-$2-$3 $4:$5:");
  const [, dayText, clockText] = dayPattern.exec(text) ?? [text, undefined, text];
  return [dayText, clockText];
}

/** Returns undefined for a text that is not an age such as "10m". */
function ageMsOf(text: string): number | undefined {
  const age = agePattern.exec(text)?.[1]?.replaceAll(" ", "").replace("min", "m");
  if (age === undefined) return undefined;
  return parseDuration(age.replace(/([\d.]+)w/, (_, weeks) => `${7 * Number(weeks)}d`));
}

/** Returns a day in the form 2026-01-31, or undefined if the day does not exist. */
function dayOf(text: string, nowMs: number): string | undefined {
  const daysAgo = ["today", "yesterday"].indexOf(text);
  const timeMs = daysAgo === -1 ? Date.parse(text) : nowMs - offsetMsAt(nowMs) - daysAgo * DAY_MS;
  if (Number.isNaN(timeMs)) return undefined;
  const [day] = new Date(timeMs).toISOString().split("T");
  // Date turns a day that does not exist, such as February 30, into a day of the next month.
  return daysAgo !== -1 || day === text ? day : undefined;
}

function wholeDay(day: string): TimeUnit {
  return { firstMs: Date.parse(`${day}T00:00`), lastMs: Date.parse(`${day}T24:00`) - 1 };
}

function timeOfDay(day: string, text: string, subject: string): TimeUnit | undefined {
  const [, minute, second, fraction = "", zone] = clockPattern.exec(text) ?? [];
  if (minute === undefined) return undefined;
  const offset = zone === undefined || zone === "z" || zone === "utc" ? "Z" : zone;
  const timeMs = Date.parse(`${day}T${minute.padStart(5, "0")}${second ?? ":00"}${fraction}${offset}`);
  if (Number.isNaN(timeMs)) return undefined;
  const firstMs = zone === undefined ? fromLocal(timeMs, subject) : timeMs;
  const lengthMs = second === undefined ? 60_000 : Math.ceil(1_000 / 10 ** fraction.slice(1).length);
  return { firstMs, lastMs: firstMs + lengthMs - 1 };
}

/**
 * Converts a local time that was parsed as UTC.
 * @throws UsageError if a change of the zone's offset skips or repeats that time.
 */
function fromLocal(localMs: number, subject: string): number {
  const offsetsMs = new Set([-DAY_MS, DAY_MS].map((shiftMs) => offsetMsAt(localMs + shiftMs)));
  const matches = [...offsetsMs].filter((offsetMs) => offsetMsAt(localMs + offsetMs) === offsetMs);
  if (matches.length === 1) return localMs + matches[0]!;
  throw new UsageError(
    `${subject} ${matches.length === 0 ? "does not exist" : "occurs twice"} in this host's time zone`,
    "add the offset from UTC, as in 2026-01-31T09:00:00+01:00",
  );
}

function offsetMsAt(timeMs: number): number {
  return new Date(timeMs).getTimezoneOffset() * 60_000;
}
