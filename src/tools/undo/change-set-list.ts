/** Prints the list of change sets that `log` shows by default. */

import { Chalk } from "chalk";
import type { Gap } from "../../change-log/index.ts";
import { countText } from "../../lib/text/format.ts";
import { type ChangeSet, changeCountOf, changeSetId, RepetitionFilter } from "../../undo/index.ts";
import { shellWord } from "../cli/output/escape.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import type { ProgressLine } from "../cli/terminal/progress.ts";
import type { ChangeSetReader } from "./change-set-reader.ts";
import {
  changeSetRecord,
  changeSetRow,
  headlineOf,
  localTimeText,
  periodText,
  sampleText,
} from "./change-set-text.ts";
import { omissionFields } from "./omissions.ts";
import type { SelectionFlagValues } from "./selection.ts";

export interface ListLimits {
  /** Maximum number of complete sets. */
  readonly sets: number;
  /** Number of changes from which the search stops, even if it has found fewer sets. */
  readonly changes: number;
  /** If true, the sets that are partial at the end are listed even beyond the limit. A job that is still running is among them. */
  readonly addsPartialSets: boolean;
  /** Decides which complete sets are listed. Without it, all are. */
  readonly repetitions: RepetitionFilter | undefined;
}

/** Returns the number of listed sets, and the gaps in which the list may lack some. */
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
  while (!reader.isDone && foundCount < limits.sets && reader.changeCount < limits.changes)
    await print(
      (await reader.readMore()).filter((set) => limits.repetitions?.shows(set) !== false),
      limits.sets,
    );
  const isSearchCut = !reader.isDone && foundCount < limits.sets;
  await print(reader.partialSets(), limits.addsPartialSets ? Number.POSITIVE_INFINITY : limits.sets);
  progress.clear();

  const more = !reader.isDone || foundCount > printedCount;
  // The reader looks ahead, so it can pass a gap that lies beyond the end of a full list.
  const isFull = printedCount >= limits.sets;
  const gaps = reader.gaps.filter(({ to, isStart }) => isStart || !isFull || to > oldestRevision);
  await list.end({ more, leased: reader.leasedCount, ...omissionFields(gaps) });
  const routine = reader.hasLeftOutRoutine ? " and to Kubernetes' leases and events" : "";
  if (reader.leasedCount > 0 && !out.isJson)
    out.notice(
      `Left out ${countText(reader.leasedCount, "change")} to keys with leases${routine}; --keys lists them too.`,
    );
  reportRepetitions(out, limits.repetitions);
  if (isSearchCut)
    out.notice(`Searched back to ${searchedText(reader)}; to search further, add --since 1d or --limit 0.`);
  else if (more) out.remark("there are older changes; add --limit 0 to list all");
  return { count: printedCount, gaps };
}

/** Returns no filter if the user has asked for an author or for certain keys. All changes of a Kubernetes object have one author. */
export function repetitionFilterFor({ by, match }: SelectionFlagValues): RepetitionFilter | undefined {
  return by === undefined && match === undefined ? new RepetitionFilter() : undefined;
}

/** Says whose sets were hidden, and how to see them. */
export function reportRepetitions(out: Output, repetitions: RepetitionFilter | undefined): void {
  for (const [author, count] of repetitions?.hiddenCounts ?? [])
    out.notice(
      `Left out ${countText(count, "more small change set")} of one author; to list them, add --by ${shellWord(author)}`,
    );
}

/** Returns how far back a search has come. */
export function searchedText({ oldestTime, changeCount }: ChangeSetReader): string {
  return oldestTime === undefined
    ? `the last ${countText(changeCount, "change")}`
    : localTimeText(oldestTime);
}

function paragraphOf(set: ChangeSet, { isColored }: Output): string {
  const chalk = new Chalk({ level: isColored ? 1 : 0 });
  const note = set.stamp.note === undefined ? "" : `note: ${noteText(set.stamp)}`;
  const details = [
    [periodText(set), note].filter(Boolean).join(" · "),
    changeCountOf(set) > 1 ? chalk.dim(sampleText(set)) : "",
  ];
  const lines = details.filter(Boolean).map((line) => `    ${line}\n`);
  return `${chalk.yellow(changeSetId(set))}  ${chalk.bold(headlineOf(set))}\n${lines.join("")}`;
}
