/** Parses the value of every time flag. */

import { parseTimeUnit } from "../../../lib/times.ts";

export { isRelativeTime } from "../../../lib/times.ts";

/**
 * Parses a time in any notation of {@link parseTimeUnit}, and returns the start of the day, minute or second that it names.
 * @throws UsageError if the text is no time, or is ambiguous.
 */
export function parseTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseTimeUnit(text, flag, nowMs).firstMs);
}

/** Parses a time like {@link parseTime}, but returns the last millisecond of the day, minute or second that the text names. */
export function parseEndTime(text: string, flag: string, nowMs = Date.now()): Date {
  return new Date(parseTimeUnit(text, flag, nowMs).lastMs);
}
