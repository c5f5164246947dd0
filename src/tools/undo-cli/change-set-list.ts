/** Prints the list of change sets that `log` shows by default. */

import { Chalk } from "chalk";
import type { Gap } from "../../history/change-files/index.ts";
import { countText } from "../../lib/text/format.ts";
import { type ChangeSet, type ChangeSetReader, changeCountOf } from "../../undo/index.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import type { ProgressLine } from "../cli/terminal/progress.ts";
import { omissionFields } from "../past/index.ts";
import { LINE_COLUMNS } from "../plan-runner/index.ts";
import {
  busyRecord,
  busyText,
  changeSetRecord,
  changeSetRow,
  headlineOf,
  localTimeText,
  periodText,
  sampleText,
} from "./change-set-text.ts";

export interface ListLimits {
  /** Maximum number of complete sets. */
  readonly sets: number;
  /**
   * True if a person waits for one screen. The search is then bounded, and the sets that are partial at its end are listed even
   * beyond the limit. A job that is still running is among them.
   */
  readonly isOneScreen: boolean;
}

/** Returns the number of listed sets and runs, and the gaps in which the list may lack some. */
export async function printChangeSets(
  out: Output,
  reader: ChangeSetReader,
  progress: ProgressLine,
  limits: ListLimits,
): Promise<{ readonly count: number; readonly gaps: readonly Gap[] }> {
  const list = new ListPrinter(out, "sets");
  let foundCount = 0;
  let printedCount = 0;
  let oldestRevision = Number.POSITIVE_INFINITY;
  const print = async (sets: readonly ChangeSet[], countMax: number): Promise<void> => {
    foundCount += sets.length;
    for (const set of sets.slice(0, Math.max(0, countMax - printedCount))) {
      progress.clear();
      if (out.format === "table") await out.bytes(paragraphOf(set, out));
      else await list.add(changeSetRecord(set), changeSetRow(set));
      printedCount++;
      oldestRevision = Math.min(oldestRevision, set.from);
    }
  };
  if (limits.isOneScreen) await print(await reader.search(limits.sets), limits.sets);
  else while (!reader.isDone && foundCount < limits.sets) await print(await reader.readPage(), limits.sets);
  const isSearchCut = !reader.isDone && foundCount < limits.sets;
  for (const set of reader.pendingSets())
    await print([set], limits.isOneScreen && set.isPartial ? Number.POSITIVE_INFINITY : limits.sets);
  progress.clear();

  const more = !reader.isDone || foundCount > printedCount;
  // The reader looks ahead, so it can pass a gap that lies beyond the end of a full list.
  const isFull = printedCount >= limits.sets;
  const gaps = reader.missing.gaps.filter(({ to, isStart }) => isStart || !isFull || to > oldestRevision);
  const { busy, foldedRuns: runs, leasedCount, hasLeftOutKubernetes } = reader.grouper;
  await list.end({ more, busy: busy.runs.map(busyRecord), leased: leasedCount, ...omissionFields(gaps) });
  const routine = hasLeftOutKubernetes ? " and to Kubernetes' pods, status and other routine data" : "";
  if (leasedCount > 0 && !out.isJson)
    out.notice(
      `Left out ${countText(leasedCount, "change")} to keys with leases${routine}; --keys lists them too.`,
    );
  if (runs.length > 0 && out.format === "table")
    await out.line(`${busyText(runs)}\n    To list the versions of a busy key, name that key.`);
  else if (runs.length > 0 && out.format !== "json")
    out.notice(`${busyText(runs)}. To list the versions of one, name it.`);
  if (isSearchCut)
    out.notice(`Searched back to ${searchedText(reader)}; to search further, add --since 1d or --limit 0.`);
  else if (more) out.remark("there are older changes; add --limit 0 to list all");
  return { count: printedCount + runs.length, gaps };
}

/** Returns how far back a search has come. */
export function searchedText({ oldest, changeCount }: ChangeSetReader): string {
  return oldest?.stamp.time === undefined
    ? `the last ${countText(changeCount, "change")}`
    : localTimeText(oldest.stamp.time);
}

function paragraphOf(set: ChangeSet, { isColored }: Output): string {
  const chalk = new Chalk({ level: isColored ? 1 : 0 });
  const note = set.stamp.note === undefined ? "" : `note: ${noteText(set.stamp)}`;
  const details = [
    [periodText(set), note].filter(Boolean).join(" · "),
    changeCountOf(set) > 1 ? chalk.dim(sampleText(set)) : "",
  ];
  const lines = details.filter(Boolean).map((line) => `    ${line}\n`);
  const headline = headlineOf(set);
  const separator = `${set.id}  ${headline}`.length <= LINE_COLUMNS ? "  " : "\n    ";
  return `${chalk.yellow(set.id)}${separator}${chalk.bold(headline)}\n${lines.join("")}`;
}
