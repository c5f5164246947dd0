/** The base class of the commands that show, confirm, save, write and report a plan. */

import { Flags } from "@oclif/core";
import { countText } from "../../lib/text/format.ts";
import { type Connected, ConnectedCommand } from "../cli/base-command.ts";
import { toErrorReport } from "../cli/errors/error-report.ts";
import { CommandError, type ExitCode, ExitWith, exitCode } from "../cli/errors/exit-codes.ts";
import { noteFlag } from "../cli/flags.ts";
import { shellWord } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import type { Output } from "../cli/output/output.ts";
import { withProgramName } from "../cli/program-name.ts";
import { confirm, yesFlag } from "../cli/terminal/confirm.ts";
import { withProgress } from "../cli/terminal/progress.ts";
import { HeldSignals } from "./held-signals.ts";
import { Journal } from "./journal.ts";
import type { Plan } from "./plan.ts";
import { PlanFile } from "./plan-file.ts";
import { countsText, keysWith, printPlan, printReport, questionFor, stoppedError } from "./report.ts";
import { SpillFile } from "./spill-file.ts";
import { type WriterOptions, writePlan } from "./writer.ts";

/** The flags of every command that makes a plan. */
export const planFlags = {
  "dry-run": Flags.boolean({ description: "Print the plan as a diff, without writing anything." }),
  yes: yesFlag,
  message: noteFlag,
};

/** The paragraph of the help that describes how every plan is written. */
export const planHelp =
  'A key that another client changes before it is written is skipped as a conflict, and the exit code is 6. A plan that fits in one transaction is atomic. If a command is interrupted, "metastore resume" finishes it.';

/** How a command writes its plan and reports the result. */
export interface PlanRun {
  readonly connected: Connected;
  readonly out: Output;
  /** The name of the command that made the plan. */
  readonly command: string;
  readonly note: string;
  /** Further fields of the JSON output. */
  readonly fields?: JsonRecord;
  /** The number of keys for each author whose changes the plan undoes. */
  readonly authors?: ReadonlyMap<string, number>;
  /** True if the question on the terminal has listed every key of the plan. */
  readonly isPlanShown?: boolean;
  /** The end of the sentence "skipped 3 keys that ...", and the hint of that error. */
  readonly conflicts?: { readonly cause: string; readonly hint: string };
}

const concurrentConflicts = {
  cause: "another client has changed",
  hint: 'see who changed them with "metastore history KEY"',
};

const leaseConflicts = {
  cause: "only the owner of a lease can restore",
  hint: 'a lock is never written, a key with a lease is never deleted or given to another owner, and a lease that has ended cannot come back; restart the owner, or use "metastore put" or "metastore del"',
};

export abstract class PlanCommand extends ConnectedCommand {
  #spillFile: SpillFile | undefined;
  /** What the command has written, once the writing has ended. */
  #summary: string | undefined;

  /** The temporary file for the input and the plan. */
  protected get spillFile(): SpillFile {
    this.#spillFile ??= new SpillFile();
    return this.#spillFile;
  }

  /**
   * Prints the plan if `--dry-run` is set. Otherwise asks, writes the plan and prints the report.
   * @throws CommandError (exit code 6) if a key was skipped. An import skips keys with a lease without an error.
   */
  protected async carryOut(
    plan: Plan,
    flags: { readonly "dry-run": boolean; readonly yes: boolean },
    run: PlanRun,
  ): Promise<void> {
    const { connected, out, command, note } = run;
    const atomicity = plan.fitsOneTransaction ? "" : " It needs several transactions, so it is not atomic.";
    const authors = [...(run.authors ?? [])].sort((left, right) => right[1] - left[1]);
    const authorLines = authors.map(
      ([author, keys]) => `Undoes the changes of ${author} to ${countText(keys, "key")}.`,
    );
    if (run.authors)
      run = {
        ...run,
        fields: { ...run.fields, authors: authors.map(([author, keys]) => ({ author, keys })) },
      };
    if (authors.length > 1)
      authorLines.push('To undo only those of one author, run "revert" with --by AUTHOR.');
    const printAuthors = (): void => {
      if (!out.isJson) for (const line of authorLines) out.notice(line);
    };
    if (flags["dry-run"]) {
      this.exitsOnBrokenPipe = true;
      await printPlan(out, plan, { dryRun: true, ...run.fields });
      printAuthors();
      if (!out.isJson)
        out.notice(`Dry run, nothing was written. Plan: ${countsText(plan.counts)}.${atomicity}`);
      return;
    }
    const journal = new Journal(plan);
    if (plan.writeCount === 0) return this.#report(journal, run, undefined, undefined);
    if (flags.yes) printAuthors();
    else {
      const { action, details = [] } = questionFor(plan);
      const lines = [...details, `--dry-run shows the whole plan.${atomicity}`];
      await confirm({
        action,
        details: [...(details.length < plan.length || atomicity ? lines : details), ...authorLines],
        yes: false,
      });
      await confirm({
        action: `undo the changes of ${authors.length} different authors`,
        yes: authors.length < 2,
      });
      run = { ...run, isPlanShown: out.isTerminal && details.length >= plan.length };
    }
    const file = PlanFile.create(journal, { command, note, namespace: namespaceOf(connected) });
    if (atomicity !== "" && !out.isJson) {
      const notice = `This ${command} is not atomic. If it is interrupted, finish it with: ${resumeText(file)}`;
      out.notice(withProgramName(this.hintFor(notice)));
    }
    await this.write(journal, file, run, { isStale: !flags.yes });
  }

  /** Writes the open steps of a saved plan, and prints the report. The file is kept if steps remain. */
  protected async write(
    journal: Journal,
    file: PlanFile,
    run: PlanRun,
    mode: Pick<WriterOptions, "isStale" | "repeatsUnknown">,
  ): Promise<void> {
    const { connected, out, note } = run;
    const signals = new HeldSignals((isHeld) => {
      this.handlesSignals = isHeld;
    });
    const { stop, cancel } = signals;
    let failure: Error | undefined = await withProgress(out, "writing", (progress) => {
      progress.total = journal.counts().pending;
      const onProgress = (count: number) => progress.advance(count);
      const options = { ...mode, note, retryMs: connected.timeoutMs, stop, cancel, onProgress };
      return writePlan(connected.client, journal, options).then(
        () => undefined,
        (error: Error) => error,
      );
    });
    signals.close();
    const counts = journal.counts();
    this.#summary = countsText(counts);
    const code = failure && toErrorReport(failure).exitCode;
    const isUntouched = journal.transactions + counts.unknown === 0;
    // A plan that was rejected from the start can be made again, and should not leave its values on disk.
    const isRejected = file.isNew && isUntouched && (code === exitCode.forbidden || code === exitCode.usage);
    const isKept = counts.pending + counts.unknown > 0 && !isRejected;
    if (isKept) file.close();
    else file.remove();
    if (isRejected) throw failure;
    const nextStep = isKept ? `write the remaining keys with: ${resumeText(file)}` : undefined;
    if (failure) failure = stoppedError(failure, journal, nextStep, stop.reason);
    await this.#report(journal, run, isKept ? file : undefined, failure);
  }

  async #report(journal: Journal, run: PlanRun, kept: PlanFile | undefined, failure: Error | undefined) {
    const fields = { ...run.fields, ...(kept && { plan: kept.path }) };
    const { out, command, isPlanShown } = run;
    await printReport(out, journal, { listsWrites: command !== "import", isPlanShown, fields });
    if (failure) throw failure;
    const { conflict, leased, unknown } = journal.counts();
    if (kept) {
      throw conflictError(
        `cannot tell whether ${countText(unknown, "key")} had been written, because the history has been compacted: ${keysWith(journal, "unknown")}`,
        `to write those that are still in their old state, even if another client has deleted them again, run: ${resumeText(kept)} --force`,
      );
    }
    const skips = [
      { outcome: "conflict", count: conflict, ...(run.conflicts ?? concurrentConflicts) },
      { outcome: "leased", count: run.command === "import" ? 0 : leased, ...leaseConflicts },
    ] as const;
    const found = skips.filter(({ count }) => count > 0);
    if (found.length === 0) return;
    const parts = found.map(
      ({ outcome, count, cause }) =>
        `${countText(count, "key")} that ${cause}: ${keysWith(journal, outcome)}`,
    );
    throw conflictError(`skipped ${parts.join(", and ")}`, found.map(({ hint }) => hint).join("; "));
  }

  /** Adds the totals to the error for a signal that arrives while the report is printed. */
  protected override async catch(error: Error): Promise<never> {
    if (!(error instanceof ExitWith) || this.#summary === undefined) return super.catch(error);
    const hint = '"metastore resume" lists the unfinished plans';
    throw new CommandError("INTERRUPTED", error.exitCode as ExitCode, `interrupted; ${this.#summary}`, hint);
  }

  protected override async dispose(): Promise<void> {
    await super.dispose();
    this.#spillFile?.close();
  }
}

export function namespaceOf({ options }: Connected): string {
  return Buffer.from(options.namespace ?? "").toString();
}

function resumeText({ path }: PlanFile): string {
  return `metastore resume ${shellWord(path)}`;
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}
