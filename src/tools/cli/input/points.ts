/** Parses the revisions and times that select a past state, and explains why such a state cannot be read. */

import { Flags } from "@oclif/core";
import type {
  CompactedError,
  KeyTarget,
  MetaStoreError,
  Namespace,
  OldestRevision,
} from "../../../client/index.ts";
import { UsageError } from "../../../lib/errors.ts";
import { parseDuration } from "../../../lib/settings.ts";
import { ExplainedError } from "../errors/explained-error.ts";
import { parseWholeNumber, wholeNumberFlag } from "./key-range-flags.ts";

const rfc3339 = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)$/;
const looseTime = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d+)?)?(Z|[+-]\d\d:\d\d)?$/;
const DAY_MS = 86_400_000;

/**
 * Parses a time such as "10m", "10m ago" or "2026-01-31T09:00:00Z".
 * @throws UsageError for any other text. That includes a number without a unit, which may be meant as a revision.
 */
export function parseTime(text: string, flag: string, nowMs = Date.now()): Date {
  const duration = /^(\d[\d.a-z]*[a-z])(?: +ago)?$/.exec(text)?.[1];
  if (duration !== undefined) return new Date(Math.max(nowMs - parseDuration(duration), 1));
  const [, day, clock, fraction = "", zone] = rfc3339.exec(text.toUpperCase()) ?? [];
  const time = new Date(`${day}T${clock}${fraction}${zone}`);
  // Date turns a day that does not exist, such as February 30, into a day of the next month.
  if (!Number.isNaN(time.getTime()) && new Date(`${day}T${clock}Z`).toISOString().startsWith(day!))
    return time;
  throw new UsageError(
    `${flag} is not a valid time: ${JSON.stringify(text)}`,
    "use a duration such as 10m or '10m ago', or an RFC 3339 time with a time zone, such as 2026-01-31T09:00:00Z",
  );
}

/** Defines a flag whose value is a time in any notation of {@link parseTime}. */
export const timeFlag = Flags.custom<Date>({
  helpValue: "<time>",
  parse: async (text, _context, { name }) => parseTime(text, `--${name}`),
});

/**
 * Parses a time like {@link parseTime}, and also a date and time without a zone, such as "2026-01-31 09:00", in this
 * host's time zone.
 * @throws UsageError also for a local time that a change of the zone's offset skips or repeats.
 */
export function parseLocalTime(text: string, flag: string): Date {
  const [, day, minute, seconds = ":00", zone] = looseTime.exec(text.toUpperCase()) ?? [];
  if (day === undefined) return parseTime(text, flag);
  const time = parseTime(`${day}T${minute}${seconds}${zone ?? "Z"}`, flag);
  if (zone !== undefined) return time;
  const offsetMsAt = (timeMs: number): number => new Date(timeMs).getTimezoneOffset() * 60_000;
  const offsetsMs = new Set([-DAY_MS, DAY_MS].map((shiftMs) => offsetMsAt(time.getTime() + shiftMs)));
  const matches = [...offsetsMs].filter((offsetMs) => offsetMsAt(time.getTime() + offsetMs) === offsetMs);
  if (matches.length === 1) return new Date(time.getTime() + matches[0]!);
  throw new UsageError(
    `${flag} ${JSON.stringify(text)} ${matches.length === 0 ? "does not exist" : "occurs twice"} in this host's time zone`,
    "add the offset from UTC, as in 2026-01-31T09:00:00+01:00",
  );
}

/** Defines a flag that {@link parseLocalTime} reads. It suits only a command that changes no cluster and prints the time. */
export const localTimeFlag = Flags.custom<Date>({
  helpValue: "<time>",
  parse: async (text, _context, { name }) => parseLocalTime(text, `--${name}`),
});

/** The sentences that end the description of every {@link timeFlag}. */
export const timeHelp =
  "A time is 20m, '20m ago' or RFC 3339. With etcd, only commands with --changes support times.";

/**
 * Defines `--rev` and `--at`, which select a past state. {@link resolveRevision} reads them.
 * @param action - The start of both descriptions, such as "Read the keys as they were".
 * @param aliases - Other names of the two flags.
 */
export function pointFlags(action: string, aliases: { rev?: string[]; at?: string[] } = {}) {
  return {
    rev: wholeNumberFlag(`${action} at this revision.`, "<revision>", aliases.rev),
    at: timeFlag({
      description: `${action} at this time. ${timeHelp}`,
      exclusive: ["rev"],
      aliases: aliases.at ?? [],
    }),
  };
}

/**
 * Returns the revision that `--rev` or `--at` selects. Returns undefined for the present, which is selected by
 * neither flag or, as in etcdctl, by `--rev 0`.
 * @throws ExplainedError if the history does not reach back to the time.
 */
export async function resolveRevision(
  store: Namespace,
  { rev, at }: { readonly rev?: number | undefined; readonly at?: Date | undefined },
): Promise<number | undefined> {
  if (at === undefined) return rev || undefined;
  return store.revisionAt(at).catch((error) => explainCompacted(store, error));
}

/**
 * Parses a revision.
 * @throws UsageError if it is not a whole number or is 0, which in a read means the current revision.
 */
export function parseRevision(text: string, flag: string): number {
  const revision = parseWholeNumber(text, flag);
  if (revision > 0) return revision;
  throw new UsageError(
    `${flag} must be at least 1`,
    "revisions start at 1, which is the empty store before the first write",
  );
}

/** Parses "A..B", "A.." or "A". The last two forms leave `to` undefined. */
export function parseRevisionRange(text: string, flag: string): { from: number; to: number | undefined } {
  const [, from, to] = /^(\d+)(?:\.\.(\d*))?$/.exec(text) ?? [];
  if (from === undefined)
    throw new UsageError(
      `${flag} is not a range of revisions: ${JSON.stringify(text)}`,
      "use a range such as 100..200",
    );
  return { from: parseRevision(from, flag), to: to ? parseRevision(to, flag) : undefined };
}

/** Returns the store's revision. Read permission for `target` is sufficient. */
export async function currentRevision(store: Namespace, target: KeyTarget): Promise<number> {
  return (await store.kv.range(target, { countOnly: true })).header.revision;
}

/**
 * Returns the revision that was current at `time`. If `time` is before the store's first write and nothing
 * has been compacted, returns 1, the revision of the empty store.
 */
export function revisionSince(store: Namespace, target: KeyTarget, time: Date): Promise<number> {
  return store.revisionAt(time).catch(async (error: CompactedError) => {
    if (!error.isForTime || error.compactRevision > 1) throw error;
    if ((await currentRevision(store, target)) === 1) return 1;
    // A first write from before the cluster recorded commit times has none, and may be older than `time`.
    const [firstWrite] = await store.commitTimes([2]);
    if (firstWrite === undefined) throw error;
    return 1;
  });
}

/**
 * Rethrows the error of a failed read of past data. If that data was compacted, the error is extended with
 * the oldest readable revision and its commit time, if they are known.
 */
export async function explainCompacted(store: Namespace, error: MetaStoreError): Promise<never> {
  if (error.etcdCode !== "compacted" || ("isNewTimeline" in error && error.isNewTimeline)) throw error;
  const { isForTime, compactRevision, oldestTime } = error as CompactedError;
  if (isForTime) {
    const earliest = oldestTime
      ? `the earliest available time is ${oldestTime.toISOString()}`
      : "no commit time has been recorded yet";
    throw new ExplainedError(error, {
      message: "the history does not reach back to that time",
      why: `the oldest available revision is ${compactRevision}, and ${earliest}`,
      hint: "specify a later time, or a revision",
    });
  }
  // With etcd, a user who may read only some keys cannot look up the oldest revision.
  const oldest = await oldestOf(store, compactRevision).catch(() => undefined);
  if (oldest === undefined) throw error;
  const time = oldest.time ? `, committed at ${oldest.time.toISOString()}` : "";
  throw new ExplainedError(error, {
    why: `the oldest available revision is ${oldest.revision}${time}`,
    hint: `specify revision ${oldest.revision} or a later one`,
  });
}

/** @param named - The oldest revision according to an error, or 0. After a read from the change log, it is older than the store's. */
async function oldestOf(store: Namespace, named: number): Promise<OldestRevision> {
  if (!named) return await store.oldest();
  const [time] = await store.commitTimes([named]).catch(() => []);
  return { revision: named, time };
}
