/** Defines and reads the query options whose value is a time. */

import { z } from "zod";
import type { Clock } from "../../../../lib/clock.ts";
import { UsageError } from "../../../../lib/errors.ts";
import { isInFuture, isSameInEveryZone, parseTimeUnit } from "../../../../lib/times.ts";
import { invalidRequest, ProblemError } from "./problem.ts";
import type { RestRequest } from "./route.ts";

/** Returns the schema of an option that {@link timeMsOf} reads. */
export function timeOption(description: string) {
  const notations = "Give a date and time with a zone, as in RFC 3339, or an age such as `10m`.";
  return z.string().meta({ format: "date-time" }).optional().describe(`${description} ${notations}`);
}

/** Returns the schema of an option that {@link pastTimeMsOf} reads. */
export function pastTimeOption(description: string) {
  return timeOption(`${description} A time in the future is rejected.`);
}

/** Reads a time at which, or from which on, a route reads the past. Unlike {@link timeMsOf}, it also rejects a time in the future. */
export function pastTimeMsOf(text: string, name: string, { clock, operations }: RestRequest): number {
  const timeMs = timeMsOf(text, name, clock);
  const { commitTimeProposer, commitTimes, kv } = operations.node;
  // An age counts back from this member's clock, and a time from a response comes from the cluster's, which may have been set back since.
  const nowMs = Math.max(
    clock.wallMs(),
    commitTimeProposer.clusterTimeMs(),
    commitTimes.timeOf(kv.currentRevision) ?? 0,
  );
  if (!isInFuture(timeMs, nowMs)) return timeMs;
  throw new ProblemError(
    400,
    "future-time",
    `"${name}" is ${new Date(timeMs).toISOString()}, which is later than now`,
    `check the time and its zone; the cluster's time is ${new Date(commitTimeProposer.clusterTimeMs()).toISOString()}`,
  );
}

/**
 * Returns the time in the option `name`, in milliseconds since 1970. Throws an HttpError with status 400 if it is invalid, or
 * if it needs a zone, because that of the member need not be that of the client.
 */
export function timeMsOf(text: string, name: string, clock: Clock): number {
  try {
    if (isSameInEveryZone(text)) return parseTimeUnit(text, name, clock.wallMs()).firstMs;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  throw invalidRequest(
    `invalid query option "${name}": expected a date and time with a zone, or an age`,
    "use a time such as 2026-01-31T09:00:00Z or 10m",
  );
}
