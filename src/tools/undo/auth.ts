/** Implements `log --auth` and `revert --auth`, which list and undo the changes to users and roles. See DESIGN.md. */

import {
  type AuthClient,
  type GrantedPermission,
  KeyRange,
  type MetaStoreClient,
} from "../../client/index.ts";
import { fromBytes, fromUtf8 } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { countText } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { toLine } from "../cli/output/escape.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { Output } from "../cli/output/output.ts";
import { authorText, noteText } from "../cli/output/stamp-text.ts";
import { confirm } from "../cli/terminal/confirm.ts";
import {
  type AuthChange,
  type Difference,
  differencesOf,
  type Entries,
  type Entry,
  holdersOf,
  isSame,
  lacking,
  readAuthChanges,
  withGrants,
} from "./auth-changes.ts";
import type { Selection } from "./selection.ts";

/** The last selected changes of an entry, each of which continues from the result of the one before. */
interface Run {
  wanted: Entry | undefined;
  result: Entry | undefined;
  readonly authors: Set<string>;
  /** The users from which the run has taken this role by removing it. */
  readonly holders: Set<string>;
  /** True if the entry has a later change that is not from this revert. */
  isChangedLater?: boolean;
}

const NAMES_HINT = 'names have the form user/NAME or role/NAME; "metastore log --auth" lists the changes';

/** Prints the selected changes, newest first. */
export async function logAuth(
  client: MetaStoreClient,
  selection: Selection,
  out: Output,
  limit = 0,
): Promise<void> {
  const { changes, startMs } = await readAuthChanges(client);
  const selected = changes.filter((change) => isSelected(selection, change)).reverse();
  const list = new ListPrinter(out, "changes");
  for (const { stamp, ...change } of selected.slice(0, limit || undefined)) {
    const fields = [stamp.time ?? "-", authorText(stamp), noteText(stamp) || "-", differenceText(change)];
    await list.add({ ...stamp, ...differenceRecord(change) }, fields.join("\t"));
  }
  await list.end({ more: limit > 0 && selected.length > limit });
  reportStart(out, selection, startMs);
  out.remark(
    selected.length === 0
      ? "no changes found"
      : "if all of these are the mistake, run revert with the same arguments",
  );
}

/**
 * Undoes the selected changes.
 * @param note - The note of the client's writes. It identifies those of an interrupted run of the same command.
 * @throws CommandError (exit code 6) after the writes if an entry has a conflict.
 */
export async function revertAuth(
  client: MetaStoreClient,
  selection: Selection,
  out: Output,
  flags: { readonly "dry-run": boolean; readonly yes: boolean },
  note: string,
): Promise<void> {
  const { auth } = client;
  const { changes, startMs, current, status } = await readAuthChanges(client);
  reportStart(out, selection, startMs);
  const runs = lastRuns(changes, selection, note);
  if (runs.size === 0)
    throw new CommandError(
      "NOT_FOUND",
      exitCode.notFound,
      "no change to a user or role is selected",
      NAMES_HINT,
    );

  const { target, conflicts } = planAuth(runs, current);
  if (status.isEnabled && !target.get("user/root")?.grants.has("role/root")) {
    throw new UsageError(
      "the selected changes include the setup of the user root, which authentication needs",
      `select fewer changes with --since, --by, --deleted or a name; ${NAMES_HINT}`,
    );
  }
  const steps = differencesOf(current, target).sort(
    (left, right) => Number(!left.after) - Number(!right.after),
  );
  const undone = [...runs].filter(([name, { holders }]) =>
    steps.some((step) => step.name === name || holders.has(step.name)),
  );
  const authors = [...new Set(undone.flatMap(([, run]) => [...run.authors]))];
  const authorsLine = `Undoes the changes of ${authors.map((author) => (author === "-" ? "an unknown author" : author)).join(", ")}.`;
  const skips = [...conflicts].map(([name, reason]) => toLine(Buffer.from(`${name}: ${reason}`)));
  const lines = [...steps.map(differenceText), ...skips.map((skip) => `skipped ${skip}`)];
  if (steps.length > 0 && !flags["dry-run"]) {
    const action = `make ${countText(steps.length, "change")} to users and roles`;
    await confirm({ action, details: [...lines, authorsLine], yes: flags.yes });
    await confirm({
      action: `undo the changes of ${authors.length} different authors`,
      yes: flags.yes || authors.length < 2,
    });
    if ((await auth.status()).revision !== status.revision)
      throw conflictError(
        "another client has changed users or roles meanwhile; nothing was written",
        "run the command again",
      );
    for (const step of steps) {
      await writeStep(auth, step).catch((error) => {
        out.notice(`Stopped at ${step.name}. To finish the revert, run the same command again.`);
        throw error;
      });
    }
  }
  if (out.isJson) {
    const skipped = [...conflicts].map(([name, reason]) => ({ name, reason }));
    await out.json({
      changes: steps.map(differenceRecord),
      conflicts: skipped,
      authors,
      dryRun: flags["dry-run"] === true,
    });
  } else {
    for (const line of lines) await out.line(line);
    if (steps.length > 0)
      out.notice(
        `${authorsLine} ${flags["dry-run"] ? "Dry run, nothing was written." : "The changes above are written."}`,
      );
    if (lines.length === 0)
      out.notice(
        "Nothing to revert: the users and roles are as they were before the selected changes. To undo only removals, add --deleted.",
      );
  }
  if (skips.length > 0 && !flags["dry-run"])
    throw conflictError(
      `skipped ${skips.join("; ")}`,
      'the later changes were kept; see them with "metastore log --auth"',
    );
}

function isSelected(selection: Selection, change: AuthChange): boolean {
  const period = { sinceMs: selection.since?.getTime(), untilMs: selection.at?.getTime() };
  return selection.keys.has(fromUtf8(change.name)) && selection.includes(change, period);
}

function lastRuns(changes: readonly AuthChange[], selection: Selection, note: string): Map<string, Run> {
  const runs = new Map<string, Run>();
  const removedHashes = new Map<string, string | undefined>();
  for (const change of changes) {
    const { name, before, after, stamp, holders } = change;
    let run: Run | undefined;
    if (isSelected(selection, change)) {
      run = runs.get(name);
      if (run === undefined || !isSame(run.result, before))
        run = { wanted: before, result: after, authors: new Set(), holders: new Set() };
      run.result = after;
      run.isChangedLater = false;
      run.authors.add(authorText(stamp));
      runs.set(name, run);
    } else {
      const own = runs.get(name);
      const taken = lacking(before, after);
      // Other reverts can have the same note, but this one takes nothing away that it wants.
      const isAgainst =
        own?.wanted && (after === undefined || taken.some((each) => own.wanted!.grants.has(each)));
      if (own && (stamp.note !== note || isAgainst)) own.isChangedLater = true;
      const isOtherUser = before === undefined && after!.passwordHash !== removedHashes.get(name);
      for (const role of isOtherUser ? runs.keys() : taken) runs.get(role)?.holders.delete(name);
    }
    if (after === undefined) removedHashes.set(name, before!.passwordHash);
    // The loss of a removed role belongs to the run of the role, and does not interrupt the run of a user.
    for (const holder of holders) {
      const own = runs.get(holder);
      if (!lacking(own?.result, own?.wanted).includes(name)) run?.holders.add(holder);
      if (own)
        [own.wanted, own.result] = [withGrants(own.wanted, [], [name]), withGrants(own.result, [], [name])];
    }
  }
  return runs;
}

/** Returns the state in which the runs are undone, and the reason for each entry that cannot be restored completely. */
function planAuth(runs: ReadonlyMap<string, Run>, current: Entries) {
  const target = new Map(current);
  const conflicts = new Map<string, string>();
  const set = (name: string, entry: Entry | undefined) =>
    entry ? target.set(name, entry) : target.delete(name);
  const regrants = new Map<string, string[]>();
  // Roles sort before users.
  for (const name of [...runs.keys()].sort()) {
    const run = runs.get(name)!;
    const wanted = withGrants(run.wanted, regrants.get(name) ?? []);
    const now = current.get(name);
    const isUndoable = run.isChangedLater
      ? [run.wanted, wanted].some((state) => isSame(now, state))
      : isBetween(now, run.result, wanted);
    if (isUndoable) set(name, wanted);
    else if (!isSame(run.wanted, run.result)) conflicts.set(name, "it was changed again later");
    if (wanted && target.has(name) && !conflicts.has(name))
      for (const holder of run.holders) regrants.set(holder, [...(regrants.get(holder) ?? []), name]);
  }
  for (const [name, roles] of regrants) set(name, withGrants(target.get(name), roles));
  for (const [name, entry] of current) {
    const holders = target.has(name) ? [] : holdersOf(target, name);
    if (holders.length === 0) continue;
    target.set(name, entry);
    conflicts.set(name, `it is still granted to ${holders.join(", ")}`);
  }
  for (const [name, entry] of target) {
    // The role root can be granted without existing.
    const missing = lacking(entry, current.get(name)).filter(
      (role) => role !== "role/root" && !target.has(role),
    );
    if (missing.length === 0 || name.startsWith("role/")) continue;
    set(name, withGrants(entry, [], missing));
    conflicts.set(name, `it cannot get the removed ${missing.join(", ")}`);
  }
  return { target, conflicts };
}

/** Returns whether an entry is in one of two states, or in a state that an interrupted revert leaves between them. */
function isBetween(entry: Entry | undefined, from: Entry | undefined, to: Entry | undefined): boolean {
  if (entry === undefined) return from === undefined || to === undefined;
  return (
    [from, to].some((each) => each !== undefined && each.passwordHash === entry.passwordHash) &&
    lacking(entry, from).every((grant) => to?.grants.has(grant)) &&
    lacking(from, entry).every((grant) => !to?.grants.has(grant))
  );
}

async function writeStep(auth: AuthClient, { name, before, after }: Difference): Promise<unknown> {
  const idOf = (entryName: string): string => entryName.slice(entryName.indexOf("/") + 1);
  const id = idOf(name);
  if (name.startsWith("role/")) {
    if (after === undefined) return auth.roleDelete(id);
    if (before === undefined) await auth.roleAdd(id);
    // A revocation takes every permission for its range, and a grant that the role has already changes nothing.
    const rangeOf = ({ key, rangeEnd }: GrantedPermission) =>
      new KeyRange(fromBytes(key), fromBytes(rangeEnd));
    const revoked = lacking(before, after).map((grant) => rangeOf(before!.grants.get(grant)!));
    const ranges = new Map(revoked.map((range) => [JSON.stringify(range), range]));
    for (const range of ranges.values()) await auth.roleRevokePermission(id, range);
    for (const [grant, permission] of after.grants) {
      const range = rangeOf(permission!);
      if (!before?.grants.has(grant) || ranges.has(JSON.stringify(range)))
        await auth.roleGrantPermission(id, permission!.type, range);
    }
    return;
  }
  if (after === undefined) return auth.userDelete(id);
  // Whether a user has a password is fixed when the user is added.
  const kept =
    (before?.passwordHash === undefined) === (after.passwordHash === undefined) ? before : undefined;
  if (kept !== before) await auth.userDelete(id);
  if (kept === undefined) await auth.userAddWithHash(id, after.passwordHash);
  for (const role of lacking(after, kept)) await auth.userGrantRole(id, idOf(role));
  for (const role of lacking(kept, after)) await auth.userRevokeRole(id, idOf(role));
  return kept && kept.passwordHash !== after.passwordHash && auth.userChangeHash(id, after.passwordHash!);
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
  const escaped = (text: string): string => toLine(Buffer.from(text));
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

function reportStart(out: Output, { since }: Selection, startMs: number): void {
  if (startMs <= (since?.getTime() ?? 0)) return;
  out.notice(
    `The changes to users and roles from before ${new Date(startMs).toISOString()} are no longer kept.`,
  );
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}
