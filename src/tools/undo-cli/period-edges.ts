/**
 * Names the changes whose recorded times do not show on which side of `--since` or `--until` they were made. MetaStore gives all
 * changes of a second the time of the first one. A recorder gives a change the time at which it was received.
 */

import {
  type Caveat,
  type ChangeSet,
  ChangeSetReader,
  type Choice,
  commandFor,
  hullOf,
  type PeriodEdge,
  selectChoice,
} from "../../undo/index.ts";
import type { PastStore } from "../past/index.ts";
import { DELAY_MS_MAX } from "../record/index.ts";
import { originWordsOf } from "./selection-arguments.ts";

const SECOND_MS = 1_000;

/**
 * Returns the ends of the period that have such changes. The changes that a list leaves out, such as locks, do not count.
 * @param verb - The command to suggest for those changes.
 */
export async function findPeriodEdges(
  store: PastStore,
  choice: Choice,
  verb: "undo" | "log",
): Promise<(Caveat & PeriodEdge)[]> {
  const [sinceMs, untilMs] = [choice.filter.since?.getTime(), choice.filter.until?.getTime()];
  const edges: (Caveat & PeriodEdge)[] = [];
  const add = async (side: Pick<PeriodEdge, "flag" | "isIncluded">, firstMs: number, lastMs: number) => {
    const found = firstMs <= lastMs && (await changesBetween(store, choice, firstMs, lastMs));
    if (!found) return;
    // A recorder is usually late by milliseconds, so the changes after --until are only named.
    const effect = side.flag === "since" ? "incomplete" : "note";
    edges.push({ kind: "periodEdge", effect, ...side, ...found, command: commandOf(found, choice, verb) });
  };
  const isRecorded = store.recorded !== undefined;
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

/** The command has no times, because a longer period could include the writes of the first undo. */
function commandOf(
  { from, to, sets }: Pick<PeriodEdge, "from" | "to" | "sets">,
  { filter, ids = [] }: Choice,
  verb: string,
): PeriodEdge["command"] {
  if (ids.length > 0) return commandFor({}, verb, ...sets.map(({ id }) => id));
  return commandFor(filter, verb, ["--rev", `${from}..${to}`], ...originWordsOf(filter));
}

async function changesBetween(
  store: PastStore,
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
