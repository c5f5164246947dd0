/**
 * Runs the `rollback` command: shows the planned changes, asks for confirmation, applies them, and reports
 * what was written.
 */

import type { MetaStoreError } from "../../client/index.ts";
import { countText, hexId } from "../../lib/text/format.ts";
import { callReport, isTooLarge } from "../errors/error-report.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { ExplainedError } from "../errors/explained-error.ts";
import { toJsonField, toLine } from "../output/escape.ts";
import { ListPrinter } from "../output/list-printer.ts";
import type { Output } from "../output/output.ts";
import type { Confirmation } from "../terminal/confirm.ts";
import { withProgress } from "../terminal/progress.ts";
import { differenceRecord, diffText } from "./differences.ts";
import { type Action, isWrite, type Rollback, type Step } from "./rollback.ts";

/** Maximum number of keys that are listed above the confirmation prompt. */
const shownStepsMax = 20;
/** Maximum length of a value that is shown above the confirmation prompt, in bytes. */
const shownValueBytes = 24;

type Counts = Record<Action, number>;

interface Plan {
  readonly counts: Counts;
  readonly transactions: number;
  /**
   * One line of text for each of the first keys that a rollback would write or skip, shown above the
   * confirmation prompt.
   */
  readonly lines: readonly string[];
}

const noCounts = (): Counts => ({ put: 0, delete: 0, leaseGone: 0, conflict: 0 });

/**
 * Implements `rollback --dry-run`: prints the changes that the rollback would make as a diff, and writes
 * nothing to the store.
 */
export async function previewRollback(rollback: Rollback, out: Output): Promise<void> {
  const printer = new ListPrinter(out, "changes");
  const style = { from: rollback.base, to: rollback.to, isColored: out.isColored };
  const plan = await readPlan(rollback, out, async (step) => {
    const { type: _, ...record } = differenceRecord(step);
    if (out.isJson) await printer.add({ action: step.action, ...record }, "");
    else if (isWrite(step)) await out.bytes(diffText(step, style));
    else out.notice(stepLine(step));
  });
  await printer.end({ ...summaryRecord(rollback, plan, plan.counts), dryRun: true });
  const atomicity =
    plan.transactions > 1 ? ` It would not be atomic: it needs ${plan.transactions} transactions.` : "";
  if (!out.isJson)
    out.notice(`Dry run. The rollback would ${actionText(rollback, plan.counts)}.${atomicity}`);
}

/**
 * Works out the changes of a rollback, calls `ask` to have the user confirm them unless there is nothing to
 * write, and applies them.
 * @throws CommandError (exit code 6) if a concurrent change prevented the rollback or a part of it.
 */
export async function runRollback(
  rollback: Rollback,
  out: Output,
  ask: (question: Omit<Confirmation, "yes">) => Promise<void>,
): Promise<void> {
  const plan = await readPlan(rollback, out);
  if (plan.transactions > 1) {
    out.notice(`This rollback is not atomic: it needs ${plan.transactions} transactions.`);
    out.notice(`If it is interrupted, ${resumeHint(rollback)}.`);
  }
  if (plan.transactions > 0) await ask({ action: actionText(rollback, plan.counts), details: plan.lines });
  const printer = new ListPrinter(out, "changes");
  const counts = noCounts();
  try {
    await withProgress(out, "rolling back", async (progress) => {
      progress.total = Object.values(plan.counts).reduce((sum, count) => sum + count);
      for await (const step of applyPlan(rollback, plan)) {
        counts[step.action] += 1;
        if (out.isTerminal) progress.clear();
        const { action, key } = step;
        await printer.add({ action, ...toJsonField("key", key) }, `${actionWords[action]}\t${toLine(key)}`);
        if (!out.isTerminal) progress.advance();
      }
    });
  } catch (error) {
    throw error instanceof Error && "etcdCode" in error
      ? failure(error as MetaStoreError, rollback, plan, counts)
      : error;
  }
  await printer.end({
    ...summaryRecord(rollback, plan, counts),
    revision: rollback.committedRevision ?? null,
  });
  if (!out.isJson) out.notice(resultText(rollback, counts));
  if (counts.conflict === 0) return;
  throw conflictError(
    `skipped ${countText(counts.conflict, "key")} that changed after the rollback began`,
    'inspect the skipped keys with "metastore history KEY"; a new rollback without --resume would overwrite them',
  );
}

async function readPlan(
  rollback: Rollback,
  out: Output,
  onStep?: (step: Step) => Promise<void>,
): Promise<Plan> {
  const counts = noCounts();
  const lines: string[] = [];
  let [transactions, unlisted] = [0, 0];
  await withProgress(out, "comparing", async (progress) => {
    for await (const group of rollback.groups((keys) => progress.advance(keys))) {
      if (isWrite(group[0]!)) transactions += 1;
      for (const step of group) {
        counts[step.action] += 1;
        if (lines.length < shownStepsMax) lines.push(stepLine(step));
        else unlisted += 1;
        if (onStep) progress.clear();
        await onStep?.(step);
      }
    }
  });
  if (unlisted > 0) lines.push(`... and ${unlisted} more; --dry-run shows the whole plan`);
  return { counts, transactions, lines };
}

/**
 * Computes the changes of a rollback again, since they are not kept in memory, and applies them. Yields a key
 * only when it is certain that the key was written or skipped.
 */
async function* applyPlan(rollback: Rollback, plan: Plan): AsyncGenerator<Step, void, undefined> {
  for await (const group of rollback.groups()) {
    if (!isWrite(group[0]!)) yield* group;
    else if (plan.transactions > 1) yield* rollback.apply(group);
    else if (await rollback.applyAtomically(group)) yield* group;
    else {
      throw conflictError(
        "a key changed or a lease ended after the plan was made; nothing was written",
        "run the command again to see a new plan",
      );
    }
  }
}

/**
 * Returns the error to report when a request of `rollback` fails. If keys may have been written or the
 * request was too large, the error says how much was written and how to continue.
 */
function failure(error: MetaStoreError, rollback: Rollback, plan: Plan, counts: Counts): Error {
  const written = counts.put + counts.delete;
  const isUnknown = error.outcome === "unknown";
  const isOversized = error.etcdCode === "tooManyOps" || isTooLarge(error);
  if (written === 0 && !isUnknown && !isOversized) return error;
  const planned = countText(plan.counts.put + plan.counts.delete, "key");
  const unknown = isUnknown
    ? "; the outcome of the last transaction is unknown, so it may have been applied"
    : "";
  let hint = resumeHint(rollback);
  if (isOversized) hint += " and a smaller --batch";
  if (error.etcdCode === "compacted")
    hint = "restore the remaining keys from a backup, because the rollback cannot be resumed";
  return new ExplainedError(error, {
    message: `the rollback stopped: ${callReport(error).message}`,
    why: `${written} of ${planned} were confirmed as rolled back${unknown}`,
    hint,
    ...(written > 0 && { outcome: "unknown", retryable: false }),
  });
}

function conflictError(message: string, hint: string): CommandError {
  return new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
}

function resumeHint({ to, base }: Rollback): string {
  return `repeat the command with --resume ${to}..${base}`;
}

function summaryRecord({ to, base }: Rollback, { transactions }: Plan, counts: Counts) {
  return { toRevision: to, baseRevision: base, atomic: transactions <= 1, counts };
}

const actionWords: Record<Action, string> = {
  put: "PUT",
  delete: "DELETE",
  leaseGone: "LEASE-GONE",
  conflict: "CONFLICT",
};

function stepLine({ action, key, before, after }: Step): string {
  const name = toLine(key);
  if (action === "conflict") return `skip    ${name}: it changed after the rollback began`;
  if (action === "leaseGone") return `skip    ${name}: its lease ${hexId(after!.lease)} no longer exists`;
  if (!after) return `delete  ${name}`;
  if (!before) return `create  ${name}: ${shortText(after.value)}`;
  return `update  ${name}: ${shortText(before.value)} -> ${shortText(after.value)}`;
}

function shortText(value: Buffer): string {
  return value.length > shownValueBytes ? `(${value.length} bytes)` : `"${toLine(value)}"`;
}

function actionText({ to }: Rollback, counts: Counts): string {
  return `restore ${countText(counts.put, "key")} from revision ${to} and delete ${countText(counts.delete, "key")}`;
}

function resultText({ to, committedRevision }: Rollback, counts: Counts): string {
  const written =
    committedRevision === undefined
      ? "Nothing was written."
      : `Restored ${countText(counts.put, "key")} from revision ${to} and deleted ${countText(counts.delete, "key")}, ending at revision ${committedRevision}.`;
  return counts.leaseGone === 0
    ? written
    : `${written} Skipped ${countText(counts.leaseGone, "key")} whose lease no longer exists.`;
}
