/** Prints the list of change sets that `log` shows by default. */

import type { Gap } from "../../history/change-files/index.ts";
import { countText } from "../../lib/text/format.ts";
import {
  type AuthSet,
  type ChangeSet,
  type ChangeSetReader,
  interleave,
  isAuthSet,
} from "../../undo/index.ts";
import { ListPrinter } from "../framework/output/list-printer.ts";
import type { Output } from "../framework/output/output.ts";
import type { ProgressLine } from "../framework/terminal/progress.ts";
import { omissionFields } from "../past/index.ts";
import type { ListedAuthSets } from "./auth-list.ts";
import { authSetRecord } from "./auth-text.ts";
import { busyRecord, busyText, changeSetRecord, changeSetRow, localTimeText } from "./change-set-text.ts";
import { authParagraphOf, paragraphOf } from "./paragraph.ts";

export interface ListLimits {
  /** Maximum number of complete sets. */
  readonly sets: number;
  /**
   * True if a person waits for one screen. The search is then bounded, and the sets that are partial at its end are listed even
   * beyond the limit. A job that is still running is among them.
   */
  readonly isOneScreen: boolean;
}

/**
 * Returns the number of listed sets and runs, and the gaps in which the list may lack some. Only a table has the entries for users
 * and roles among the others, because a script that undoes what it has listed means keys.
 */
export async function printChangeSets(
  out: Output,
  reader: ChangeSetReader,
  progress: ProgressLine,
  limits: ListLimits,
  auth: Promise<ListedAuthSets>,
): Promise<{ readonly count: number; readonly gaps: readonly Gap[] }> {
  const list = new ListPrinter(out, "sets");
  let foundCount = 0;
  let printedCount = 0;
  let oldestRevision = Number.POSITIVE_INFINITY;
  /** Number of entries for users and roles whose place the list has passed. */
  let passedCount = 0;
  /** Those of them that lie among the listed sets, if the format keeps them apart. */
  const apart: AuthSet[] = [];
  const print = async (
    sets: readonly ChangeSet[],
    countMax: number,
    reached = sets.at(-1)?.from,
  ): Promise<void> => {
    if (reached === undefined) return;
    const authSets = (await auth).sets.slice(passedCount).filter(({ revision }) => revision >= reached);
    passedCount += authSets.length;
    for (const entry of interleave(sets, authSets)) {
      if (isAuthSet(entry) && out.format !== "table") {
        if (printedCount < limits.sets) apart.push(entry);
        continue;
      }
      foundCount++;
      if (printedCount >= (isAuthSet(entry) ? limits.sets : countMax)) continue;
      progress.clear();
      if (isAuthSet(entry)) await out.bytes(authParagraphOf(entry, out));
      else if (out.format === "table") await out.bytes(paragraphOf(entry, out));
      else await list.add(changeSetRecord(entry), changeSetRow(entry));
      printedCount++;
      oldestRevision = Math.min(oldestRevision, isAuthSet(entry) ? entry.revision : entry.from);
    }
  };
  if (limits.isOneScreen) await print(await reader.search(limits.sets), limits.sets);
  else while (!reader.isDone && foundCount < limits.sets) await print(await reader.readPage(), limits.sets);
  const isSearchCut = !reader.isDone && foundCount < limits.sets;
  for (const set of reader.pendingSets())
    await print([set], limits.isOneScreen && set.isPartial ? Number.POSITIVE_INFINITY : limits.sets);
  await print([], limits.sets, reachedRevisionOf(reader));
  progress.clear();

  const more = !reader.isDone || foundCount > printedCount;
  // The reader looks ahead, so it can pass a gap that lies beyond the end of a full list.
  const isFull = printedCount >= limits.sets;
  const gaps = reader.missing.gaps.filter(({ to, isStart }) => isStart || !isFull || to > oldestRevision);
  const { busy, foldedRuns: runs, leasedCount, hasLeftOutKubernetes } = reader.grouper;
  const authFields = apart.length > 0 && { authSets: apart.map(authSetRecord) };
  await list.end({
    more,
    busy: busy.runs.map(busyRecord),
    leased: leasedCount,
    ...authFields,
    ...omissionFields(gaps),
  });
  const { failure } = await auth;
  if (failure !== undefined) out.notice(failure);
  if (apart.length > 0 && !out.isJson) {
    const changeCount = apart.reduce((sum, { changes }) => sum + changes.length, 0);
    out.notice(`Left out ${countText(changeCount, "change")} to users and roles; --auth lists them.`);
  }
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

/** Returns the oldest revision that a search has covered. An older entry for users and roles has no place in its list yet. */
export function reachedRevisionOf({ isDone, oldest }: ChangeSetReader): number {
  return isDone ? 0 : (oldest?.revision ?? 0);
}

/** Returns how far back a search has come. */
export function searchedText({ oldest, changeCount }: ChangeSetReader): string {
  return oldest?.stamp.time === undefined
    ? `the last ${countText(changeCount, "change")}`
    : localTimeText(oldest.stamp.time);
}
