/**
 * Protects against repeating a command with a time such as `10m`. By then its period has moved: it contains the first run, and no
 * longer the whole mistake, so it would restore the mistake's values.
 */

import type { Span } from "../../lib/api/change-query.ts";
import { UsageError } from "../../lib/errors.ts";
import { ageMsOf } from "../cli/input/times.ts";

/** The words of a command line, as oclif has parsed them. */
export type Tokens = readonly { readonly flag?: string; readonly input: string }[];

/** @param redone - What an earlier undo took back, if the plan can bring some of it back. */
export function redoWarnings(redone: Span | undefined): string[] {
  return redone
    ? [`This can bring back changes of the revisions ${redone.from}..${redone.to}, which were undone.`]
    : [];
}

/** @throws UsageError if a command that writes has selected such a plan by an age. */
export function assertNoRedoByAge(redone: Span | undefined, tokens: Tokens): void {
  const age = tokens.find(
    ({ flag, input }) => (flag === "since" || flag === "at") && ageMsOf(input) !== undefined,
  );
  if (redone === undefined || age === undefined || tokens.some(({ flag }) => flag === "dry-run")) return;
  throw new UsageError(
    `--${age.flag} ${age.input} could bring back changes of the revisions ${redone.from}..${redone.to}, which were undone; nothing was written`,
    'find the mistake with "metastore log", and select it with --rev or a time such as 14:00',
  );
}
