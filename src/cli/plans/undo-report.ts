/**
 * The result of `undo` and `rollback`. It starts with what was restored. On a busy
 * cluster, some keys have usually been changed again. Keeping them is the right outcome, so it is not called an error.
 */

import { UNKNOWN_AUTHOR } from "../../history/index.ts";
import { countText, wrap } from "../../lib/text/format.ts";
import { isMerge, isWrite, type Journal, type Step } from "../../plan/index.ts";
import { type Effect, isComplete } from "../../undo/index.ts";
import { type ExitCode, exitCode } from "../framework/errors/exit-codes.ts";
import { toLine } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";
import { authorsText } from "../framework/output/stamp-text.ts";
import { isRoutineObject, kubernetesObjectOf, shortDiffOf, subjectOf } from "./kubernetes-object.ts";
import { LINE_COLUMNS, label, printReport, writeActions } from "./report.ts";

/** Maximum number of keys that a line names. */
const NAMED_KEYS_MAX = 5;

/** Some keys, of which only the first are named. */
class KeyGroup {
  count = 0;
  readonly #names: string[] = [];

  add(step: Step): void {
    if (this.count++ < NAMED_KEYS_MAX) this.#names.push(subjectOf(step));
  }

  /** Returns a line that names as many of the keys as fit after `start`, and at least one. */
  line(start: string): string {
    for (let shownCount = this.#names.length; ; shownCount--) {
      const more = this.count > shownCount ? ` and ${this.count - shownCount} more` : "";
      const line = `${start}${this.#names.slice(0, shownCount).join(", ")}${more}`;
      if (line.length <= LINE_COLUMNS || shownCount <= 1) return line;
    }
  }
}

type KeysByAuthor = Map<string, KeyGroup>;

interface UndoResult {
  readonly written: Readonly<Record<"create" | "overwrite" | "delete", KeyGroup>>;
  readonly discarded: KeysByAuthor;
  readonly kept: KeysByAuthor;
  /** The merged keys, by the remark that names the authors whose changes they keep. */
  readonly merged: Map<string, KeyGroup>;
  /** The keys that went back only to what someone wrote between two chosen changes. */
  readonly partial: KeysByAuthor;
  readonly leased: KeyGroup;
  /** The restored keys whose values may be a part of the mistake. */
  readonly doubtful: KeyGroup;
  /** The steps with a remark of the policy for Kubernetes that have their planned outcome. */
  readonly remarked: Step[];
  /** The first objects that the plan has found in conflict. */
  readonly conflicts: Step[];
  /** True if every key of the plan has its wanted state. */
  isRestored: boolean;
}

export interface UndoReportOptions {
  readonly fields: JsonRecord;
  readonly caveats: readonly { readonly effect: Effect }[];
  /** The sentence that says how to restore the kept keys too. */
  readonly overwriteHint: string;
  /** If true, a terminal gets the diffs of conflicting objects, which the user has to correct by hand. */
  readonly showsConflicts: boolean;
}

/** Prints the result. Returns the exit code, or undefined if every key has its wanted state. */
export async function printUndoReport(
  out: Output,
  journal: Journal,
  { fields, caveats, overwriteHint, showsConflicts }: UndoReportOptions,
): Promise<ExitCode | undefined> {
  const result = resultOf(journal);
  const { discarded, kept, merged, partial, leased, doubtful } = result;
  const headline = headlineOf(journal);
  const remarks = [
    ...authorLines("Discarded later", discarded, "  "),
    ...largestFirst(merged).flatMap(([remark, keys]) => [
      `${countText(keys.count, "key")} ${toLine(Buffer.from(remark))}:`,
      keys.line("  "),
    ]),
    ...authorLines("Kept later", kept, `  ${label("conflict")}`),
    ...(showsConflicts && out.format === "table" ? await conflictLines(result.conflicts) : []),
    ...authorLines("Went back only to the", partial, "  "),
    ...(kept.size + partial.size > 0 ? [overwriteHint] : []),
    ...leasedLines(leased),
    ...doubtfulLines(doubtful),
    ...(await objectLines(result.remarked)),
  ];
  if (out.format === "table") {
    for (const line of [headline, ...writtenLines(result), ...remarks]) await out.line(line);
  } else {
    // A script reads the outcome of each key from stdout. The sentences are for the person that reads its log.
    const keptBy = largestFirst(kept).map(([author, { count }]) => ({
      author: author === UNKNOWN_AUTHOR ? null : author,
      keys: count,
    }));
    if (!out.isJson) out.notice(headline);
    await printReport(out, journal, {
      listsWrites: true,
      fields: { ...fields, keptBy, doubtful: doubtful.count },
    });
    if (!out.isJson) for (const line of remarks) out.notice(line);
  }
  if (doubtful.count > 0) return exitCode.compacted;
  return result.isRestored && isComplete([], caveats) ? undefined : exitCode.conditionFailed;
}

function resultOf(journal: Journal): UndoResult {
  const written = { create: new KeyGroup(), overwrite: new KeyGroup(), delete: new KeyGroup() };
  const result: UndoResult = {
    written,
    discarded: new Map(),
    kept: new Map(),
    merged: new Map(),
    partial: new Map(),
    leased: new KeyGroup(),
    doubtful: new KeyGroup(),
    remarked: [],
    conflicts: [],
    isRestored: true,
  };
  // Each pass over a large plan reads it from disk, so this one collects everything.
  for (const [step, outcome] of journal.results()) {
    result.isRestored &&= isComplete([[step, outcome]], []);
    if (step.remark !== undefined && !isMerge(step) && outcome === step.action) result.remarked.push(step);
    if (step.action === "conflict" && result.conflicts.length < NAMED_KEYS_MAX && kubernetesObjectOf(step))
      result.conflicts.push(step);
    if (isWrite(outcome)) {
      written[outcome].add(step);
      addKey(result.discarded, step, step.laterAuthors);
      addKey(result.partial, step, step.keptAuthors);
      if (step.remark && isMerge(step)) addKey(result.merged, step, [step.remark]);
      if (step.isWantedSelected) result.doubtful.add(step);
    } else if (outcome === "leased") result.leased.add(step);
    // The plan has no author for a change that was made after the planning.
    else if (outcome === "conflict")
      addKey(result.kept, step, step.action === outcome ? step.laterAuthors : [UNKNOWN_AUTHOR]);
  }
  return result;
}

function addKey(groups: KeysByAuthor, step: Step, authors: readonly string[] = []): void {
  for (const author of authors) {
    const group = groups.get(author) ?? new KeyGroup();
    group.add(step);
    groups.set(author, group);
  }
}

function largestFirst(groups: KeysByAuthor): [author: string, keys: KeyGroup][] {
  return [...groups].sort(([, left], [, right]) => right.count - left.count);
}

function headlineOf(journal: Journal): string {
  const counts = journal.counts();
  const restoredCount = counts.create + counts.overwrite + counts.delete;
  const openCount = counts.pending + counts.unknown;
  const already = counts.unchanged > 0 ? ` ${countText(counts.unchanged, "key")} needed no change.` : "";
  if (openCount > 0)
    return `Restored the earlier state of ${restoredCount} of ${countText(restoredCount + openCount, "key")} so far.`;
  if (journal.revision === undefined) return `Restored no keys.${already}`;
  return `Restored the earlier state of ${countText(restoredCount, "key")} at revision ${journal.revision}.${already}`;
}

function writtenLines({ written }: UndoResult): string[] {
  return writeActions
    .filter((action) => written[action].count > 0)
    .map((action) => written[action].line(`  ${label(action)}`));
}

function authorLines(verb: string, groups: KeysByAuthor, start: string): string[] {
  return largestFirst(groups).flatMap(([author, keys]) => [
    `${verb} changes to ${countText(keys.count, "key")} by ${authorsText([author])}:`,
    keys.line(start),
  ]);
}

async function conflictLines(conflicts: readonly Step[]): Promise<string[]> {
  const lines: string[] = [];
  for (const step of conflicts) {
    const diff = (await shortDiffOf(step)).lines;
    if (diff.length > 0) lines.push(`From the current to the earlier ${subjectOf(step)}:`, ...diff);
  }
  return lines;
}

function leasedLines(leased: KeyGroup): string[] {
  if (leased.count === 0) return [];
  return [
    `Left ${countText(leased.count, "key")} that only the owner of a lease can restore:`,
    leased.line(`  ${label("leased")}`),
    "A lock named after its lease is never written, a key with a lease is never",
    "deleted, and an ended lease cannot come back. Restart the owner if needed.",
  ];
}

/** Explains each remark of the policy for Kubernetes once, and names its objects. What a controller makes up for is only counted. */
async function objectLines(remarked: readonly Step[]): Promise<string[]> {
  const groups = new Map<string, string[]>();
  let routineCount = 0;
  for (const step of remarked) {
    if (await isRoutineObject(step)) {
      routineCount++;
      continue;
    }
    const verdict = isWrite(step.action) ? "Restored, but" : "Not undone:";
    const sentence = `${verdict} ${toLine(Buffer.from(step.remark ?? ""))}.`;
    const names = groups.get(sentence) ?? [];
    names.push(`  ${subjectOf(step)}`);
    groups.set(sentence, names);
  }
  return [
    ...(routineCount > 0
      ? [`Left to Kubernetes: ${countText(routineCount, "object")} that it maintains.`]
      : []),
    ...[...groups].flatMap(([sentence, names]) => [
      ...wrap(sentence, "", LINE_COLUMNS).split("\n"),
      ...names,
    ]),
  ];
}

function doubtfulLines(doubtful: KeyGroup): string[] {
  if (doubtful.count === 0) return [];
  return [
    doubtful.line(`Check ${countText(doubtful.count, "key")}: `),
    "  The restored value was itself written by a selected author or note, before",
    "  the period that can be read. The value before it is no longer kept.",
  ];
}
