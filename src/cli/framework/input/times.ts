/** Parses the value of every time flag. */

import { UsageError } from "../../../lib/errors.ts";
import { isInFuture, parseTimeUnit } from "../../../lib/times.ts";

export { isRelativeTime } from "../../../lib/times.ts";

/**
 * Parses a time in any notation of {@link parseTimeUnit}, and returns the start of the day, minute or second that it names.
 * @throws UsageError if the text is no time, or is ambiguous.
 */
export function parseTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseTimeUnit(text, flag, nowMs).firstMs);
}

/**
 * Parses a time at which, or from which on, a command reads the past. This host's clock decides, because a recorder or an archive has none.
 * @throws UsageError also if the time is in the future.
 */
export function parsePastTime(text: string, flag: string, nowMs = Date.now()): Date {
  const time = parseTime(text, flag, nowMs);
  if (!isInFuture(time.getTime(), nowMs)) return time;
  throw new UsageError(
    `${flag} is ${time.toISOString()}, which is later than now`,
    "a time without a zone is in the zone of this host; for UTC, end it with Z",
  );
}

/** Parses a time like {@link parseTime}, but returns the last millisecond of the day, minute or second that the text names. */
export function parseEndTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseTimeUnit(text, flag, nowMs).lastMs);
}
