/** The messages about changes that cannot be read. */

import { excludedError, gapError, gapText } from "../../history/index.ts";
import type { Gap } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { caveatText } from "../../undo/index.ts";
import type { CommandError } from "../framework/errors/exit-codes.ts";
import { olderStateHint, toCommandError } from "../framework/errors/undo-problems.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";

export const WITHOUT_FILES_HINT = 'to read only what etcd still has, add --changes ""';

/**
 * Returns the error for gaps that make a result incomplete. They must be ordered newest first.
 * @param remedy - What the command offers instead of selecting other revisions.
 */
export function gapCommandError(gaps: readonly Gap[], remedy?: string): CommandError {
  return toCommandError(gapError(gaps), remedy);
}

export function excludedCommandError(prefix: ByteString, remedy: string): CommandError {
  return toCommandError(excludedError(prefix), remedy);
}

/** Says where the readable history starts. */
export function reportStart(out: Output, start: Gap): void {
  const reason = start.isBeforeGrant
    ? "needs root or an earlier grant"
    : `is no longer kept; ${olderStateHint()}`;
  out.notice(`The history ${gapText(start)} ${reason}.`);
}

/**
 * Says which changes a list lacks.
 * @throws CommandError (exit code 8) if the history has a gap, or if `isStartNeeded` and its start is missing.
 */
export function reportOmissions(
  out: Output,
  gaps: readonly Gap[],
  unstampedCount: number,
  isStartNeeded: boolean,
): void {
  if (unstampedCount > 0)
    out.notice(caveatText({ kind: "unstamped", effect: "note", count: unstampedCount }).sentence);
  if (gaps.some(({ isStart }) => !isStart || isStartNeeded)) throw gapCommandError(gaps);
  if (out.format !== "json") for (const start of gaps) reportStart(out, start);
}

/** Returns the fields of a JSON document that say which changes its list lacks. */
export function omissionFields(gaps: readonly Gap[]): JsonRecord {
  const start = gaps.find(({ isStart }) => isStart);
  return {
    compactRevision: start === undefined ? null : start.to + 1,
    gaps: gaps
      .filter((gap) => gap !== start)
      .map(({ from, to, thinned }) => ({ from, to, ...(thinned && { thinnedKeyCount: thinned.keyCount }) })),
  };
}
