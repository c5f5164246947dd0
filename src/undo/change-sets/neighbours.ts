/**
 * Looks around a chosen change set for others that may belong to the same work. A pause divides a rollout, and a filter can cut an
 * operation. An undo never adds them by itself, but it names them.
 */

import {
  type Change,
  type HistoryStore,
  ignoringGaps,
  isRoutine,
  isUnchanged,
  type KeySetQuery,
  readChanges,
  startRevisionOf,
} from "../../history/index.ts";
import type { Gap, Span } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, compare } from "../../lib/text/byte-string.ts";
import { type ChangeSet, isKubernetesWrite, joinsSet, originOf, PAUSE_MS_MAX } from "./change-set.ts";
import { ChangeSetReader } from "./change-set-reader.ts";
import type { Part } from "./choice.ts";
import { originFilterOf } from "./entry.ts";
import { testOf } from "./selection.ts";

/** How far a neighbour can be from a guessed set. A note is the stronger evidence. */
const DISTANCE_MS = { withNote: 12 * 3_600_000, withoutNote: 15 * 60_000 };
/** The longest pause between the steps of a regular job, such as its overwrites and its deletions. */
const ROUND_PAUSE_MS_MAX = 120_000;
/** Number of changes after which the search in one direction ends, so that a busy author does not make an undo slow. */
const CHANGES_MAX = 900;

export interface Neighbours {
  /** The sets that have not been undone, newest first. */
  readonly sets: readonly ChangeSet[];
  /** Revisions directly before the set that cannot be read. The set may have begun in them. */
  readonly gap?: Gap | undefined;
}

/** `first` and `last` are the oldest and the newest of the chosen changes. */
export async function findNeighbours(
  store: HistoryStore,
  chosen: Part,
  first: Change,
  last: Change,
): Promise<Neighbours> {
  const { point } = chosen;
  const { stamp } = first;
  const origin = originOf(stamp);
  if (chosen.kind === "operation" && chosen.hasOtherAuthors)
    return search(store, chosen, chosen.query, (change) => originOf(change.stamp) !== origin);
  if (chosen.kind === "operation") return findLaterWrites(store, chosen, last);
  // A single revision is usually meant exactly, unless a note or an operation ties it to others.
  const isTied =
    chosen.kind === "revisions" && chosen.isSingle && (stamp.note ?? stamp.operation) !== undefined;
  if (!(isListed(chosen) || isTied) || !hasComparableOrigin(first)) return { sets: [] };

  const period = stamp.operation
    ? { from: startRevisionOf(stamp.operation) + 1, to: point.revision }
    : await periodAround(
        store,
        first,
        last,
        point.revision,
        DISTANCE_MS[stamp.note === undefined ? "withoutNote" : "withNote"],
      );
  const { keys, only } = chosen.query;
  const query = {
    keys,
    only,
    ...period,
    ...originFilterOf(stamp),
    note: stamp.operation ? undefined : stamp.note,
  };
  const within = (span: Partial<Span>) =>
    search(store, chosen, { ...query, ...span }, (change) => originOf(change.stamp) === origin);
  const later = await within({ from: last.revision + 1 });
  const { sets, gap } = await within({ to: first.revision - 1 });
  const mayBeginInGap =
    gap &&
    (stamp.operation || gap.toTimeMs === 0 || Date.parse(stamp.time ?? "") - gap.toTimeMs <= PAUSE_MS_MAX);
  return { sets: [...later.sets, ...sets], gap: sets.length === 0 && mayBeginInGap ? gap : undefined };
}

/** An ID pins the end of an operation, but a script that was still running may have continued it. */
async function findLaterWrites(store: HistoryStore, chosen: Part, last: Change): Promise<Neighbours> {
  const { keys, only, to, operation } = chosen.query;
  if (to >= chosen.point.revision || !last.stamp.time) return { sets: [] };
  const period = await periodAround(store, last, last, chosen.point.revision, DISTANCE_MS.withoutNote);
  const { sets } = await search(
    store,
    chosen,
    { keys, only, ...period, from: to + 1, operation },
    () => true,
  );
  return { sets };
}

/**
 * Returns some of the busy keys that the author of a guessed set rewrote at its time, in ascending order. They can be heartbeats,
 * or the rest of a regular job's bad round, whose set lacks the keys that change in every round.
 */
export async function findNearbyBusyKeys(
  store: HistoryStore,
  chosen: Part,
  first: Change,
  last: Change,
): Promise<ByteString[]> {
  const { stamp } = first;
  const {
    query: { keys, only },
    point,
    includes,
  } = chosen;
  if (!isListed(chosen) || only || stamp.operation || !hasComparableOrigin(first)) return [];
  const period = await periodAround(store, first, last, point.revision, ROUND_PAUSE_MS_MAX);
  const query = { keys, ...period, ...originFilterOf(stamp), keysOnly: true, expectedCount: 100 };
  const found = new Set<ByteString>();
  let count = 0;
  const onMissing = ignoringGaps("a busy key near the set changes no step, and would only add a note");
  for await (const { changes } of readChanges(store, query, onMissing)) {
    for (const change of changes.filter(isRoutine).filter(testOf(query)))
      if (joinsSet(change) && originOf(change.stamp) === originOf(stamp)) found.add(change.key);
    count += changes.filter((change) => !includes(change)).length;
    if (count >= CHANGES_MAX) break;
  }
  return [...found].sort(compare);
}

function isListed({ kind, idText }: Part): boolean {
  return kind === "entry" || (kind === "deletion" && idText !== undefined);
}

function hasComparableOrigin(change: Change): boolean {
  return (
    Boolean(change.stamp.author && change.stamp.time) && !isKubernetesWrite(change) && !isRoutine(change)
  );
}

/**
 * Returns the span of a set with the origin of `stamp` that was in progress at the `first` chosen change. A list shows such a set
 * as the older one. The span of a guessed set leaves out what precedes `first` by more than a pause.
 */
export async function findSetInProgress(
  store: HistoryStore,
  { query: { keys }, point }: Part,
  first: Change,
  stamp: JsonStamp,
): Promise<Span | undefined> {
  const { operation } = stamp;
  const period = operation
    ? { from: startRevisionOf(operation) + 1 }
    : await periodAround(store, first, first, point.revision, PAUSE_MS_MAX);
  const query = { keys, ...period, to: point.revision, untilMs: undefined, ...originFilterOf(stamp) };
  const detail = {
    keysOnly: true,
    hasPrevious: true,
    isOldestFirst: true,
    skipsRoutine: true,
    expectedCount: 100,
  };
  const origin = originOf(stamp);
  let span: Span | undefined;
  let lastMs = 0;
  const onMissing = ignoringGaps(
    "the caller asks only about keys that have their wanted state, and writes none of them",
  );
  for await (const { changes } of readChanges(store, { ...query, ...detail }, onMissing)) {
    for (const change of changes) {
      if (originOf(change.stamp) !== origin || isRoutine(change) || isUnchanged(change) || !joinsSet(change))
        continue;
      const timeMs = Date.parse(change.stamp.time ?? "");
      const continues = span !== undefined && (operation !== undefined || timeMs - lastMs <= PAUSE_MS_MAX);
      if (!continues && change.revision > first.revision) return span;
      span = { from: (continues && span?.from) || change.revision, to: change.revision };
      lastMs = timeMs;
    }
  }
  return span;
}

export async function periodAround(
  store: HistoryStore,
  { stamp }: Change,
  last: Change,
  latest: number,
  distanceMs: number,
) {
  const sinceMs = Date.parse(stamp.time ?? "") - distanceMs;
  const untilMs = Date.parse(last.stamp.time ?? "") + distanceMs;
  // The revisions only save work, so a clock that was set back must not fail the undo.
  const revisionAt = (timeMs: number) =>
    store.revisionAt(timeMs).catch((error) => {
      if (store.failureOf(error).kind !== "ambiguousTime") throw error;
    });
  return {
    sinceMs,
    untilMs,
    from: (await revisionAt(sinceMs)) ?? 1,
    to: Math.min(latest, (await revisionAt(untilMs)) ?? latest),
  };
}

async function search(
  store: HistoryStore,
  chosen: Part,
  query: KeySetQuery,
  isRelated: (change: Change) => boolean,
): Promise<Neighbours> {
  const test = testOf(query);
  const includes = (change: Change) => test(change) && isRelated(change);
  const reader = new ChangeSetReader(store, { ...chosen, filter: {}, query, includes });
  const sets: ChangeSet[] = [];
  try {
    while (!reader.isDone && reader.changeCount < CHANGES_MAX) sets.push(...(await reader.readPage()));
  } finally {
    await reader.close();
  }
  return {
    sets: [...sets, ...reader.pendingSets()].filter(({ undone }) => undone !== "all"),
    gap: reader.missing.gaps[0],
  };
}
