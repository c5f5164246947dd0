/** Names the changes whose recorded times do not show on which side of `--since` or `--until` they were made. */

import type { HistoryStore, TimePrecision, UndoStore } from "../history/index.ts";
import type { Caveat, PeriodEdge } from "./caveats.ts";
import type { ChangeSet } from "./change-sets/change-set.ts";
import { ChangeSetReader } from "./change-sets/change-set-reader.ts";
import { type Choice, selectChoice } from "./change-sets/choice.ts";
import type { Filter } from "./change-sets/selection.ts";
import { hullOf } from "./change-sets/undone.ts";
import { commandFor, originWordsOf } from "./command.ts";

const SECOND_MS = 1_000;

/** The recorded times with which a change may be on the other side of one end of a period. */
interface Margin extends Pick<PeriodEdge, "flag" | "isIncluded"> {
  readonly firstMs: number;
  readonly lastMs: number;
}

/**
 * Returns the ends of the period that have such changes. The changes that a list leaves out, such as locks, do not count.
 * @param verb - The command to suggest for those changes.
 */
export async function findPeriodEdges(
  store: UndoStore,
  choice: Choice,
  verb: "undo" | "log",
): Promise<(Caveat & PeriodEdge)[]> {
  // The user has picked runs from a list, and so does not mean all changes of the period.
  if (choice.runs?.length) return [];
  const edges: (Caveat & PeriodEdge)[] = [];
  for (const { firstMs, lastMs, ...side } of marginsOf(choice.filter, store.timePrecision)) {
    const found = firstMs <= lastMs && (await changesBetween(store, choice, firstMs, lastMs));
    if (!found) continue;
    // A recorder is usually late by milliseconds, so the changes after --until are only named.
    const effect = side.flag === "since" ? "incomplete" : "note";
    edges.push({ kind: "periodEdge", effect, ...side, ...found, command: commandOf(found, choice, verb) });
  }
  return edges;
}

function* marginsOf(
  { since, until }: Filter,
  precision: TimePrecision = { kind: "second" },
): Generator<Margin> {
  const [sinceMs, untilMs] = [since?.getTime(), until?.getTime()];
  if (precision.kind === "received") {
    if (untilMs !== undefined)
      yield {
        flag: "until",
        isIncluded: false,
        firstMs: untilMs + 1,
        lastMs: untilMs + precision.delayMsMax,
      };
    return;
  }
  if (sinceMs !== undefined)
    yield { flag: "since", isIncluded: false, firstMs: startOfSecond(sinceMs), lastMs: sinceMs - 1 };
  if (untilMs !== undefined) {
    const firstMs = Math.max(startOfSecond(untilMs + 1), sinceMs ?? 0);
    yield { flag: "until", isIncluded: true, firstMs, lastMs: untilMs };
  }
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
  store: HistoryStore,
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
