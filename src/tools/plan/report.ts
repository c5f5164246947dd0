/** Prints a plan, as a diff or above a question, and the report of what has happened to its keys. */

import { isUtf8 } from "node:buffer";
import type { MetaStoreError } from "../../client/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import type { KubernetesObject } from "../../undo/index.ts";
import { toErrorReport } from "../cli/errors/error-report.ts";
import { CommandError, type ExitCode, type ExitWith } from "../cli/errors/exit-codes.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import { keyText, quotedKey, toJsonField, toLine } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { Output } from "../cli/output/output.ts";
import type { Writes } from "../cli/output/undo-hint.ts";
import type { Confirmation } from "../cli/terminal/confirm.ts";
import { unifiedDiff } from "../cli/terminal/unified-diff.ts";
import type { Journal, Outcome } from "./journal.ts";
import { kubernetesObjectOf } from "./kubernetes-object.ts";
import { isWrite, type Plan, type Step } from "./plan.ts";

/** Maximum number of keys with each action that are listed above a question. */
const LISTED_KEYS_MAX = 8;
/** Maximum length of a value's excerpt above a question, and how much of it precedes the first difference. */
const SHOWN_VALUE_CHARACTERS = 40;
const CONTEXT_BYTES = 12;
/** Maximum number of keys that an error message names. */
const NAMED_KEYS_MAX = 5;
/** Width of the action that precedes a key on a terminal. */
const LABEL_COLUMNS = 11;

type Counts = Partial<Record<Outcome, number>>;

/** The JSON field for the number of keys with each outcome. */
const countFields: Record<Outcome, string> = {
  create: "created",
  overwrite: "overwritten",
  delete: "deleted",
  unchanged: "unchanged",
  leased: "leased",
  conflict: "conflicts",
  unknown: "unknown",
  pending: "pending",
};

const DOUBT = "the restored value may be a part of the mistake";

const skipReasons: Partial<Record<Outcome, string>> = {
  leased: "it belongs to the owner of a lease",
  conflict: "it was changed later",
};

export function countsRecord(counts: Counts): JsonRecord {
  return Object.fromEntries(
    Object.entries(countFields).map(([outcome, field]) => [field, counts[outcome as Outcome] ?? 0]),
  );
}

/** Returns a summary such as "2 created, 0 overwritten, 0 deleted, 5 unchanged, 1 skipped (conflict)". */
export function countsText(counts: Counts): string {
  const { create, overwrite, delete: deleted, unchanged, leased, conflict, unknown, pending } = counts;
  return [
    `${create} created, ${overwrite} overwritten, ${deleted} deleted, ${unchanged} unchanged`,
    leased && `${leased} skipped (lease)`,
    conflict && `${conflict} skipped (conflict)`,
    unknown && `${unknown} unknown`,
    pending && `${pending} not written yet`,
  ]
    .filter(Boolean)
    .join(", ");
}

/** Prints the whole plan as a diff, or in JSON with `fields` at the end. */
export async function printPlan(out: Output, plan: Plan, fields: JsonRecord): Promise<void> {
  const list = new ListPrinter(out, "changes");
  for (const step of plan) await (out.isJson ? list.add(stepRecord(step), "") : printDiff(out, step));
  await list.end({ ...countsRecord(plan.counts), atomic: plan.fitsOneTransaction, ...fields });
}

function stepRecord(step: Step): JsonRecord {
  const { action, key, before, after, lease, laterAuthor } = step;
  return {
    action,
    ...toJsonField("key", toBytes(key)),
    ...kubernetesObjectOf(step),
    ...(before !== undefined && toJsonField("prevValue", toBytes(before))),
    ...(after !== undefined && toJsonField("value", toBytes(after))),
    ...(isWrite(action) && lease !== undefined && lease !== "current" && { lease }),
    ...(laterAuthor !== undefined && { laterAuthor }),
  };
}

function printDiff(out: Output, step: Step): Promise<void> {
  if (!isWrite(step.action)) return out.line(stepLine(step));
  const key = toBytes(step.key);
  const object = kubernetesObjectOf(step);
  if (object) return out.line(`${resourceText(step.action, object)}: ${object.name} (${keyText(key)})`);
  if (step.before === step.after)
    return out.line(`Key ${keyText(key)} keeps its value; its lease changes to ${step.lease}`);
  const [before, after] = [step.before, step.after].map((value) =>
    value === undefined ? value : toBytes(value),
  );
  const doubt = step.isWantedSelected ? `Key ${keyText(key)}: ${DOUBT}\n` : "";
  return out.bytes(doubt + unifiedDiff({ key, before, after }, out));
}

/**
 * Returns the question for some steps. It lists keys of every action, so that many creations hide no deletion. For the
 * same reason, it has a line for each resource and namespace of Kubernetes.
 */
export function questionFor(steps: Iterable<Step>, place = ""): Omit<Confirmation, "yes"> {
  const counts: Counts = {};
  const groups = new Map<string, { count: number; readonly lines: string[] }>();
  const resources = new Map<string, { readonly first: string; count: number }>();
  for (const step of steps) {
    counts[step.action] = (counts[step.action] ?? 0) + 1;
    const object = isWrite(step.action) ? kubernetesObjectOf(step) : undefined;
    if (object === undefined) {
      const group = groups.get(step.action) ?? { count: 0, lines: [] };
      if (group.count++ < LISTED_KEYS_MAX) group.lines.push(stepLine(step));
      groups.set(step.action, group);
    } else {
      const text = resourceText(step.action, object);
      const resource = resources.get(text) ?? { first: object.name, count: 0 };
      resource.count++;
      resources.set(text, resource);
    }
  }
  const resourceLines = [...resources].map(
    ([text, { first, count }]) => `${text}: ${first}${count > 1 ? ` and ${count - 1} more` : ""}`,
  );
  const keyLines = Object.keys(countFields).flatMap((action) => {
    const { count = 0, lines = [] } = groups.get(action) ?? {};
    return count > lines.length ? [...lines, `${label(action)}... and ${count - lines.length} more`] : lines;
  });
  const [created, overwritten, deleted] = [counts.create, counts.overwrite, counts.delete].map((count = 0) =>
    countText(count, "key"),
  );
  return {
    action: `create ${created}, overwrite ${overwritten} and delete ${deleted}${place}`,
    details: [...resourceLines.sort(), ...keyLines],
  };
}

function stepLine({ action, key, before, after, laterAuthor, isWantedSelected }: Step): string {
  const start = `${label(action)}${keyText(toBytes(key))}`;
  if (!isWrite(action))
    return `${start}: ${skipReasons[action]}${laterAuthor === undefined ? "" : `, by ${laterAuthor}`}`;
  const values = [before, after].filter((value) => value !== undefined);
  const offset = excerptOffsetOf(before, after);
  return `${start}: ${values.map((value) => excerptOf(value, offset)).join(" -> ")}${isWantedSelected ? ` (${DOUBT})` : ""}`;
}

function resourceText(action: string, { resource, namespace }: KubernetesObject): string {
  return `${label(action)}${resource}${namespace === undefined ? "" : ` in namespace ${namespace}`}`;
}

function label(action: string): string {
  return (isWrite(action) ? action : "skip").padEnd(LABEL_COLUMNS);
}

/** Returns where the excerpts of two values start, so that they show the first difference of two long values. */
function excerptOffsetOf(before = "", after = ""): number {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  return same < SHOWN_VALUE_CHARACTERS / 2 || before === after ? 0 : same - CONTEXT_BYTES;
}

function excerptOf(value: ByteString, offset: number): string {
  const bytes = toBytes(value);
  if (value.length <= SHOWN_VALUE_CHARACTERS) return `"${toLine(bytes)}"`;
  if (!isUtf8(bytes)) return `(${value.length} bytes)`;
  // A cut within a character decodes to U+FFFD.
  const rest = bytes.toString("utf8", offset, offset + 4 * SHOWN_VALUE_CHARACTERS).replace(/^\uFFFD+/, "");
  const shown = Buffer.from([...rest].slice(0, SHOWN_VALUE_CHARACTERS).join(""));
  return `"${offset > 0 ? "..." : ""}${toLine(shown)}${offset + shown.length < value.length ? "..." : ""}"`;
}

/**
 * Prints what has happened to the keys of a plan, and then the totals. JSON lists every key. Text leaves out the
 * keys that are unchanged or not written yet and, unless `listsWrites` is set, the written ones. If a question has
 * listed the whole plan (`isPlanShown`), it also leaves out every key whose outcome is the planned one.
 */
export async function printReport(
  out: Output,
  journal: Journal,
  {
    listsWrites,
    isPlanShown,
    fields,
  }: {
    readonly listsWrites: boolean;
    readonly isPlanShown?: boolean | undefined;
    readonly fields: JsonRecord;
  },
): Promise<void> {
  const list = new ListPrinter(out, "changes");
  for (const [step, action] of journal.results()) {
    const isListed = isWrite(action) ? listsWrites : action !== "pending" && action !== "unchanged";
    if (!out.isJson && (!isListed || (isPlanShown && action === step.action))) continue;
    const key = toBytes(step.key);
    const start = out.format === "table" ? action.padEnd(LABEL_COLUMNS) : `${action}\t`;
    await list.add({ action, ...toJsonField("key", key) }, `${start.toUpperCase()}${keyText(key)}`);
  }
  const counts = journal.counts();
  const { revision = null, transactions } = journal;
  const atomic = transactions <= 1 && counts.conflict + counts.unknown + counts.pending === 0;
  const totals = { ...countsRecord(counts), atomic, revision, ...fields };
  if (out.isJson) return out.format === "jsonl" ? out.record(totals) : list.end(totals);
  await out.line(countsText(counts));
  if (revision !== null) out.remark(`rev ${revision}`);
}

/** Returns what a plan has written, for the command that undoes it. */
export function writesOf(journal: Journal, operation: string | undefined): Writes {
  const counts = journal.counts();
  const keyCount = counts.create + counts.overwrite + counts.delete;
  return { operation, revisions: journal.revisions, keyCount, isOpen: counts.unknown > 0 };
}

/** Names the first keys with an outcome, as in `"a", "b" and 3 more`. */
export function keysWith(journal: Journal, outcome: Outcome): string {
  const names: string[] = [];
  for (const [{ key }, each] of journal.results()) {
    if (each === outcome && names.push(quotedKey(toBytes(key))) === NAMED_KEYS_MAX) break;
  }
  const more = journal.counts()[outcome] - names.length;
  return `${names.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/**
 * Returns the error for a plan that has stopped early. It says what was written and how to continue.
 * @param signalled - The reason of the stop, if it was a signal.
 * @param remedy - What to do before `nextStep`.
 */
export function stoppedError(
  error: Error,
  journal: Journal,
  nextStep: string | undefined,
  signalled: ExitWith | undefined,
  remedy = toErrorReport(error).hint,
): Error {
  const counts = journal.counts();
  const report = toErrorReport(error);
  const exit = (signalled?.exitCode as ExitCode | undefined) ?? report.exitCode;
  const message = signalled ? "interrupted" : report.message;
  const uncertainty =
    counts.unknown > 0 ? "; the transaction with the unknown keys may have been applied" : "";
  const summary = `${countsText(counts)}${uncertainty}`;
  const hint = [signalled ? undefined : remedy, nextStep].filter(Boolean).join("; then ");
  const cause = error instanceof ExplainedError ? error.cause : (error as MetaStoreError);
  if (!("etcdCode" in (cause as Error)))
    return new CommandError(signalled ? "INTERRUPTED" : report.code, exit, `${message}; ${summary}`, hint);
  // The outcome of the last request alone would be misleading if the plan as a whole was partly applied.
  const isTouched = journal.transactions + counts.unknown > 0;
  const why = [signalled || cause.outcome === "unknown" ? undefined : report.why, summary].filter(Boolean);
  const explanation = { exitCode: exit, message, why: why.join("; "), hint };
  return new ExplainedError(
    cause,
    isTouched ? { ...explanation, outcome: "unknown", retryable: false } : explanation,
  );
}
