/**
 * Looks at what precedes a change set. A list can show only the end of a set, and an undo of that part alone would leave the rest
 * of the mistake in place without a word.
 */

import type { Gap } from "../../change-log/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { type ChangeSet, isLeaseTraffic, originOf, PAUSE_MS_MAX } from "../../undo/index.ts";
import { ChangeSetReader } from "./change-set-reader.ts";
import type { PastReader } from "./past-reader.ts";
import { Selection } from "./selection.ts";
import { resolveSelection, type SelectionArguments } from "./selection-arguments.ts";

/** Limit on the search for the start of a set, which never ends for a program that never pauses. */
const SEARCH_MS = 20_000;
/** Changes with the same note count as a part of the same work if they are this close. */
const SAME_NOTE_MS = 600_000;

/** Returns a partial set with as much of its beginning as a short search finds. `given` are the arguments of the list. */
export async function findWholeSet(
  pastReader: PastReader,
  given: SelectionArguments,
  listed: ChangeSet,
): Promise<ChangeSet> {
  const flags = { ...given.flags, since: undefined, rev: `1..${listed.to}` };
  const selection = await resolveSelection(pastReader, { ...given, flags });
  const reader = new ChangeSetReader(pastReader, selection, await pastReader.periodOf(selection));
  const isListed = ({ to }: ChangeSet) => to === listed.to;
  const endMs = performance.now() + SEARCH_MS;
  try {
    while (!reader.isDone && performance.now() < endMs) {
      const whole = (await reader.readMore()).find(isListed);
      if (whole !== undefined) return whole;
    }
    return reader.partialSets().find(isListed) ?? listed;
  } finally {
    pastReader.progress.clear();
    await reader.close();
  }
}

export interface Predecessors {
  /** The stamp of the last change that the set's author made shortly before it, with the same note. */
  readonly earlier?: JsonStamp;
  /** Revisions directly before the set that cannot be read. The set may have begun in them. */
  readonly gap?: Gap;
}

/** Returns nothing if the selection is not a change set, or if its time is unknown. */
export async function findPredecessors(pastReader: PastReader, selection: Selection): Promise<Predecessors> {
  const { keys, revisions, changeSetStamp: stamp } = selection;
  if (stamp?.time === undefined || stamp.author === undefined || revisions === undefined) return {};
  const startMs = Date.parse(stamp.time);
  const since = new Date(startMs - (stamp.note === undefined ? PAUSE_MS_MAX : SAME_NOTE_MS));
  const period = await pastReader.periodOf(new Selection(keys, { since }));
  const query = {
    ...period,
    to: revisions.from - 1,
    keys,
    authors: [stamp.author],
    note: stamp.note,
    keysOnly: true,
    hasPrevious: true,
    expectedCount: 10,
  };
  for await (const { changes, gap } of pastReader.readChanges(query)) {
    const earlier = changes.find(
      (change) => originOf(change.stamp) === originOf(stamp) && !isLeaseTraffic(change),
    );
    if (earlier !== undefined) return { earlier: earlier.stamp };
    if (gap !== undefined) return mayBeginIn(startMs, gap) ? { gap } : {};
  }
  return {};
}

function mayBeginIn(startMs: number, { toTimeMs }: Gap): boolean {
  return toTimeMs === 0 || startMs - toTimeMs <= PAUSE_MS_MAX;
}
