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
import { beforeGrantError, isBeforeGrant } from "../errors/before-grant.ts";
import { ExplainedError } from "../errors/explained-error.ts";
import { parseWholeNumber, wholeNumberFlag } from "./key-range-flags.ts";
import { parseEndTime, parsePastTime } from "./times.ts";

/** Defines a flag whose value is a time that {@link parsePastTime} accepts. */
export const timeFlag = Flags.custom<Date>({
  helpValue: "<time>",
  parse: async (text, _context, { name }) => parsePastTime(text, `--${name}`),
});

/** Defines `--until`, whose value is the last millisecond of a period. A date thus includes that day, and a printed time that second. */
export const untilFlag = Flags.custom<Date>({
  helpValue: "<time>",
  parse: async (text, _context, { name }) => parseEndTime(text, `--${name}`),
});

/** The sentences that end the description of every {@link timeFlag}. */
export const timeHelp =
  "A time is 20m, '2 hours ago', 14:00, yesterday, a date, or as a command prints it. With etcd, only commands with --changes support times.";

/**
 * Defines `--rev` and `--at`, which select a past state. {@link resolveRevision} reads them.
 * @param action - The start of both descriptions, such as "Read the keys as they were".
 */
export function pointFlags(action: string) {
  return {
    rev: wholeNumberFlag(`${action} at this revision.`, "<revision>"),
    at: timeFlag({
      description: `${action} at this time. ${timeHelp}`,
      exclusive: ["rev"],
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
  const { isForTime, isDiscarded, compactRevision, oldestTime, thinnedKey } = error as CompactedError;
  if (thinnedKey !== undefined) throw error;
  if (isBeforeGrant(error)) throw beforeGrantError(error as CompactedError);
  if (isDiscarded)
    throw new ExplainedError(error, {
      message: "a restore has discarded the writes of that time",
      why: "the time lies between the last restored write and the restore",
      hint: "specify another time, or a revision",
    });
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
