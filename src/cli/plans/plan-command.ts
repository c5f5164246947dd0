/** The base class of the commands that show, confirm, save, write and report a plan. */

import { Flags } from "@oclif/core";
import { ClientStore, failureOf, type MetaStoreError } from "../../client/index.ts";
import { newOperationId, UndoError, type UndoStore } from "../../history/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { commandText, type Word } from "../../lib/text/command-text.ts";
import { countText } from "../../lib/text/format.ts";
import { Journal, type Plan, unknownOutcomeText, writesOf } from "../../plan/index.ts";
import { assertAccepted, type Caveat, limitToConfirmed } from "../../undo/index.ts";
import { ConnectedCommand } from "../framework/base-command.ts";
import type { Connected } from "../framework/connected.ts";
import { toErrorReport } from "../framework/errors/error-report.ts";
import { CommandError, type ExitCode, ExitWith, exitCode } from "../framework/errors/exit-codes.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { againText, toCommandError } from "../framework/errors/undo-problems.ts";
import { noteFlag } from "../framework/flags.ts";
import { ifRecorded } from "../framework/operation.ts";
import { quotedKey } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";
import { authorsText } from "../framework/output/stamp-text.ts";
import { printUndoHint, reportWrites, undoIdOf } from "../framework/output/undo-hint.ts";
import { confirm, yesFlag } from "../framework/terminal/confirm.ts";
import { withProgress } from "../framework/terminal/progress.ts";
import { type ControllerFlags, ControllerManager, MANAGER_NOTICE } from "./controller-manager.ts";
import { HeldSignals } from "./held-signals.ts";
import { PlanFile, type PrintedCaveat, undoCommands } from "./plan-file.ts";
import {
  countsText,
  keysWith,
  type PlanView,
  printPlan,
  printReport,
  questionFor,
  stoppedError,
} from "./report.ts";
import { SpillFile } from "./spill-file.ts";
import { printUndoReport } from "./undo-report.ts";
import { type WriteOptions, writePlan } from "./write-plan.ts";

/** The flags of every command that makes a plan. */
export const planFlags = {
  "dry-run": Flags.boolean({ description: "Print the plan as a diff, without writing anything." }),
  keys: Flags.boolean({
    description: "Show the plan without values, as ADDED, CHANGED, REMOVED or CONFLICT and the key.",
  }),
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
  /** The default is the operation of the connection, or else a new one. */
  readonly operation?: string | undefined;
  /** Further fields of the JSON output. */
  readonly fields?: JsonRecord;
  /** The number of keys for each author whose changes the plan undoes. */
  readonly authors?: ReadonlyMap<string, number>;
  /** True if the question on the terminal has listed every key of the plan. */
  readonly isPlanShown?: boolean;
  /** True if the user has read the caveats above a question. */
  readonly wasAsked?: boolean;
  readonly view?: PlanView;
  /** What the user should read before confirming. It also follows the result. */
  readonly caveats?: readonly PrintedCaveat[];
  /** The caveats that need consent, if the user has given it. */
  readonly accepted?: readonly Caveat[];
  /** Returns the store to write to, whose requests `cancel` aborts. The default reads past changes only from the cluster. */
  readonly storeWith?: (cancel: AbortSignal) => UndoStore;
  /** The command line that also restores the keys with later changes, if it is known. */
  readonly overwriteCommand?: string | undefined;
  /** Makes the plan again, once Kubernetes' controllers have stopped changing its objects. */
  readonly replan?: () => Promise<Planned>;
  /** Called with the final plan. If it throws, nothing is written. */
  readonly beforeWrite?: (plan: Plan) => Promise<void>;
  /** The end of the sentence "skipped 3 keys that ...", and the hint of that error. */
  readonly conflicts?: { readonly cause: string; readonly hint: string };
}

interface Planned extends Pick<PlanRun, "caveats"> {
  readonly plan: Plan;
}

/** Authors with their numbers of keys, the largest first. */
type Authors = readonly (readonly [author: string, keys: number])[];

const concurrentConflicts = () => ({
  cause: "another client has changed",
  hint: `see who changed them with "${commandText("history", "KEY")}"`,
});

const fullQuotaRemedy = (): string =>
  `have an administrator free the space of the deleted keys with "${commandText("compact", "now")}", and wait a few seconds`;

export abstract class PlanCommand extends ConnectedCommand {
  /** The temporary storage for the input and the plan. */
  protected readonly spillFile = new SpillFile();
  /** The command line with revisions that hints suggest instead of a repetition, if the command has a relative time. */
  protected repeatCommand: string | undefined;
  /** What the command has written, while it prints the report. */
  #summary: string | undefined;
  #manager: ControllerManager | undefined;

  /**
   * Prints the plan if `--dry-run` is set. Otherwise asks, writes the plan and prints the report.
   * @throws CommandError or ExitWith (exit code 6) if a key was skipped. A key with a lease fails an import only if its value differs.
   */
  protected async carryOut(
    plan: Plan,
    flags: { readonly "dry-run": boolean; readonly keys?: boolean; readonly yes: boolean } & ControllerFlags,
    given: PlanRun,
  ): Promise<void> {
    const { connected, out, command, note, overwriteCommand } = given;
    const authors = [...(given.authors ?? [])].sort(([, left], [, right]) => right - left);
    const authorFields = given.authors && { authors: authors.map(([author, keys]) => ({ author, keys })) };
    const operation = await ifRecorded(
      connected.client,
      given.operation ?? connected.options.operation ?? newOperationId(plan.base),
    );
    const view = { isKeysOnly: flags.keys };
    const run = { ...given, operation, view, fields: { ...given.fields, ...authorFields } };
    if (flags["dry-run"]) return this.#printDryRun(plan, run, authors, view);
    if (plan.writeCount === 0) return this.#report(new Journal(plan), run, undefined, undefined);

    const isPlanShown = !flags.yes && (await ask(plan, authors, run, view)) && out.isTerminal;
    const { plan: settled, caveats = [] } = await this.#settled({ ...run, plan }, flags, run);
    // `apply` would reject the plan only after it has been saved, and `resume` takes a saved plan as accepted.
    assertAccepted(settled, run.accepted);
    const journal = new Journal(settled);
    await run.beforeWrite?.(journal.plan);
    const file = PlanFile.create(
      journal,
      { command, note, operation, namespace: namespaceOf(connected), caveats, overwriteCommand },
      this.spillFile,
    );
    if (file !== undefined && !journal.plan.fitsOneTransaction && !out.isJson)
      out.notice(
        `This ${command} is not atomic. If it is interrupted, finish it with: ${resumeText(file, this.#manager?.resumeFlags)}`,
      );
    await this.write(
      journal,
      file,
      { ...run, caveats, isPlanShown, wasAsked: !flags.yes },
      { isStale: !flags.yes },
    );
  }

  /** Returns a confirmed plan in the form that it has once Kubernetes' controllers can no longer interfere. */
  async #settled(confirmed: Planned, flags: ControllerFlags, run: PlanRun): Promise<Planned> {
    if (confirmed.plan.controllerManager === undefined) return confirmed;
    await this.clearControllers(confirmed.plan, flags, run);
    return replanned(confirmed, run);
  }

  /** Checks or pauses Kubernetes' controller manager if a plan needs that. A pause lasts until the end of `write`, or of the command. */
  protected async clearControllers(plan: Plan, flags: ControllerFlags, run: PlanRun): Promise<void> {
    if (plan.controllerManager === undefined) return;
    const again = againText(this.repeatCommand);
    this.#manager = new ControllerManager(run.connected.client, run.out, again);
    await this.#manager.clear(plan.controllerManager, flags);
  }

  /** Writes the open steps of a plan, and prints the report. The plan's file is kept if steps remain. */
  protected async write(
    journal: Journal,
    file: PlanFile | undefined,
    run: PlanRun,
    mode: Pick<WriteOptions, "isStale" | "repeatsUnknown">,
  ): Promise<void> {
    const signals = new HeldSignals((isHeld) => {
      this.handlesSignals = isHeld;
    });
    const { client } = run.connected;
    const store =
      run.storeWith?.(signals.cancel) ?? new ClientStore(client, client.leases, { signal: signals.cancel });
    const failure = await writeWithProgress(store, journal, run, {
      ...mode,
      stop: signals.stop,
      controllerManager: this.#manager?.clearance,
      repeatCommand: this.repeatCommand,
    });
    await this.#manager?.close();
    signals.close();
    const counts = journal.counts();
    this.#summary = countsText(counts);
    // A plan that was rejected from the start can be made again, and should not leave its values on disk.
    if (failure !== undefined && file?.isNew !== false && isRejectedAtOnce(failure, journal)) {
      file?.remove();
      throw explainRejection(failure, run);
    }
    const isUnfinished = counts.pending + counts.unknown > 0;
    if (isUnfinished) file?.close();
    else file?.remove();
    const kept = isUnfinished ? file : undefined;
    const resume = kept && resumeText(kept, this.#manager?.resumeFlags);
    const again = againText(this.repeatCommand, `the same ${run.command}`);
    const error = failure && explainFailure(failure, journal, run, { resume, again }, signals.stop.reason);
    await this.#report(journal, run, kept, error);
  }

  async #printDryRun(plan: Plan, run: PlanRun, authors: Authors, view: PlanView): Promise<void> {
    const { out, fields } = run;
    this.exitsOnBrokenPipe = true;
    await printPlan(out, plan, { dryRun: true, ...fields }, view);
    if (out.isJson) return;
    for (const line of [...authorLines(authors), ...caveatLines(run)]) out.notice(line);
    out.notice(`Dry run, nothing was written. Plan: ${countsText(plan.counts)}.`);
    if (plan.counts.conflict > 0 && run.conflicts) out.notice(`Conflicts: ${run.conflicts.hint}.`);
    for (const line of atomicityLines(plan)) out.notice(line);
    if (plan.controllerManager !== undefined) out.notice(MANAGER_NOTICE);
  }

  async #report(
    journal: Journal,
    run: PlanRun,
    kept: PlanFile | undefined,
    failure: Error | undefined,
  ): Promise<void> {
    const { out, command, isPlanShown, overwriteCommand } = run;
    const writes = writesOf(journal, run.operation);
    const fields = { ...run.fields, ...(kept && { plan: kept.path }), undoId: undoIdOf(writes) ?? null };
    const isUndo = undoCommands.includes(command);
    let code: ExitCode | undefined;
    if (isUndo)
      code = await printUndoReport(out, journal, {
        fields,
        caveats: run.caveats ?? [],
        overwriteHint: overwriteHintOf(command, overwriteCommand),
        showsConflicts: !run.wasAsked && !run.view?.isKeysOnly,
      });
    else await printReport(out, journal, { listsWrites: false, isPlanShown, fields });
    // After a question, only what explains the exit code is worth repeating.
    const unread = run.caveats?.filter(({ effect }) => !run.wasAsked || effect === "incomplete") ?? [];
    if (!out.isJson) for (const line of caveatLines({ caveats: unread })) out.notice(line);
    if (failure !== undefined) throw failure;
    if (journal.plan.isReversible) (isUndo ? printUndoHint : reportWrites)(this, out, writes);
    this.#summary = undefined;

    assertOutcomesKnown(journal, kept);
    if (code !== undefined) throw new ExitWith(code);
    if (isUndo) return;
    assertNoConflicts(journal, run);
    assertNoLeasedDifference(journal);
  }

  protected override explain(error: unknown): Promise<never> {
    return super.explain(
      error instanceof UndoError ? toCommandError(error, undefined, this.repeatCommand) : error,
    );
  }

  /** Adds the totals to the error for a signal that arrives while the report is printed. */
  protected override async catch(error: Error): Promise<never> {
    if (!(error instanceof ExitWith) || this.#summary === undefined) return super.catch(error);
    const hint = `"${commandText("resume")}" lists the unfinished plans`;
    throw new CommandError("INTERRUPTED", error.exitCode as ExitCode, `interrupted; ${this.#summary}`, hint);
  }

  protected override async dispose(): Promise<void> {
    await this.#manager?.close();
    await super.dispose();
    this.spillFile.close();
  }
}

/** Shows the plan and asks. Returns true if every key was shown. Throws like {@link confirm}. */
async function ask(plan: Plan, authors: Authors, run: PlanRun, view: PlanView): Promise<boolean> {
  const { action, details = [], isWhole } = await questionFor(plan, "", view);
  const more =
    isWhole && plan.fitsOneTransaction ? [] : ["--dry-run shows the whole plan.", ...atomicityLines(plan)];
  if (plan.counts.conflict > 0 && run.command !== "import")
    more.push("--overwrite would also restore the conflicts, and discard the later changes.");
  await confirm({
    action,
    details: [...details, ...more, ...authorLines(authors), ...caveatLines(run)],
    yes: false,
  });
  await confirm({
    action: `undo the changes of ${authors.length} different authors`,
    yes: authors.length < 2,
  });
  return isWhole;
}

/** Brings a confirmed plan up to date, and says how it has changed. */
async function replanned(confirmed: Planned, { replan, out }: PlanRun): Promise<Planned> {
  if (replan === undefined) return confirmed;
  const fresh = await replan();
  const { plan, addedCount, leftOutCount } = await limitToConfirmed(fresh.plan, confirmed.plan);
  if (addedCount > 0 && !out.isJson)
    out.notice(
      `Also restoring ${countText(addedCount, "object")} that these deletions took along after the plan was made.`,
    );
  if (leftOutCount > 0)
    out.notice(
      `Not included: other changes to ${countText(leftOutCount, "key")} after the plan was made. To see them, run the command again with --dry-run.`,
    );
  // The user has read the notes, but must learn why the undo has become incomplete.
  const omissionsOf = ({ caveats = [] }: Planned) => caveats.filter(({ effect }) => effect === "incomplete");
  const added = omissionsOf(confirmed).length > 0 ? [] : omissionsOf(fresh);
  return { plan, caveats: [...(confirmed.caveats ?? []), ...added] };
}

function caveatLines({ caveats = [] }: Pick<PlanRun, "caveats">): string[] {
  return caveats.flatMap(({ lines }) => lines);
}

function atomicityLines({ fitsOneTransaction }: Plan): string[] {
  return fitsOneTransaction ? [] : ["It needs several transactions, so it is not atomic."];
}

function authorLines(authors: Authors): string[] {
  const lines = authors.map(
    ([author, keys]) => `This takes back changes to ${countText(keys, "key")} by ${authorsText([author])}.`,
  );
  return authors.length > 1
    ? [...lines, "To undo only those of one author, use undo with --by AUTHOR."]
    : lines;
}

/** Returns the reason why the writer has stopped early, or undefined. */
function writeWithProgress(
  store: UndoStore,
  journal: Journal,
  { connected, out, command, note, operation, accepted }: PlanRun,
  mode: Pick<WriteOptions, "isStale" | "repeatsUnknown" | "stop" | "controllerManager" | "repeatCommand">,
): Promise<Error | undefined> {
  return withProgress(out, "writing", (progress) => {
    progress.total = journal.counts().pending;
    return writePlan(store, journal, {
      ...mode,
      accepted,
      note,
      operation,
      retryMs: connected.timeoutMs,
      deletesAtFullQuota: undoCommands.includes(command),
      onProgress: (count) => progress.advance(count),
    }).then(
      () => undefined,
      (error: Error) => error,
    );
  });
}

function isRejectedAtOnce(failure: Error, journal: Journal): boolean {
  const code = toErrorReport(failure).exitCode;
  const isUntouched = journal.transactions + journal.counts().unknown === 0;
  return isUntouched && (code === exitCode.forbidden || code === exitCode.usage);
}

/** The user has just read these keys, so the usual advice to authenticate would be wrong. */
function explainRejection(failure: Error, { command }: PlanRun): Error {
  const error = failure as MetaStoreError;
  if (error.etcdCode !== "permissionDenied" || !undoCommands.includes(command)) return failure;
  return new ExplainedError(error, {
    why: "you may read the keys of this plan, but not write all of them; nothing was written",
    hint: `to restore only your own keys, add a prefix that you may write to the ${command} command`,
  });
}

function explainFailure(
  failure: Error,
  journal: Journal,
  { command }: PlanRun,
  { resume, again }: { readonly resume: string | undefined; readonly again: string },
  signalled: ExitWith | undefined,
): Error {
  const { pending, unknown, delete: deleted } = journal.counts();
  const repeat = pending + unknown > 0 ? `run ${again}` : undefined;
  const nextStep = resume === undefined ? repeat : `write the remaining keys with: ${resume}`;
  const isUndoAtFullQuota = undoCommands.includes(command) && failureOf(failure).kind === "quota";
  const hasDeleted = isUndoAtFullQuota && unknown === 0 && deleted > 0;
  return stoppedError(failure, journal, nextStep, signalled, hasDeleted ? fullQuotaRemedy() : undefined);
}

function overwriteHintOf(command: string, overwriteCommand: string | undefined): string {
  const purpose =
    command === "rollback" ? "To discard all changes since that revision" : "To discard those changes too";
  if (overwriteCommand !== undefined) return `${purpose}: ${overwriteCommand}`;
  return `${purpose}, run the undo again with --overwrite.`;
}

function assertOutcomesKnown(journal: Journal, kept: PlanFile | undefined): void {
  const { unknown } = journal.counts();
  if (unknown === 0) return;
  throw conflictError(
    `${unknownOutcomeText(unknown)}: ${keysWith(journal, "unknown")}`,
    kept === undefined
      ? "check these keys"
      : `to write those that are still in their old state, even if another client has deleted them again, run: ${resumeText(kept, [["--force"]])}`,
  );
}

function assertNoConflicts(
  journal: Journal,
  { conflicts: { cause, hint } = concurrentConflicts() }: PlanRun,
): void {
  const { conflict } = journal.counts();
  if (conflict > 0)
    throw conflictError(
      `skipped ${countText(conflict, "key")} that ${cause}: ${keysWith(journal, "conflict")}`,
      hint,
    );
}

/** A lock that only the input has, or only the store, is what an import is expected to skip. */
function assertNoLeasedDifference(journal: Journal): void {
  if (journal.counts().leased === 0) return;
  let count = 0;
  let first = "";
  for (const [{ key, before, after }, outcome] of journal.results()) {
    if (outcome !== "leased" || before === undefined || after === undefined || before === after) continue;
    if (count++ === 0) first = quotedKey(toBytes(key));
  }
  if (count > 0)
    throw conflictError(
      `skipped ${countText(count, "key")} with a lease and another value in the store: ${first}${count > 1 ? ` and ${count - 1} more` : ""}`,
      "to write the values anyway, import with --leases ignore; to leave existing keys as they are, use --ignore-existing",
    );
}

export function namespaceOf({ options }: Connected): string {
  return Buffer.from(options.namespace ?? "").toString();
}

function resumeText({ path }: PlanFile, flags: readonly Word[] = []): string {
  return commandText("resume", path, ...flags);
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}
