/** The messages about changes that cannot be read. */

import type { Gap } from "../../change-log/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { keyText, quotedKey, shellWord } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import type { Output } from "../cli/output/output.ts";
import type { Selection } from "./selection.ts";

export const OLDER_HINT = 'for an older state, use "metastore export" with --archive or --snapshot';
export const WITHOUT_FILES_HINT = 'to read only what etcd still has, add --changes ""';

/**
 * Returns the error for gaps that make a result incomplete. They must be ordered newest first.
 * @param remedy - What the command offers instead of selecting other revisions.
 */
export function gapError(gaps: readonly Gap[], remedy?: string): CommandError {
  const [{ from, to, isStart } = { from: 0, to: 0, isStart: true }] = gaps;
  const later = `--rev ${to + 1}..`;
  const hint = isStart
    ? `${remedy ?? `to select only the later ones, use ${later}`}; ${OLDER_HINT}`
    : `on MetaStore, another member may have them, or this one may still fetch them; ${remedy ?? `select the later changes with ${later}, or earlier ones with --rev A..${from - 1}`}`;
  const message = `the changes ${gaps.map(gapText).join(" and ")} have been compacted, and are not in a change log`;
  return new CommandError("OUT_OF_RANGE", exitCode.compacted, message, hint);
}

/** Returns the error for a plan that would lack the changes under an excluded prefix. */
export function excludedError(prefix: ByteString, hint?: string): CommandError {
  return new CommandError(
    "OUT_OF_RANGE",
    exitCode.compacted,
    `the changes under ${quotedKey(toBytes(prefix))} cannot be read, because --change-log-exclude leaves them out of the change log`,
    hint ?? `to revert only the other keys, add --exclude ${shellWord(`${keyText(toBytes(prefix))}*`)}`,
  );
}

/** Returns a phrase that continues "the changes", with the times of the gap if they are known. */
export function gapText({ from, to, fromTimeMs, toTimeMs, isStart }: Gap): string {
  const [first, last] = [fromTimeMs, toTimeMs].map((timeMs) => timeMs > 0 && new Date(timeMs).toISOString());
  if (isStart) return `before revision ${to + 1}${last ? ` (${last})` : ""}`;
  return `of the revisions ${from} to ${to}${last ? ` (${first ? `${first} to` : "before"} ${last})` : ""}`;
}

/** Says where the readable history starts. */
export function reportStart(out: Output, start: Gap): void {
  out.notice(`The history ${gapText(start)} is no longer kept; ${OLDER_HINT}.`);
}

export function reportUnstamped(out: Output, { unstampedCount }: Selection): void {
  if (unstampedCount > 0)
    out.notice(`Left out ${countText(unstampedCount, "change")} without a recorded author or time.`);
}

/**
 * Says which changes a list lacks.
 * @throws CommandError (exit code 8) if the history has a gap, or if `isStartNeeded` and its start is missing.
 */
export function reportOmissions(
  out: Output,
  gaps: readonly Gap[],
  selection: Selection,
  isStartNeeded: boolean,
): void {
  reportUnstamped(out, selection);
  if (gaps.some(({ isStart }) => !isStart || isStartNeeded)) throw gapError(gaps);
  if (out.format !== "json") for (const start of gaps) reportStart(out, start);
}

/** Returns the fields of a JSON document that say which changes its list lacks. */
export function omissionFields(gaps: readonly Gap[]): JsonRecord {
  const start = gaps.find(({ isStart }) => isStart);
  return {
    compactRevision: start === undefined ? null : start.to + 1,
    gaps: gaps.filter((gap) => gap !== start).map(({ from, to }) => ({ from, to })),
  };
}
