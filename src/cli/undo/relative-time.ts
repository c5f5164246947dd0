/**
 * The rule for a time such as `10m` or `yesterday` in a command that writes. Such a time names another period on each run. A later
 * period can contain the first undo and not the whole mistake, so it would restore the mistake's values. The command therefore
 * writes only after a person has confirmed its plan.
 */

import { UsageError } from "../../lib/errors.ts";
import { commandText, flagText, type Word } from "../../lib/text/command-text.ts";
import { type Caveat, type Command, redoneIn } from "../../undo/index.ts";
import { isRelativeTime } from "../framework/input/times.ts";
import { batchFlags } from "../framework/running-batch.ts";
import { canPrompt } from "../framework/terminal/confirm.ts";

const TIME_FLAGS = ["since", "until", "at"];

/** The flags that decide how a selection is planned, written or printed. A suggested command selects with its own words. */
const KEPT_SWITCHES = [
  "keys",
  "merge",
  "overwrite",
  "skip-gaps",
  "earlier-encrypted",
  "old-encryption-key",
  "pause-controllers",
  "controllers-stopped",
  "json",
  "quiet",
  "yes",
];
const KEPT_OPTIONS = ["message", "output"];

/** The words of a command line, as oclif has parsed them. */
export type Tokens = readonly { readonly flag?: string; readonly input: string }[];

/** Returns the first flag with a relative time, such as `--since 10m`, of a command that is not a dry run. */
export function relativeFlagOf(tokens: Tokens): string | undefined {
  if (tokens.some(({ flag }) => flag === "dry-run")) return undefined;
  const found = tokens.find(({ flag = "", input }) => TIME_FLAGS.includes(flag) && isRelativeTime(input));
  return found && flagText(`--${found.flag}`, found.input);
}

/** Returns the text of a command with the selection of `command` and the other flags of a command line. */
export function sameCommandText(command: Command, tokens: Tokens): string {
  const kept = tokens.flatMap(({ flag = "", input }): Word[] =>
    KEPT_OPTIONS.includes(flag)
      ? [[`--${flag}`, input]]
      : KEPT_SWITCHES.includes(flag)
        ? [[`--${flag}`]]
        : [],
  );
  return commandText(...command, ...kept);
}

/**
 * Returns the error with which a command ends after it has printed its plan, or undefined if the command may write.
 * @param fixed - A command that selects the same changes at any later time, if there is one.
 */
export function unattendedError(tokens: Tokens, fixed: Command | undefined): UsageError | undefined {
  const relativeFlag = relativeFlagOf(tokens);
  const hasYes = tokens.some(({ flag }) => flag === "yes");
  if (relativeFlag === undefined || (!hasYes && canPrompt() && batchFlags() === undefined)) return undefined;
  return new UsageError(
    `${relativeFlag} names another period on each run, so it writes only after a question on a terminal`,
    fixed === undefined
      ? "use a time with a date, or pass only the IDs"
      : `to write this plan, run: ${sameCommandText(fixed, hasYes ? tokens : [...tokens, { flag: "yes", input: "--yes" }])}`,
  );
}

/** @throws UsageError if a relative time has selected a plan that can bring undone changes back. */
export function assertNoRepetition(caveats: readonly Caveat[], tokens: Tokens): void {
  const redone = redoneIn(caveats);
  const relativeFlag = relativeFlagOf(tokens);
  if (redone === undefined || relativeFlag === undefined) return;
  throw new UsageError(
    `${relativeFlag} could bring back changes of the revisions ${redone.from}..${redone.to}, which an earlier undo selected; nothing was written`,
    `find the mistake with "${commandText("log")}", and select it with --rev; if that undo was interrupted, "${commandText("resume")}" lists its plan`,
  );
}
