/** The reads of `gather` for what a plan leaves out, although it may belong to the same work. */

import { type Change, isSameState, type UndoStore } from "../history/index.ts";
import type { Gap } from "../lib/api/change-query.ts";
import { type ByteString, compare } from "../lib/text/byte-string.ts";
import { inBatches } from "../plan/index.ts";
import type { Caveat } from "./caveats.ts";
import { type ChangeSet, originOf } from "./change-sets/change-set.ts";
import { LeftInSpan } from "./change-sets/left-in-span.ts";
import { findNearbyBusyKeys, findNeighbours } from "./change-sets/neighbours.ts";
import type { BusyKey, ChosenChanges, PartEnds } from "./gather-chosen.ts";
import { partOf, type Selected } from "./select.ts";

interface Around {
  readonly precedingGap: Gap | undefined;
  readonly left: LeftInSpan;
  readonly caveats: readonly Caveat[];
}

/** Returns whether a part is one change set with a known author, and not a period or revisions. */
export function isAuthorsSet({ part, first }: PartEnds): boolean {
  return (part.kind === "entry" || part.kind === "operation") && first.stamp.authorKind !== undefined;
}

/** Looks for what the authors of the chosen sets have done during them, and shortly before and after. */
export async function readAround(
  store: UndoStore,
  selected: Selected,
  ends: readonly PartEnds[],
): Promise<Around> {
  const left = new LeftInSpan();
  const isSelected = (change: Change) => partOf(selected, change) !== undefined;
  const found: ChangeSet[] = [];
  let precedingGap: Gap | undefined;
  for (const each of ends) {
    const { sets, gap } = await findNeighbours(store, each.part, each.first, each.last);
    found.push(...sets);
    precedingGap ??= gap;
    if (!isAuthorsSet(each)) continue;
    const { operation, time } = each.first.stamp;
    if (!each.fillsSpan) await left.read(store, each.part, each, isSelected);
    if (operation === undefined && time !== undefined)
      await left.readEdges(store, each.part, each, isSelected);
  }
  const isChosen = ({ from, to, stamp }: ChangeSet) =>
    ends.some(
      ({ first, last }) =>
        first.revision <= from && to <= last.revision && originOf(first.stamp) === originOf(stamp),
    );
  const related = [...found.filter((set) => !isChosen(set)), ...left.sets];
  const sets = [...new Map(related.map((set) => [set.to, set])).values()];
  const hasOtherAuthors = selected.parts.some((part) => part.kind === "operation" && part.hasOtherAuthors);
  const sharing = hasOtherAuthors ? sets.filter((set) => found.includes(set)) : [];
  const others = sets.filter((set) => !sharing.includes(set));
  const notes = new Set(ends.map(({ first }) => first.stamp.note));
  const haveSameNote = others.every(({ stamp: { note } }) => note !== undefined && notes.has(note));
  const caveats: Caveat[] = [];
  if (precedingGap) caveats.push({ kind: "precedingGap", effect: "note", gap: precedingGap });
  if (sharing.length > 0) caveats.push({ kind: "neighbours", effect: "incomplete", sets: sharing });
  if (others.length > 0) caveats.push({ kind: "neighbours", effect: "note", sets: others, haveSameNote });
  return { precedingGap, left, caveats };
}

/** Returns the caveats about the keys that no list shows as a part of the chosen sets. */
export async function readLeftKeys(
  store: UndoStore,
  { ends, busyKeys }: ChosenChanges,
  left: LeftInSpan,
  planned: Iterable<{ readonly key: ByteString }>,
): Promise<Caveat[]> {
  const nearby = new Set(left.busyKeys);
  for (const { part, first, last } of ends)
    for (const key of await findNearbyBusyKeys(store, part, first, last)) nearby.add(key);
  const writes = await withCurrentResults(store, busyKeys.values());
  for (const key of busyKeys.keys()) nearby.add(key);
  for (const { key } of writes) nearby.delete(key);
  if (nearby.size > 0) for (const { key } of planned) nearby.delete(key);
  const leased = new Set([...left.leasedKeys].filter((key) => !left.releasedKeys.has(key)));
  const caveats: Caveat[] = [];
  if (writes.length > 0) caveats.push({ kind: "busyKeys", effect: "incomplete", writes });
  if (left.releasedKeys.size > 0)
    caveats.push({ kind: "releasedKeys", effect: "note", revisions: left.releasedKeys });
  const [stamp] = ends
    .toSorted((one, other) => one.first.revision - other.first.revision)
    .map(({ first }) => first.stamp);
  if (nearby.size > 0 && stamp !== undefined) {
    const loops = [...left.loopKeys].filter(([key]) => nearby.has(key));
    const effect = (await hasEndedLoop(store, loops)) ? "incomplete" : "note";
    caveats.push({ kind: "nearbyBusyKeys", effect, keys: [...nearby].sort(compare), stamp });
  }
  for (const [kind, keys] of [
    ["leasedKeys", leased],
    ["kubernetesKeys", left.kubernetesKeys],
  ] as const)
    if (keys.size > 0) caveats.push({ kind, effect: "note", keys: [...keys].sort(compare) });
  return caveats;
}

/** Returns whether a loop began and ended within its set. Its key is then no heartbeat, and keeps what the set has left. */
async function hasEndedLoop(store: UndoStore, loops: Iterable<[ByteString, number]>): Promise<boolean> {
  let hasEnded = false;
  await inBatches(
    store.failureOf,
    loops,
    ([key]) => key.length,
    async (batch) => {
      const versions = await store.get(batch.map(([key]) => key));
      hasEnded ||= batch.some(
        ([, end], index) => (versions[index]?.modRevision ?? Number.POSITIVE_INFINITY) <= end,
      );
    },
  );
  return hasEnded;
}

/** Returns the busy keys that still have what the chosen transactions wrote. For the others, the user has nothing to do. */
async function withCurrentResults(store: UndoStore, keys: Iterable<BusyKey>): Promise<BusyKey[]> {
  const current: BusyKey[] = [];
  const sizeBytesOf = ({ key, result }: BusyKey) => key.length + (result?.value.length ?? 0);
  await inBatches(store.failureOf, keys, sizeBytesOf, async (batch) => {
    const versions = await store.get(batch.map(({ key }) => key));
    current.push(...batch.filter(({ result }, index) => isSameState(versions[index], result)));
  });
  return current;
}
