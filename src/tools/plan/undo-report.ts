/**
 * The result of `undo`, `revert` and `rollback`, for someone who was paged at night. It starts with what was restored. On a busy
 * cluster, some keys have usually been changed again. Keeping them is the right outcome, so it is not called an error.
 */

import { toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { isWrite } from "../../undo/index.ts";
import { type ExitCode, exitCode } from "../cli/errors/exit-codes.ts";
import { keyText } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import type { Output } from "../cli/output/output.ts";
import type { Journal } from "./journal.ts";
import { printReport } from "./report.ts";

/** Maximum number of keys that a line names. */
const NAMED_KEYS_MAX = 5;
/** Maximum number of later authors that get a line of their own. */
const AUTHORS_MAX = 10;

/** Some keys, of which only the first are named. */
class KeyGroup {
  count = 0;
  readonly #names: string[] = [];

  add(key: Buffer): void {
    if (this.count++ < NAMED_KEYS_MAX) this.#names.push(keyText(key));
  }

  toString(): string {
    const more = this.count - this.#names.length;
    return `${this.#names.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
  }
}

interface UndoResult {
  readonly written: Readonly<Record<"create" | "overwrite" | "delete", KeyGroup>>;
  /** The keys with a later change, by the author of that change. The largest group is first. */
  readonly kept: readonly (readonly [author: string | undefined, keys: KeyGroup])[];
  readonly leased: KeyGroup;
  /** The restored keys whose values may be a part of the mistake. */
  readonly doubtful: KeyGroup;
}

const writeLabels = { create: "created again", overwrite: "set back", delete: "deleted" } as const;

export interface UndoReportOptions {
  readonly fields: JsonRecord;
  /** The sentence that says how to restore the kept keys too. */
  readonly overwriteHint: string;
}

/** Prints the result. Returns the exit code, or undefined if every key has its wanted state. */
export async function printUndoReport(
  out: Output,
  journal: Journal,
  { fields, overwriteHint }: UndoReportOptions,
): Promise<ExitCode | undefined> {
  const result = resultOf(journal);
  const { kept, leased, doubtful } = result;
  const headline = headlineOf(journal);
  const remarks = [...keptLines(result, overwriteHint), ...leasedLines(leased), ...doubtfulLines(doubtful)];
  if (out.format === "table") {
    for (const line of [headline, ...writtenLines(result), ...remarks]) await out.line(line);
  } else {
    // A script reads the outcome of each key from stdout. The sentences are for the person that reads its log.
    const keptBy = kept.map(([author = null, { count }]) => ({ author, keys: count }));
    if (!out.isJson) out.notice(headline);
    await printReport(out, journal, {
      listsWrites: true,
      fields: { ...fields, keptBy, doubtful: doubtful.count },
    });
    if (!out.isJson) for (const line of remarks) out.notice(line);
  }
  if (doubtful.count > 0) return exitCode.compacted;
  return kept.length > 0 || leased.count > 0 ? exitCode.conditionFailed : undefined;
}

function resultOf(journal: Journal): UndoResult {
  const written = { create: new KeyGroup(), overwrite: new KeyGroup(), delete: new KeyGroup() };
  const kept = new Map<string | undefined, KeyGroup>();
  const [leased, doubtful] = [new KeyGroup(), new KeyGroup()];
  for (const [step, outcome] of journal.results()) {
    const key = toBytes(step.key);
    if (isWrite(outcome)) {
      written[outcome].add(key);
      if (step.isWantedSelected) doubtful.add(key);
    } else if (outcome === "leased") leased.add(key);
    else if (outcome === "conflict") {
      // The plan has no later author for a key that was changed after the planning.
      const group = kept.get(step.laterAuthor) ?? new KeyGroup();
      group.add(key);
      kept.set(step.laterAuthor, group);
    }
  }
  return {
    written,
    kept: [...kept].sort(([, left], [, right]) => right.count - left.count),
    leased,
    doubtful,
  };
}

function headlineOf(journal: Journal): string {
  const counts = journal.counts();
  const restoredCount = counts.create + counts.overwrite + counts.delete;
  const openCount = counts.pending + counts.unknown;
  const already = counts.unchanged > 0 ? ` ${countText(counts.unchanged, "key")} needed no change.` : "";
  if (openCount > 0)
    return `Restored ${restoredCount} of ${countText(restoredCount + openCount, "key")} so far.`;
  if (journal.revision === undefined) return `Restored no keys.${already}`;
  return `Restored ${countText(restoredCount, "key")} at revision ${journal.revision}.${already}`;
}

function writtenLines({ written }: UndoResult): string[] {
  return (["create", "overwrite", "delete"] as const)
    .filter((action) => written[action].count > 0)
    .map((action) => `  ${written[action].count} ${writeLabels[action]}: ${written[action]}`);
}

function keptLines({ kept }: UndoResult, overwriteHint: string): string[] {
  if (kept.length === 0) return [];
  const total = kept.reduce((sum, [, { count }]) => sum + count, 0);
  const lines = kept
    .slice(0, AUTHORS_MAX)
    .map(([author = "another client", keys]) => `  ${keys.count} by ${author}: ${keys}`);
  if (kept.length > AUTHORS_MAX)
    lines.push(`  the others by ${countText(kept.length - AUTHORS_MAX, "more author")}`);
  return [
    `Kept ${countText(total, "key")} that ${total === 1 ? "was" : "were"} changed again later:`,
    ...lines,
    overwriteHint,
  ];
}

function leasedLines(leased: KeyGroup): string[] {
  if (leased.count === 0) return [];
  return [
    `Left ${countText(leased.count, "key")} that only the owner of a lease can restore: ${leased}`,
    "  A lock is never written, a key with a lease is never deleted, and a lease that has ended cannot come back. Restart the owner if needed.",
  ];
}

function doubtfulLines(doubtful: KeyGroup): string[] {
  if (doubtful.count === 0) return [];
  return [
    `Check ${countText(doubtful.count, "key")}: ${doubtful}`,
    "  The restored value was itself written by a selected author or note, before the period that can be read. The value before it is no longer kept.",
  ];
}
