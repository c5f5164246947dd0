/** Asks the user to confirm a destructive change, or requires `--yes` if there is no terminal to ask on. */

import { isatty, ReadStream } from "node:tty";
import { Flags } from "@oclif/core";
import type { ConnectOptions } from "../../../client/index.ts";
import { UsageError } from "../../../lib/errors.ts";
import { CommandError, ExitWith, exitCode } from "../errors/exit-codes.ts";
import { escapeControls } from "../output/escape.ts";
import { batchFlags } from "../running-batch.ts";
import { withClusterName } from "./cluster-label.ts";

/** The `--yes` flag of every command that calls {@link confirm}. */
export const yesFlag = Flags.boolean({
  char: "y",
  description: "Do not ask for confirmation. Required if stdin or stderr is not a terminal.",
});

/** The `--yes` flag of a command that asks only if {@link shouldAsk} says so. */
export const optionalYesFlag = Flags.boolean({
  char: "y",
  description: "Do not ask for confirmation on a terminal.",
});

/** A change that needs the user's consent. */
export interface Confirmation {
  /** The change as a verb phrase, such as "delete 3 keys". It completes the sentence "This would ...". */
  readonly action: string;
  /** Lines that are shown above the question, such as the affected keys. Control characters are escaped. */
  readonly details?: readonly string[];
  /** The value of `--yes`. */
  readonly yes: boolean;
}

/** Returns whether the user can be asked a question, which requires stdin and stderr to be terminals. */
export function canPrompt(): boolean {
  return process.stderr.isTTY === true && isatty(0);
}

/**
 * Returns whether to confirm a change that a script may make without `--yes`. A read-only client rejects the
 * change anyway.
 */
export function shouldAsk({ options }: { readonly options: ConnectOptions }, yes: boolean): boolean {
  return !yes && options.readOnly !== true && canPrompt();
}

/**
 * Resolves if the change may proceed. Without `--yes`, shows the details on stderr and asks; the default is no.
 * The question names the cluster whose connection options were built last.
 *
 * @throws UsageError if `--yes` is missing and there is no terminal.
 * @throws CommandError (exit code 1) if the user declines, and ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function confirm({ action, details = [], yes }: Confirmation): Promise<void> {
  if (yes) return;
  // A batch reads its commands from stdin, so a prompt could not read its answer.
  if (!canPrompt() || batchFlags() !== undefined)
    throw new UsageError(`this would ${action}`, "add --yes to confirm");
  for (const line of details) process.stderr.write(`${escapeControls(line)}\n`);
  const prompts = await import("@clack/prompts");
  // Ctrl-D ends the stream of typed input, but the terminal stays open.
  const input = process.stdin.readableEnded ? new ReadStream(0) : process.stdin;
  const choice = await prompts.confirm({
    message: withClusterName(`This will ${action}. Continue?`),
    initialValue: false,
    input,
    output: process.stderr,
    withGuide: false,
  });
  if (prompts.isCancel(choice)) throw new ExitWith(exitCode.interrupted);
  if (!choice) throw new CommandError("CANCELLED", exitCode.runtime, "cancelled; nothing was changed");
}
