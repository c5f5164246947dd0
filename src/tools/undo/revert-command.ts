/** The steps that `revert` and `undo` share once they know which changes are meant. */

import { Flags } from "@oclif/core";
import type { Gap, Span } from "../../change-log/index.ts";
import { changeSetId } from "../../undo/index.ts";
import type { Connected } from "../cli/base-command.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { noteFlag } from "../cli/flags.ts";
import { quotedKey, shellWord } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { withProgramName } from "../cli/program-name.ts";
import { canPrompt, confirm } from "../cli/terminal/confirm.ts";
import { PlanCommand, planFlags } from "../plan/index.ts";
import { findPredecessors, type Predecessors } from "./change-set-bounds.ts";
import { localTimeText } from "./change-set-text.ts";
import { earlierDeletionsWarning, stepsFor } from "./namespace-deletion.ts";
import { gapError, gapText, omissionFields, reportStart, reportUnstamped } from "./omissions.ts";
import { PastReader } from "./past-reader.ts";
import { planRevert } from "./revert.ts";
import type { Selection } from "./selection.ts";
import {
  commandLineFor,
  NamespaceSelection,
  resolveSelection,
  type SelectionArguments,
} from "./selection-arguments.ts";

export const revertFlags = {
  ...planFlags,
  overwrite: Flags.boolean({
    description:
      "Also restore the keys that were changed again later, such as defaults that an application has created again.",
  }),
  "skip-gaps": Flags.boolean({
    description:
      "Continue although a part of the selected period can no longer be read. On a terminal, the command asks instead.",
  }),
  // Here --note selects changes, as it does in `log`.
  message: {
    ...noteFlag,
    aliases: [],
    description:
      "Note for the writes of this command. It selects nothing; to select the changes that have a note, use --note.",
  },
};

interface RevertFlagValues {
  readonly "dry-run": boolean;
  readonly yes: boolean;
  readonly overwrite: boolean;
  readonly "skip-gaps": boolean;
  readonly message: string | undefined;
}

export abstract class RevertCommand extends PlanCommand {
  /** Plans the revert of the selected changes, asks, writes it, and reports the result. */
  protected async revert(
    command: "revert" | "undo",
    given: SelectionArguments,
    flags: RevertFlagValues,
    { connected, out }: { readonly connected: Connected; readonly out: Output },
  ): Promise<void> {
    const pastReader = await PastReader.open(connected, out);
    const selection = await resolveSelection(pastReader, given);
    const predecessors = await findPredecessors(pastReader, selection);
    const options = { overwritesConflicts: flags.overwrite, precedingGap: predecessors.gap };
    const { plan, authors, span, gaps } = await planRevert(
      pastReader,
      selection,
      this.spillFile,
      options,
    ).finally(() => pastReader.progress.clear());
    reportUnstamped(out, selection);
    if (span === undefined) throw gaps.length > 0 ? gapError(gaps) : nothingSelectedError(given);
    const deletion = selection instanceof NamespaceSelection ? selection.deletion : undefined;
    await acceptGaps(out, [...(deletion?.laterGaps ?? []), ...gaps], selection, flags);

    const warnings = deletion
      ? await earlierDeletionsWarning(pastReader, deletion).finally(() => pastReader.progress.clear())
      : [];
    warnings.push(...predecessorLines(given, predecessors));
    const steps = deletion && stepsFor(deletion);
    if (steps !== undefined) out.notice(steps.before);
    const id = given.changeSet && changeSetId(given.changeSet);
    await this.carryOut(plan, flags, {
      connected,
      out,
      command,
      note: flags.message ?? `${command} ${id ?? spanText(span)}`,
      fields: { fromRevision: span.from, toRevision: span.to, ...(gaps.length > 0 && omissionFields(gaps)) },
      authors,
      warnings: warnings.map((line) => withProgramName(this.hintFor(line))),
      overwriteCommand: id && `${commandLineFor(given, command, id)} --overwrite`,
    });
    if (steps !== undefined && !flags["dry-run"]) out.notice(steps.after);
  }
}

/**
 * Makes sure that the user knows which changes the plan lacks.
 * @throws CommandError (exit code 8) if the user cannot be asked, and has not agreed with --skip-gaps.
 */
async function acceptGaps(
  out: Output,
  gaps: readonly Gap[],
  selection: Selection,
  flags: RevertFlagValues,
): Promise<void> {
  // A selection without a start means the changes that are still kept, so the start of the history is no gap in it.
  const start = gaps.find(({ isStart }) => isStart && !selection.hasStart);
  if (start !== undefined) reportStart(out, start);
  const missing = gaps.filter((gap) => gap !== start);
  if (missing.length === 0) return;

  const details = missing.map(
    (gap) => `Not examined: the changes ${gapText(gap)}, which can no longer be read.`,
  );
  if (flags["skip-gaps"]) for (const line of details) out.notice(line);
  else if (flags.yes || !canPrompt())
    throw gapError(missing, "to undo the changes that can be read, add --skip-gaps");
  else await confirm({ action: "leave those out", details, yes: false });
}

/** Returns the warning for a change set that may be only the end of the mistake. */
function predecessorLines(given: SelectionArguments, { earlier, gap }: Predecessors): string[] {
  if (gap !== undefined)
    return [`The change set may have begun earlier, but the changes ${gapText(gap)} can no longer be read.`];
  if (earlier?.time === undefined) return [];
  // A single revision is usually meant exactly, unless its author has chosen a note that ties it to others.
  const hasChosenNote = earlier.note !== undefined;
  if (!hasChosenNote && given.changeSet?.from === given.changeSet?.to) return [];
  const filter = earlier.note === undefined ? ["--by", earlier.author ?? ""] : ["--note", earlier.note];
  return [
    `Not included: earlier changes with the same author and note, the last at ${localTimeText(earlier.time)}.`,
    `To list them: ${commandLineFor(given, "log")} ${filter.map(shellWord).join(" ")}`,
  ];
}

function nothingSelectedError({ prefixes }: SelectionArguments): CommandError {
  const scope =
    prefixes.length > 0 ? ` under ${prefixes.map((prefix) => quotedKey(prefix)).join(" or ")}` : "";
  const hint = 'find the changes with "metastore log", which takes the same flags';
  return new CommandError("NOT_FOUND", exitCode.notFound, `no change${scope} is selected`, hint);
}

function spanText({ from, to }: Span): string {
  return from === to ? String(from) : `${from}..${to}`;
}
