/**
 * Parses the times that users give to the CLI and the REST API. It accepts each notation in which the CLI, the console or a
 * member's log prints a time, and those of `date`, git, Go, JavaScript and PostgreSQL.
 *
 * Each notation is rewritten to ISO 8601 for `Date`. `Temporal` takes a zone such as TZ=JST-9 for UTC, and throws if TZ is empty.
 */

import { UsageError } from "./errors.ts";
import { durationMsOf } from "./settings.ts";
import { offsetsOfZone } from "./time-zones.ts";

/** The age from which a time such as `10m` starts at a whole second, for which commit times are exact. */
const WHOLE_SECOND_AGE_MS_MIN = 60_000;
/** How far the clock from which a user has taken a time can be ahead of the clock that checks it. */
const CLOCK_SKEW_MS_MAX = 5 * 60_000;
const DAY_MS = 86_400_000;
const MONTHS = "january february march april may june july august september october november december";
const dayPattern = /^(today|yesterday|\d{4}-\d\d-\d\d)(?:(?:t|,? (?:at )?)(.+))?$/;
const clockPattern = /^(\d\d?)(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?)?(?: ?([ap])\.?m\.?)?(?: ?([a-z+-].*))?$/;
/** The time in the name of a backup or of an archive's file, such as 20260131T090000Z. */
const compactPattern = /^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(?=\d\d)/;
/** A day with the name of its month. `date` prints the year last, and git prints it before the offset. */
const namedDayPattern =
  /^(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?(?:([a-z]{3,}) (\d\d?)|(\d\d?) ([a-z]{3,})),?( .+)? (\d{4})((?:,? .+)?)$/;
const OFFSET_HINT = "add the offset from UTC, as in 2026-01-31T09:00:00+01:00";

/** The first and the last millisecond of the day, minute or second that a text names. */
export interface TimeUnit {
  readonly firstMs: number;
  readonly lastMs: number;
}

/**
 * Parses a time such as "10m", "2 hours ago", "2pm", "yesterday 16:32:20", "2026-01-31", "2026-01-31T09:00:00Z" or "@1769850000".
 * A time without a zone is in this host's zone. `name` identifies the input in an error.
 * @throws UsageError for any other text, and for an ambiguous one. That includes a plain number, which may be meant as a revision.
 */
export function parseTimeUnit(given: string, name: string, nowMs: number): TimeUnit {
  const ageMs = ageMsOf(given);
  if (ageMs !== undefined) {
    const timeMs = Math.max(nowMs - Math.round(ageMs), 1);
    const fractionMs = ageMs < WHOLE_SECOND_AGE_MS_MIN ? 0 : timeMs % 1_000;
    return { firstMs: Math.max(timeMs - fractionMs, 1), lastMs: timeMs };
  }
  const [dayText, clockText] = partsOf(given);
  const day = dayOf(dayText ?? "today", nowMs);
  const subject = `${name} ${JSON.stringify(given)}`;
  const unit = day && (clockText === undefined ? wholeDay(day) : timeOfDay(day, clockText, subject));
  if (!unit)
    throw new UsageError(
      `${name} is not a valid time: ${JSON.stringify(given)}`,
      "use a time such as 10m, 14:00, yesterday, 'yesterday 14:00', 2026-01-31 or 2026-01-31T09:00:00Z",
    );
  // Shortly after midnight, "--until 23:50" would otherwise select a day more than the user means.
  if (dayText === undefined && unit.firstMs > nowMs)
    throw new UsageError(`${subject} is later than now`, `write 'yesterday ${given}' or 'today ${given}'`);
  return unit;
}

/** Returns whether a time is too late to be meant as a past one. A read at that time would return the present. */
export function isInFuture(timeMs: number, nowMs: number): boolean {
  return timeMs > nowMs + CLOCK_SKEW_MS_MAX;
}

/** Returns whether the meaning of a valid time depends on the present, as that of "10m", "now", "yesterday" or "2pm" does. */
export function isRelativeTime(text: string): boolean {
  const [dayText = "today"] = partsOf(text);
  return dayText === "today" || dayText === "yesterday";
}

/** Returns whether a text is an age, or has a date and a zone with one offset. It then means the same on every host. */
export function isSameInEveryZone(text: string): boolean {
  if (isRelativeTime(text)) return ageMsOf(text) !== undefined;
  const zone = clockPattern.exec(partsOf(text)[1] ?? "")?.[6];
  return zone !== undefined && offsetsOfZone(zone).length === 1;
}

function partsOf(given: string): [dayText: string | undefined, clockText: string | undefined] {
  const text = given
    .trim()
    .toLowerCase()
    .replace(/\s+/g, " ")
    .replace(/^no later than /, "")
    .replace(compactPattern, "$1-$2-$3 $4:$5:")
    .replace(/^@(\d{1,11})(\.\d+)?$/, (_, seconds, fraction = "") =>
      new Date(1_000 * seconds).toISOString().replace(".000Z", `${fraction}z`).toLowerCase(),
    );
  const [, dayText, clockText] = dayPattern.exec(withIsoDay(text)) ?? [text, undefined, text];
  return [dayText, clockText];
}

/** Rewrites a text such as "sat jan 31 09:00:00 utc 2026" to "2026-01-31 09:00:00 utc". Other texts are unchanged. */
function withIsoDay(text: string): string {
  const [, month, day, dayFirst, monthLast, before = "", year, after] = namedDayPattern.exec(text) ?? [];
  if (year === undefined) return text;
  const number = MONTHS.split(" ").findIndex((name) => name.startsWith(month ?? monthLast!)) + 1;
  return `${year}-${twoDigits(number)}-${twoDigits(day ?? dayFirst!)}${before}${after}`;
}

function twoDigits(number: number | string): string {
  return String(number).padStart(2, "0");
}

/** Returns undefined for a text that is not an age such as "10m", "an hour ago" or "now". */
function ageMsOf(given: string): number | undefined {
  const text = given.trim().replace(/\s+/g, " ");
  return /^now$/i.test(text) ? 0 : durationMsOf(text.replace(/^an? /i, "1 ").replace(/ ago$/i, ""));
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
  const [, hourText, minute, second, fraction = "", half, zone] = clockPattern.exec(text) ?? [];
  const given = Number(hourText);
  if (half === undefined ? minute === undefined : given < 1 || given > 12) return undefined;
  const hour = half === undefined ? given : (given % 12) + (half === "p" ? 12 : 0);
  const localMs = Date.parse(
    `${day}T${twoDigits(hour)}:${minute ?? "00"}:${second ?? "00"}.${fraction.padEnd(3, "0")}Z`,
  );
  const offsetsMs = zone === undefined ? undefined : offsetsOfZone(zone);
  if (Number.isNaN(localMs) || offsetsMs?.length === 0) return undefined;
  const firstMs = offsetsMs ? fromZone(localMs, offsetsMs, subject) : fromLocal(localMs, subject);
  const lengthMs = second === undefined ? 60_000 : Math.ceil(1_000 / 10 ** fraction.length);
  return { firstMs, lastMs: firstMs + lengthMs - 1 };
}

/**
 * Converts a time that was parsed as UTC, and whose zone is one of `offsetsMs` east of UTC.
 * @throws UsageError if there are several, and none is that of this host.
 */
function fromZone(localMs: number, offsetsMs: readonly number[], subject: string): number {
  const timesMs = offsetsMs.map((offsetMs) => localMs - offsetMs);
  const timeMs = timesMs.find((each) => timesMs.length === 1 || each - offsetMsAt(each) === localMs);
  if (timeMs !== undefined) return timeMs;
  throw new UsageError(`${subject} has an abbreviation that several time zones use`, OFFSET_HINT);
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
    OFFSET_HINT,
  );
}

function offsetMsAt(timeMs: number): number {
  return new Date(timeMs).getTimezoneOffset() * 60_000;
}
