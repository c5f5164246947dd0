/**
 * Names the changes whose recorded times do not show on which side of `--since` or `--until` they were made. MetaStore gives all
 * changes of a second the time of the first one. A recorder gives a change the time at which it was received.
 */

import type { Span } from "../../lib/api/change-query.ts";
import {
  type BusyRun,
  type ChangeSet,
  ChangeSetReader,
  type Choice,
  hullOf,
  selectChoice,
} from "../../undo/index.ts";
import { DELAY_MS_MAX } from "../record/index.ts";
import { busyText, headlineOf } from "./change-set-text.ts";
import type { PastReader } from "./past-reader.ts";
import { commandLineFor, originWordsOf } from "./selection-arguments.ts";
import { NAMED_MAX } from "./warnings.ts";

const SECOND_MS = 1_000;

/** The changes at one end of a period that pass the other filters. */
export interface PeriodEdge extends Span {
  readonly flag: "since" | "until";
  readonly isIncluded: boolean;
  readonly sets: readonly ChangeSet[];
  readonly runs: readonly BusyRun[];
}

/** Returns the ends of the period that have such changes. The changes that a list leaves out, such as locks, do not count. */
export async function findPeriodEdges(pastReader: PastReader, choice: Choice): Promise<PeriodEdge[]> {
  const [sinceMs, untilMs] = [choice.filter.since?.getTime(), choice.filter.until?.getTime()];
  const edges: PeriodEdge[] = [];
  const add = async (side: Pick<PeriodEdge, "flag" | "isIncluded">, firstMs: number, lastMs: number) => {
    const found = firstMs <= lastMs && (await changesBetween(pastReader.quiet(), choice, firstMs, lastMs));
    if (found) edges.push({ ...side, ...found });
  };
  const isRecorded = !pastReader.hasAuthors;
  if (sinceMs !== undefined && !isRecorded)
    await add({ flag: "since", isIncluded: false }, startOfSecond(sinceMs), sinceMs - 1);
  if (untilMs === undefined) return edges;
  if (isRecorded) await add({ flag: "until", isIncluded: false }, untilMs + 1, untilMs + DELAY_MS_MAX);
  else
    await add(
      { flag: "until", isIncluded: true },
      Math.max(startOfSecond(untilMs + 1), sinceMs ?? 0),
      untilMs,
    );
  return edges;
}

/** @param suggest - Adapts a command to the program's name and the connection flags. */
export function periodEdgeLines(
  edge: PeriodEdge,
  choice: Choice,
  command: "undo" | "log",
  suggest: (command: string) => string,
): string[] {
  const { flag, isIncluded, sets, runs } = edge;
  const doubt =
    flag === "until" && !isIncluded
      ? "before --until, and were recorded later"
      : `after --${flag}, in the same second`;
  const label = command === "undo" ? "To undo those too" : "To list those";
  return [
    `${isIncluded ? "Included" : "Not included"}: changes that may be from ${doubt}:`,
    ...sets.slice(0, NAMED_MAX).map((set) => `  ${set.id}  ${headlineOf(set)}`),
    ...(sets.length > NAMED_MAX ? [`  and ${sets.length - NAMED_MAX} more`] : []),
    ...(runs.length > 0 ? [`  ${busyText(runs)}`] : []),
    isIncluded
      ? `They have the revisions ${edge.from}..${edge.to}. To separate them, use --rev instead of times.`
      : `${label}: ${suggest(commandFor(edge, choice, command))}`,
  ];
}

/** The command has no times, because a longer period could include the writes of the first undo. */
function commandFor({ from, to, sets }: PeriodEdge, { filter, ids = [] }: Choice, command: string): string {
  if (ids.length > 0) return commandLineFor({}, command, ...sets.map(({ id }) => id));
  return commandLineFor(filter, command, "--rev", `${from}..${to}`, ...originWordsOf(filter));
}

async function changesBetween(
  store: PastReader,
  { filter, ids = [] }: Choice,
  firstMs: number,
  lastMs: number,
) {
  const period = { since: new Date(firstMs), until: new Date(lastMs) };
  const selection = await selectChoice(store, { ids, filter: { ...filter, ...period } });
  const reader = new ChangeSetReader(store, selection);
  let sets: ChangeSet[] = [];
  while (!reader.isDone) sets = sets.concat(await reader.readPage());
  sets = sets.filter(({ undone }) => undone !== "all");
  const runs = ids.length > 0 ? [] : reader.grouper.busy.runs;
  if (sets.length + runs.length === 0) return undefined;
  // A time that cannot be converted to a revision leaves that end of the query open.
  const { from, to, sinceMs, untilMs } = selection.query;
  const listed = hullOf([...sets, ...runs]);
  return {
    sets,
    runs,
    from: sinceMs === undefined ? from : listed.from,
    to: untilMs === undefined ? to : listed.to,
  };
}

function startOfSecond(timeMs: number): number {
  return timeMs - (timeMs % SECOND_MS);
}
