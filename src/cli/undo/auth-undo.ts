/** Undoes changes to users and roles. This file prints and asks, and the engine makes the plan. */

import type { AuthClient, MetaStoreClient } from "../../client/index.ts";
import type { AuthChange, Entries } from "../../history/index.ts";
import { splitOperation } from "../../lib/api/stamp.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText, type Word } from "../../lib/text/command-text.ts";
import { countText } from "../../lib/text/format.ts";
import {
  type AuthPlan,
  authIdOf,
  type Command,
  chooseNote,
  commandFor,
  lacking,
  originWordsOf,
  planAuthUndo,
} from "../../undo/index.ts";
import type { Connected } from "../framework/connected.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { startOperation } from "../framework/operation.ts";
import type { Output } from "../framework/output/output.ts";
import { authorText } from "../framework/output/stamp-text.ts";
import { confirm } from "../framework/terminal/confirm.ts";
import { readAuthChanges } from "./auth-reader.ts";
import { reportStart, selectAuthChanges } from "./auth-selection.ts";
import { bareName, differenceRecord, differenceText, escaped } from "./auth-text.ts";
import { writeAuthSteps } from "./auth-writer.ts";
import { relativeFlagOf, sameCommandText, type Tokens, unattendedError } from "./relative-time.ts";
import type { CliChoice } from "./selection-arguments.ts";

const namesHint = (): string =>
  `names have the form user/NAME or role/NAME; "${commandText("log", ["--auth"])}" lists the changes`;

/** Returns the operation that marks a client's writes as those of an undo, or undefined if the server is etcd. */
export async function startAuthUndo(client: MetaStoreClient): Promise<string | undefined> {
  const operation = await startOperation(client);
  // Changes to users and roles have no revisions by which the stamp could name them.
  return operation && `${operation}:auth`;
}

/**
 * Undoes the selected changes.
 * @param connected - A client with the operation from {@link startAuthUndo}.
 * @param defaultNote - The note of the client's writes without `--message`. The note identifies those of an interrupted run.
 * @throws CommandError (exit code 6) after the writes if an entry has a conflict, or with exit code 8 if a password has expired.
 */
export async function undoAuth(
  { client, options }: Connected,
  choice: CliChoice,
  out: Output,
  flags: {
    readonly "dry-run": boolean;
    readonly yes: boolean;
    readonly message: string | undefined;
    readonly raw: Tokens;
  },
  defaultNote: string,
): Promise<void> {
  const note = flags.message ?? defaultNote;
  const { filter, authIds = [] } = choice;
  const isById = authIds.length > 0;
  const history = await readAuthChanges(client);
  const { changes, current, status } = history;
  reportStart(out, choice, history);
  const matching = selectAuthChanges(history, choice);
  const notesOf = (list: readonly AuthChange[]) => new Set(list.map(({ stamp }) => stamp.note ?? ""));
  const ordinary = matching.filter(({ stamp }) => stamp.undoes === undefined);
  const chosenNote = filter.note && chooseNote(filter.note, notesOf(matching), notesOf(ordinary));
  const selected = new Set(
    matching.filter(({ stamp }) => chosenNote === undefined || stamp.note === chosenNote),
  );
  if (selected.size === 0) {
    throw new CommandError(
      "NOT_FOUND",
      exitCode.notFound,
      "no change to a user or role is selected",
      namesHint(),
    );
  }
  const plan = planAuthUndo({ changes, selected, current, note });
  if (status.isEnabled && !plan.hasRootUser) {
    throw new UsageError(
      "the selected changes include the setup of the user root, which authentication needs",
      isById
        ? "leave out the entries that add the user root or grant it the role root"
        : `select fewer changes with --since, --by, --deleted or a name; ${namesHint()}`,
    );
  }
  const relativeFlag = relativeFlagOf(flags.raw);
  const includesUndo = plan.undoneStamps.some(({ undoes }) => undoes !== undefined);
  if (relativeFlag !== undefined && includesUndo && !isById) {
    throw new UsageError(
      `${relativeFlag} selects the changes of an earlier undo, so it could bring back what that undo took back; nothing was written`,
      `find the mistake with "${commandText("log", ["--auth"])}", and pass its ID`,
    );
  }
  const fixed = fixedCommandOf(choice, [...selected]);
  const again = sameCommandText(fixed, flags.raw);
  const rejection = unattendedError(flags.raw, fixed);
  const isDryRun = flags["dry-run"] || rejection !== undefined;
  let undoId: string | undefined;
  if (plan.steps.length > 0 && !isDryRun) {
    await confirmPlan(plan, flags.yes);
    await assertUnchanged(client.auth, status.revision, again);
    const revision = await writeAuthSteps(client.auth, plan.steps, (name) =>
      out.notice(`Stopped at ${name}. To finish the undo, run: ${again}`),
    );
    const { operation } = splitOperation(options.operation);
    if (operation !== undefined && revision !== undefined) undoId = authIdOf(revision, operation);
  }
  if (out.isJson) await out.json({ ...planRecord(plan, isDryRun), ...(undoId && { undoId }) });
  else {
    await printResult(out, plan, isDryRun, !isById && !filter.isDeletionsOnly);
    if (undoId !== undefined) out.notice(`To undo this: ${commandText("undo", undoId)}`);
  }
  if (rejection !== undefined) throw rejection;
  if (plan.expired.size > 0 && !isDryRun) throw expiredError(plan, current);
  if (plan.conflicts.size > 0 && !isDryRun) {
    throw conflictError(
      `skipped ${conflictTexts(plan).join("; ")}`,
      `the later changes were kept; to undo them too, add their IDs from "${commandText("log", ["--auth"])}"`,
    );
  }
}

/** Returns a command that selects the same changes at any later time. It has IDs or times, because these changes have no revisions. */
function fixedCommandOf({ filter, authIds = [] }: CliChoice, selected: readonly AuthChange[]): Command {
  const needsPeriod = authIds.length === 0 || (filter.since ?? filter.until) !== undefined;
  const [since, until] = [selected[0]?.stamp.time, selected.at(-1)?.stamp.time];
  const period: Word[] =
    needsPeriod && since && until
      ? [
          ["--since", since],
          ["--until", until],
        ]
      : [];
  return commandFor(
    filter,
    "undo",
    ...(authIds.length > 0 ? authIds : [["--auth"] as const]),
    ...period,
    ...originWordsOf(filter),
  );
}

/** Shows the plan and asks. It asks again if there are several authors, because the selection is then probably too wide. */
async function confirmPlan(plan: AuthPlan, yes: boolean): Promise<void> {
  const action = `make ${countText(plan.steps.length, "change")} to users and roles`;
  await confirm({ action, details: [...planLines(plan), authorsLine(plan)], yes });
  const authorCount = authorsOf(plan).length;
  await confirm({
    action: `undo the changes of ${authorCount} different authors`,
    yes: yes || authorCount < 2,
  });
}

/** Checks that the plan is still valid. The auth API has no conditional writes, so this is the only check. */
async function assertUnchanged(auth: AuthClient, plannedRevision: number, again: string): Promise<void> {
  if ((await auth.status()).revision === plannedRevision) return;
  throw conflictError(
    "another client has changed users or roles meanwhile; nothing was written",
    `to plan again, run: ${again}`,
  );
}

async function printResult(
  out: Output,
  plan: AuthPlan,
  isDryRun: boolean,
  suggestsDeleted: boolean,
): Promise<void> {
  for (const line of planLines(plan)) await out.line(line);
  if (plan.steps.length > 0) {
    const outcome = isDryRun ? "Dry run, nothing was written." : "The changes above are written.";
    out.notice(`${authorsLine(plan)} ${outcome}`);
  } else if (plan.conflicts.size === 0) {
    const hint = suggestsDeleted ? " To undo only removals, add --deleted." : "";
    out.notice(`Nothing to undo: the users and roles are as they were before the selected changes.${hint}`);
  }
}

function planRecord(plan: AuthPlan, isDryRun: boolean) {
  return {
    changes: plan.steps.map(differenceRecord),
    conflicts: [...plan.conflicts].map(([name, reason]) => ({ name, reason })),
    authors: authorsOf(plan),
    dryRun: isDryRun,
  };
}

function planLines(plan: AuthPlan): string[] {
  return [...plan.steps.map(differenceText), ...conflictTexts(plan).map((text) => `skipped ${text}`)];
}

function conflictTexts({ conflicts }: AuthPlan): string[] {
  return [...conflicts].map(([name, reason]) => escaped(`${name}: ${reason}`));
}

function authorsOf({ undoneStamps }: AuthPlan): string[] {
  return [...new Set(undoneStamps.map(authorText))];
}

function authorsLine(plan: AuthPlan): string {
  const authors = authorsOf(plan).map((author) => (author === "-" ? "an unknown author" : author));
  return `Undoes the changes of ${authors.join(", ")}.`;
}

/** Returns the error for skipped users whose passwords have expired. Its hint has the commands that restore them by hand. */
function expiredError(plan: AuthPlan, current: Entries): CommandError {
  const commands = [...plan.expired].flatMap(([name, wanted]) => {
    const [user, now] = [bareName(name), current.get(name)];
    // Without this flag, `user add` would take the text after a colon for the password.
    const source: Word[] = user.includes(":") ? [["--new-password-file", "-"]] : [];
    return [
      commandText(now === undefined ? "user add" : "user password", user, ...source),
      ...lacking(wanted, now).map((role) => commandText("user grant", user, bareName(role))),
      ...lacking(now, wanted).map((role) => commandText("user revoke", user, bareName(role))),
    ];
  });
  return new CommandError(
    "OUT_OF_RANGE",
    exitCode.compacted,
    `skipped ${conflictTexts(plan).join("; ")}`,
    `to restore the access with a new password, run: ${commands.join(" && ")}`,
  );
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}
