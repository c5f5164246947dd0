/** Prints a plan, as a diff or above a question, and the report of what has happened to its keys. */

import { isUtf8 } from "node:buffer";
import type { MetaStoreError } from "../../client/index.ts";
import { UNKNOWN_AUTHOR } from "../../history/index.ts";
import { viewObject } from "../../kubernetes/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { countText, wrap } from "../../lib/text/format.ts";
import { holdsSecret } from "../../lib/text/kubernetes-secret.ts";
import {
  filter,
  isHarmful,
  isMerge,
  isWrite,
  type Journal,
  type Outcome,
  type Plan,
  type Step,
} from "../../plan/index.ts";
import { toErrorReport } from "../framework/errors/error-report.ts";
import { CommandError, type ExitCode, type ExitWith } from "../framework/errors/exit-codes.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { keyText, quotedKey, toJsonField, toLine } from "../framework/output/escape.ts";
import { type JsonRecord, toValueField } from "../framework/output/json-records.ts";
import { ListPrinter } from "../framework/output/list-printer.ts";
import type { Output } from "../framework/output/output.ts";
import { authorsText } from "../framework/output/stamp-text.ts";
import type { Confirmation } from "../framework/terminal/confirm.ts";
import { changedFields, unifiedDiff } from "../framework/terminal/unified-diff.ts";
import { isRoutineObject, kubernetesObjectOf, shortDiffOf, subjectOf } from "./kubernetes-object.ts";

/** Maximum number of keys with each action that are listed above a question. */
const LISTED_KEYS_MAX = 8;
/** Maximum length of a value's excerpt above a question, and how much of it precedes the first difference. */
const SHOWN_VALUE_CHARACTERS = 40;
const CONTEXT_BYTES = 12;
/** Maximum number of keys that an error message names. */
const NAMED_KEYS_MAX = 5;
/** Width of the action that precedes a key on a terminal. */
const LABEL_COLUMNS = 11;
export const LINE_COLUMNS = 80;
/** Maximum number of changed fields that are listed for one key above a question. */
const LISTED_FIELDS_MAX = 4;

type Counts = Partial<Record<Outcome, number>>;

/** The JSON field for the number of keys with each outcome. */
const countFields: Record<Outcome, string> = {
  create: "created",
  overwrite: "overwritten",
  delete: "deleted",
  unchanged: "unchanged",
  leased: "leased",
  conflict: "conflicts",
  kept: "kept",
  unknown: "unknown",
  pending: "pending",
};

/** The word for each write in a plan without values. They are those of `diff --keys`. */
const differenceWords: Partial<Record<Outcome, string>> = {
  create: "added",
  overwrite: "changed",
  delete: "removed",
};

/** How a plan is shown. */
export interface PlanView {
  /** If true, no part of a value is shown. */
  readonly isKeysOnly?: boolean | undefined;
}

/** The kinds of write in the order in which plans and results list them. */
export const writeActions = ["delete", "overwrite", "create"] as const;

/** Only a plan with Kubernetes' objects can have the field `kept`. */
export function countsRecord(counts: Counts): JsonRecord {
  return Object.fromEntries(
    Object.entries(countFields)
      .filter(([outcome]) => outcome !== "kept" || counts.kept)
      .map(([outcome, field]) => [field, counts[outcome as Outcome] ?? 0]),
  );
}

/** Returns a summary such as "2 created, 0 overwritten, 0 deleted, 5 unchanged, 1 skipped (conflict)". */
export function countsText(counts: Counts): string {
  const { create, overwrite, delete: deleted, unchanged, leased, conflict, unknown, pending } = counts;
  return [
    `${create} created, ${overwrite} overwritten, ${deleted} deleted, ${unchanged} unchanged`,
    leased && `${leased} skipped (lease)`,
    conflict && `${conflict} skipped (conflict)`,
    counts.kept && `${counts.kept} kept (not undone)`,
    unknown && `${unknown} unknown`,
    pending && `${pending} not written yet`,
  ]
    .filter(Boolean)
    .join(", ");
}

/** Prints the whole plan as a diff or a list of keys, or in JSON with `fields` at the end. */
export async function printPlan(out: Output, plan: Plan, fields: JsonRecord, view: PlanView): Promise<void> {
  const list = new ListPrinter(out, "changes");
  const printStep = view.isKeysOnly ? printKey : printDiff;
  if (out.isJson) for (const step of plan) await list.add(stepRecord(step, view), "");
  else
    for (const part of [filter(plan, isHarmful), filter(plan, (step) => !isHarmful(step))])
      for (const step of part) await printStep(out, step);
  await list.end({ ...countsRecord(plan.counts), atomic: plan.fitsOneTransaction, ...fields });
}

function stepRecord(step: Step, { isKeysOnly }: PlanView): JsonRecord {
  const { action, key, before, after, lease } = step;
  return {
    action,
    ...toJsonField("key", toBytes(key)),
    ...kubernetesObjectOf(step),
    ...(!isKeysOnly && before !== undefined && toValueField("prevValue", toBytes(before))),
    ...(!isKeysOnly && after !== undefined && toValueField("value", toBytes(after))),
    ...(isWrite(action) && lease !== undefined && lease !== "current" && { lease }),
    ...remarkFields(step),
  };
}

function remarkFields(step: Step): JsonRecord {
  const { laterAuthors, keptAuthors, remark, isLoss = false } = step;
  return {
    ...(laterAuthors && { laterAuthors }),
    ...(keptAuthors && { keptAuthors }),
    ...(remark && { remark, loss: isLoss }),
    ...(isMerge(step) && { merged: true }),
  };
}

/** Scripts split these lines, so the reasons go to stderr. */
async function printKey(out: Output, step: Step): Promise<void> {
  const key = keyText(toBytes(step.key));
  await out.line(`${(differenceWords[step.action] ?? step.action).toUpperCase()}\t${key}`);
  for (const reason of reasonsOf(step, { isKeysOnly: true })) out.notice(`  ${key}: ${reason}`);
}

async function printDiff(out: Output, step: Step): Promise<void> {
  if (!isWrite(step.action)) {
    await out.line(stepLines(step, {}).join("\n"));
    if (step.action === "conflict" && kubernetesObjectOf(step)) await printValueDiff(out, step);
    return;
  }
  const key = toBytes(step.key);
  for (const remark of remarksOf(step)) await out.line(`${label(step.action)}${keyText(key)}: ${remark}`);
  if (kubernetesObjectOf(step)) await out.line(label(step.action) + subjectOf(step));
  if (step.before === step.after)
    return out.line(`Key ${keyText(key)} keeps its value; its lease changes to ${step.lease}`);
  return printValueDiff(out, step);
}

async function printValueDiff(out: Output, step: Step): Promise<void> {
  const key = toBytes(step.key);
  const [before, after] = [step.before, step.after].map((value) =>
    value === undefined ? value : toBytes(value),
  );
  const view = await viewObject(step.key, step.before, step.after);
  return out.bytes(unifiedDiff({ key, before, after, view }, out));
}

/** Steps that a question lists together. */
interface Group {
  readonly first: Step;
  readonly lines: string[];
  /** How the group shows its steps: the first keys, every object, or only the number of objects. */
  readonly form: "keys" | "objects" | "count";
  count: number;
}

/**
 * Returns the question for some steps, with their harm first. It lists keys of every action and of every author whose change is
 * discarded, so that many harmless steps hide no harmful one. It names every object of Kubernetes, except those that a controller
 * derives from others. The first overwritten or conflicting objects and merged keys have a diff each. `isWhole` says whether it has
 * every key and every such diff.
 */
export async function questionFor(
  steps: Iterable<Step>,
  place = "",
  view: PlanView = {},
): Promise<Omit<Confirmation, "yes"> & { readonly isWhole: boolean }> {
  const counts: Counts = {};
  const groups = new Map<string, Group>();
  let diffCount = 0;
  let hasWholeDiffs = true;
  for (const step of steps) {
    counts[step.action] = (counts[step.action] ?? 0) + 1;
    const object = kubernetesObjectOf(step);
    const isObjectEdit = object !== undefined && (step.action === "overwrite" || step.action === "conflict");
    const isEdit = !view.isKeysOnly && (isObjectEdit || isMerge(step));
    const diff = isEdit && diffCount++ < LISTED_KEYS_MAX ? await shortDiffOf(step) : undefined;
    if (isEdit && !diff?.isWhole) hasWholeDiffs = false;
    const form =
      (object ?? diff) === undefined ? "keys" : object && (await isRoutineObject(step)) ? "count" : "objects";
    const name = [
      step.action,
      form,
      ...(form === "count" ? [] : [diff && step.key, ...reasonsOf(step, view)]),
    ].join();
    const group = groups.get(name) ?? { first: step, lines: [], form, count: 0 };
    group.count++;
    if (form !== "keys") group.lines.push(label(step.action) + subjectOf(step), ...(diff?.lines ?? []));
    else if (group.count <= LISTED_KEYS_MAX) group.lines.push(...stepLines(step, view));
    groups.set(name, group);
  }
  // The user may have chosen a derived object itself.
  const hasNamedWrite = groups.values().some(({ first, form }) => form !== "count" && isWrite(first.action));
  const shown = new Map(
    groups
      .entries()
      .map(([name, group]): [string, Group] => [
        name,
        group.form === "count" && !hasNamedWrite && isWrite(group.first.action)
          ? { ...group, form: "objects" }
          : group,
      ]),
  );
  const order: readonly string[] = [...writeActions, "conflict", "leased", "kept"];
  const rankOf = ({ first }: Group) => order.indexOf(first.action) + (isHarmful(first) ? 0 : order.length);
  const sorted = [...shown].sort(
    ([leftName, left], [rightName, right]) =>
      rankOf(left) - rankOf(right) ||
      Number(left.form === "count") - Number(right.form === "count") ||
      leftName.localeCompare(rightName),
  );
  const parts = writeActions
    .filter((action) => counts[action])
    .map(
      (action, index) => `${action} ${index === 0 ? countText(counts[action] ?? 0, "key") : counts[action]}`,
    );
  return {
    action: [parts.slice(0, -1).join(", "), ...parts.slice(-1)].filter(Boolean).join(" and ") + place,
    details: sorted.flatMap(([, group]) => groupLines(group, view)),
    isWhole:
      hasWholeDiffs &&
      sorted.every(
        ([, { form, count }]) => form === "objects" || (form === "keys" && count <= LISTED_KEYS_MAX),
      ),
  };
}

function groupLines({ first, lines, form, count }: Group, view: PlanView): string[] {
  const start = label(first.action);
  if (form === "count") return [`${start}${countText(count, "object")} that Kubernetes maintains`];
  if (form === "keys")
    return count > LISTED_KEYS_MAX
      ? [...lines, `${start}... and ${count - LISTED_KEYS_MAX} more`, ...remarksOf(first).map(indented)]
      : lines;
  const reasons = reasonsOf(first, view).flatMap((reason) =>
    wrap(count > 1 ? `each of these ${count}: ${reason}` : reason, indented(""), LINE_COLUMNS).split("\n"),
  );
  // The further lines of a single object are its diff.
  return count === 1
    ? [...lines.slice(0, 1), ...reasons, ...lines.slice(1)]
    : [...lines.toSorted(), ...reasons];
}

/** Returns why a step is skipped, and its remarks. */
function reasonsOf(step: Step, view: PlanView): string[] {
  return [...(step.action === "conflict" ? conflictDetailsOf(step, view) : []), ...remarksOf(step)];
}

/** Returns what a write does besides changing a value. */
function remarksOf({ action, laterAuthors, keptAuthors, isWantedSelected, remark }: Step): string[] {
  const remarks = remark === undefined ? [] : [toLine(Buffer.from(remark))];
  if (!isWrite(action)) return remarks;
  return [
    ...remarks,
    ...(laterAuthors ? [`discards a later change by ${authorsText(laterAuthors)}`] : []),
    ...(keptAuthors ? [`goes back only to a change by ${authorsText(keptAuthors)}`] : []),
    ...(isWantedSelected ? ["the restored value may be a part of the mistake"] : []),
  ];
}

/** Describes a step on one line if that fits, and otherwise on several. */
function stepLines(step: Step, view: PlanView): string[] {
  const { parts, separator } = detailsOf(step, view);
  const start = `${label(step.action)}${subjectOf(step)}${parts.length > 0 ? ":" : ""}`;
  const line = parts.length > 0 ? `${start} ${parts.join(separator)}` : start;
  return [
    ...(line.length <= LINE_COLUMNS ? [line] : [start, ...parts.flatMap(detailLines)]),
    ...remarksOf(step).map(indented),
  ];
}

/** Gives the new value of a field its own line if both values do not fit on one. */
function detailLines(detail: string): string[] {
  return (indented(detail).length <= LINE_COLUMNS ? [detail] : detail.split(/ (?=-> )/)).map(indented);
}

function detailsOf(step: Step, view: PlanView): { parts: string[]; separator?: string } {
  const { action, before, after } = step;
  if (action === "conflict") return { parts: conflictDetailsOf(step, view), separator: ", " };
  if (action === "kept") return { parts: ["is not written"] };
  if (action === "leased") return { parts: ["only the owner of a lease can write it"] };
  if (view.isKeysOnly) return { parts: [] };
  const fields = before && after ? changedFields(toBytes(before), toBytes(after)) : undefined;
  if (fields !== undefined) {
    const more =
      fields.length > LISTED_FIELDS_MAX
        ? [`and ${countText(fields.length - LISTED_FIELDS_MAX, "more field")}`]
        : [];
    return { parts: [...fields.slice(0, LISTED_FIELDS_MAX), ...more], separator: ", " };
  }
  const offset = excerptOffsetOf(before, after);
  const values = [before, after].filter((value) => value !== undefined);
  return {
    parts: values.map((value, index) => `${index > 0 ? "-> " : ""}${excerptOf(value, offset)}`),
    separator: " ",
  };
}

/** The values show whether the later change was a repair. An object gets a masked diff instead, because it may be a Secret. */
function conflictDetailsOf(step: Step, { isKeysOnly }: PlanView): string[] {
  const { before, after, laterAuthors = [UNKNOWN_AUTHOR] } = step;
  const reason = `keeps a later change by ${authorsText(laterAuthors)}`;
  if (isKeysOnly || kubernetesObjectOf(step)) return [reason];
  const offset = excerptOffsetOf(before, after);
  const textOf = (value: ByteString | undefined) =>
    value === undefined ? "no key" : excerptOf(value, offset);
  return [reason, `current ${textOf(before)}`, `wanted ${textOf(after)}`];
}

export function indented(line: string): string {
  return `${label("")}  ${line}`;
}

export function label(action: string): string {
  return action.padEnd(LABEL_COLUMNS);
}

/** Returns where the excerpts of two values start, so that they show the first difference of two long values. */
function excerptOffsetOf(before = "", after = ""): number {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  return same < SHOWN_VALUE_CHARACTERS / 2 || before === after ? 0 : same - CONTEXT_BYTES;
}

function excerptOf(value: ByteString, offset: number): string {
  if (holdsSecret(value)) return `(${value.length} bytes)`;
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
  if (out.isJson) {
    for (const [step, action] of journal.results()) {
      const remarks = action === step.action && remarkFields(step);
      await list.add({ action, ...toJsonField("key", toBytes(step.key)), ...remarks }, "");
    }
  } else {
    const listed = journal.results().filter(([step, action]) => {
      if (isPlanShown && action === step.action) return false;
      return isWrite(action) ? listsWrites : action !== "pending" && action !== "unchanged";
    });
    await out.lines(
      listed.map(([{ key }, action]) => {
        const start = out.format === "table" ? action.padEnd(LABEL_COLUMNS) : `${action}\t`;
        return `${start.toUpperCase()}${keyText(toBytes(key))}`;
      }),
    );
  }
  const counts = journal.counts();
  const { revision = null, transactions } = journal;
  const atomic = transactions <= 1 && counts.conflict + counts.unknown + counts.pending === 0;
  const totals = { ...countsRecord(counts), atomic, revision, ...fields };
  if (out.isJson) return out.format === "jsonl" ? out.record(totals) : list.end(totals);
  await out.line(countsText(counts));
  if (revision !== null) out.remark(`rev ${revision}`);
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
  // The usual hint is left to the report, because only there does a mirror know which of its clusters the hint is about.
  const isUsualHint = error === cause && hint === report.hint;
  const explanation = { exitCode: exit, message, why: why.join("; "), ...(!isUsualHint && { hint }) };
  return new ExplainedError(
    cause,
    isTouched ? { ...explanation, outcome: "unknown", retryable: false } : explanation,
  );
}
