/**
 * Implements `log --auth` and `undo --auth`, which list and undo the changes to users and roles. This file prints, asks and
 * writes. The rules of the undo are in auth-plan.ts.
 */

import {
  type AuthClient,
  type GrantedPermission,
  KeyRange,
  type MetaStoreClient,
} from "../../client/index.ts";
import { keySetOf } from "../../history/index.ts";
import { fromBytes, fromUtf8 } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText, type Word } from "../../lib/text/command-text.ts";
import { countText } from "../../lib/text/format.ts";
import { type Command, chooseNote, commandFor, type Filter, testOf } from "../../undo/index.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { startOperation } from "../cli/operation.ts";
import { toLine } from "../cli/output/escape.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { Output } from "../cli/output/output.ts";
import { authorText, noteText } from "../cli/output/stamp-text.ts";
import { confirm } from "../cli/terminal/confirm.ts";
import { type AuthChange, type Difference, type Entry, lacking, readAuthChanges } from "./auth-changes.ts";
import { type AuthPlan, planAuthUndo } from "./auth-plan.ts";
import { relativeFlagOf, sameCommandText, type Tokens, unattendedError } from "./relative-time.ts";
import { originWordsOf } from "./selection-arguments.ts";

const namesHint = (): string =>
  `names have the form user/NAME or role/NAME; "${commandText("log", ["--auth"])}" lists the changes`;

/** Prints the selected changes, newest first. */
export async function logAuth(
  client: MetaStoreClient,
  filter: Filter,
  out: Output,
  limit = 0,
): Promise<void> {
  const { changes, startMs, status } = await readAuthChanges(client);
  const selected = selectChanges(changes, filter, status.isEnabled).reverse();
  const list = new ListPrinter(out, "changes");
  for (const { stamp, ...change } of selected.slice(0, limit || undefined)) {
    const fields = [stamp.time ?? "-", authorText(stamp), noteText(stamp) || "-", differenceText(change)];
    await list.add({ ...stamp, ...differenceRecord(change) }, fields.join("\t"));
  }
  await list.end({ more: limit > 0 && selected.length > limit });
  reportStart(out, filter, startMs);
  out.remark(
    selected.length === 0
      ? "no changes found"
      : "if all of these are the mistake, run undo with the same arguments",
  );
}

/** Returns the operation that marks a client's writes as those of an undo, or undefined if the server is etcd. */
export async function startAuthUndo(client: MetaStoreClient): Promise<string | undefined> {
  const operation = await startOperation(client);
  // Changes to users and roles have no revisions by which the stamp could name them.
  return operation && `${operation}:auth`;
}

/**
 * Undoes the selected changes.
 * @param client - A client with the operation from {@link startAuthUndo}.
 * @param defaultNote - The note of the client's writes without `--message`. The note identifies those of an interrupted run.
 * @throws CommandError (exit code 6) after the writes if an entry has a conflict.
 */
export async function undoAuth(
  client: MetaStoreClient,
  filter: Filter,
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
  const { changes, startMs, current, status } = await readAuthChanges(client);
  reportStart(out, filter, startMs);
  const matching = selectChanges(changes, filter, status.isEnabled);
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
      `select fewer changes with --since, --by, --deleted or a name; ${namesHint()}`,
    );
  }
  const relativeFlag = relativeFlagOf(flags.raw);
  const includesUndo = plan.undoneStamps.some(({ undoes }) => undoes !== undefined);
  if (relativeFlag !== undefined && includesUndo) {
    throw new UsageError(
      `${relativeFlag} selects the changes of an earlier undo, so it could bring back what that undo took back; nothing was written`,
      `find the mistake with "${commandText("log", ["--auth"])}", and select it with the time that it prints`,
    );
  }
  const fixed = commandWithTimes(filter, [...selected]);
  const again = sameCommandText(fixed, flags.raw);
  const rejection = unattendedError(flags.raw, fixed);
  const isDryRun = flags["dry-run"] || rejection !== undefined;
  if (plan.steps.length > 0 && !isDryRun) {
    await confirmPlan(plan, flags.yes);
    await assertUnchanged(client.auth, status.revision, again);
    await writeSteps(client.auth, plan.steps, (name) =>
      out.notice(`Stopped at ${name}. To finish the undo, run: ${again}`),
    );
  }
  await (out.isJson ? out.json(planRecord(plan, isDryRun)) : printResult(out, plan, filter, isDryRun));
  if (rejection !== undefined) throw rejection;
  if (plan.conflicts.size > 0 && !isDryRun) {
    throw conflictError(
      `skipped ${conflictTexts(plan).join("; ")}`,
      `the later changes were kept; see them with "${commandText("log", ["--auth"])}"`,
    );
  }
}

/** Returns a command that selects the same changes at any later time. It has times, because these changes have no revisions. */
function commandWithTimes(filter: Filter, selected: readonly AuthChange[]): Command {
  const [since, until] = [selected[0]?.stamp.time, selected.at(-1)?.stamp.time];
  const period: Word[] =
    since && until
      ? [
          ["--since", since],
          ["--until", until],
        ]
      : [];
  return commandFor(filter, "undo", ["--auth"], ...period, ...originWordsOf(filter));
}

/** Returns the changes that the selection includes, oldest first. */
function selectChanges(changes: readonly AuthChange[], filter: Filter, isAuthEnabled: boolean): AuthChange[] {
  const { prefixes = [], since, until, isDeletionsOnly } = filter;
  const period = { from: 0, to: 0, sinceMs: since?.getTime(), untilMs: until?.getTime() };
  const includes = testOf({
    ...filter,
    ...period,
    keys: keySetOf(filter),
    only: isDeletionsOnly ? "delete" : undefined,
  });
  // The name of a user or role selects no longer names.
  const isNamed = (key: string) =>
    prefixes.length === 0 ||
    prefixes.some((name) => key === name || (name.endsWith("/") && key.startsWith(name)));
  return changes.filter(({ name, after, stamp }) => {
    // The server does not filter these changes. With authentication, --by must not select a name that a client only claimed.
    const { unverifiedName: _, ...verifiedStamp } = stamp;
    const key = fromUtf8(name);
    return (
      isNamed(key) && includes({ key, revision: 0, after, stamp: isAuthEnabled ? verifiedStamp : stamp })
    );
  });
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

async function writeSteps(
  auth: AuthClient,
  steps: readonly Difference[],
  onStop: (name: string) => void,
): Promise<void> {
  for (const step of steps) {
    try {
      await (step.name.startsWith("role/") ? writeRole(auth, step) : writeUser(auth, step));
    } catch (error) {
      onStop(step.name);
      throw error;
    }
  }
}

async function writeRole(auth: AuthClient, { name, before, after }: Difference): Promise<void> {
  const role = bareName(name);
  if (after === undefined) {
    await auth.roleDelete(role);
    return;
  }
  if (before === undefined) await auth.roleAdd(role);
  const revoked = lacking(before, after).flatMap((grant) => before?.grants.get(grant) ?? []);
  const revokedRanges = new Map(revoked.map(rangeOf).map((range) => [JSON.stringify(range), range]));
  for (const range of revokedRanges.values()) await auth.roleRevokePermission(role, range);
  for (const [grant, permission] of after.grants) {
    if (permission === undefined) continue;
    const range = rangeOf(permission);
    // A revocation takes every permission for its range, so the wanted permissions for that range are granted again.
    const isHeld = before?.grants.has(grant) && !revokedRanges.has(JSON.stringify(range));
    if (!isHeld) await auth.roleGrantPermission(role, permission.type, range);
  }
}

async function writeUser(auth: AuthClient, { name, before, after }: Difference): Promise<void> {
  const user = bareName(name);
  if (after === undefined) {
    await auth.userDelete(user);
    return;
  }
  // Whether a user has a password is fixed when the user is added. To change that, the user is removed and added again.
  const kept = hasPassword(before) === hasPassword(after) ? before : undefined;
  if (kept !== before) await auth.userDelete(user);
  const { passwordHash } = after;
  if (kept === undefined) await auth.userAddWithHash(user, passwordHash);
  for (const role of lacking(after, kept)) await auth.userGrantRole(user, bareName(role));
  for (const role of lacking(kept, after)) await auth.userRevokeRole(user, bareName(role));
  if (kept !== undefined && passwordHash !== undefined && passwordHash !== kept.passwordHash)
    await auth.userChangeHash(user, passwordHash);
}

/** Returns the name of an entry without `user/` or `role/`. */
function bareName(entryName: string): string {
  return entryName.slice(entryName.indexOf("/") + 1);
}

function rangeOf({ key, rangeEnd }: GrantedPermission): KeyRange {
  return new KeyRange(fromBytes(key), fromBytes(rangeEnd));
}

function hasPassword(user: Entry | undefined): boolean {
  return user?.passwordHash !== undefined;
}

async function printResult(out: Output, plan: AuthPlan, filter: Filter, isDryRun: boolean): Promise<void> {
  for (const line of planLines(plan)) await out.line(line);
  if (plan.steps.length > 0) {
    const outcome = isDryRun ? "Dry run, nothing was written." : "The changes above are written.";
    out.notice(`${authorsLine(plan)} ${outcome}`);
  } else if (plan.conflicts.size === 0) {
    const hint = filter.isDeletionsOnly ? "" : " To undo only removals, add --deleted.";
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

/** Describes a difference without its password hashes. */
function differenceRecord({ name, before, after, holders }: Difference) {
  return {
    type: before === undefined ? "created" : after === undefined ? "deleted" : "changed",
    name,
    password: after?.passwordHash !== undefined && after.passwordHash !== before?.passwordHash,
    granted: lacking(after, before),
    revoked: lacking(before, after),
    users: holders,
  };
}

function differenceText(difference: Difference): string {
  const { type, name, password, granted, revoked, users } = differenceRecord(difference);
  // The text of a permission is already escaped.
  const grantText = name.startsWith("role/") ? String : escaped;
  const parts = [
    ...(password ? ["password set"] : []),
    ...granted.map((grant) => `+${grantText(grant)}`),
    ...revoked.map((grant) => `-${grantText(grant)}`),
    ...users.map((user) => `taken from ${escaped(user)}`),
  ];
  return `${type} ${escaped(name)}${parts.length > 0 ? ` (${parts.join(", ")})` : ""}`;
}

function escaped(text: string): string {
  return toLine(Buffer.from(text));
}

/** Says so if the selection reaches further back than the recorded changes. */
function reportStart(out: Output, { since }: Filter, startMs: number): void {
  if (startMs <= (since?.getTime() ?? 0)) return;
  out.notice(
    `The changes to users and roles from before ${new Date(startMs).toISOString()} are no longer kept.`,
  );
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}
