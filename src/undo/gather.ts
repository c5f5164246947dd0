/** Stage 2 of an undo reads everything that the rules for keys depend on. Each read returns a new value, and changes no earlier one. */

import {
  type Change,
  coverOf,
  ignoringGaps,
  isRoutine,
  isSameState,
  isUnchanged,
  limitedTo,
  Missing,
  ROUTINE_OVERWRITES,
  readChanges,
  type UndoStore,
  type Version,
} from "../history/index.ts";
import { holdsObject } from "../kubernetes/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { filter, inBatches, type List, type Lists } from "../plan/index.ts";
import type { Caveat } from "./caveats.ts";
import { findEarlierDeletions } from "./change-sets/cascades/select-deletion.ts";
import { findSetInProgress } from "./change-sets/neighbours.ts";
import { hullOf } from "./change-sets/undone.ts";
import { isAuthorsSet, readAround, readLeftKeys } from "./gather-around.ts";
import { type ChosenChanges, gatherChosen, type PartEnds } from "./gather-chosen.ts";
import {
  type ChosenPast,
  chosenPastsOf,
  type OthersEvents,
  OthersEventsBuilder,
  wholePastsOf,
} from "./key-events.ts";
import type { KeyPast } from "./key-rules/key-past.ts";
import type { Leases } from "./key-rules/planner.ts";
import type { IntentOptions, Removals } from "./kube-policy/chosen-objects.ts";
import type { ObjectIntents } from "./kube-policy/object-steps.ts";
import { LeaseReader } from "./plan-builder.ts";
import { partOf, type Selected } from "./select.ts";

export interface GatherOptions extends IntentOptions {
  readonly lists: Lists;
  /** If true, the changes of others do not protect a key. The steps name their authors. */
  readonly overwrites?: boolean | undefined;
  /** If true, a key keeps the changes of others to other fields or lines. `overwrites` then applies only to the remaining keys. */
  readonly merges?: boolean | undefined;
}

/** A key with a chosen change. Its past includes the changes of others. */
export interface KeyState {
  readonly past: KeyPast;
  readonly current: Version | undefined;
}

export interface Evidence extends Pick<ChosenChanges, "spans"> {
  readonly selected: Selected;
  /** Yields each key with a chosen change, in ascending order. The keys can be on disk. */
  readonly keys: () => Iterable<KeyState>;
  readonly leases: Leases;
  /** The sets of others that were in progress when the chosen entry began, by the tags of their origins. */
  readonly olderSets: ReadonlyMap<string, Span | undefined>;
  /** The keys that were busy before the chosen changes, if only their earlier changes show that. */
  readonly busyBefore: ReadonlySet<ByteString>;
  readonly objects: ObjectIntents;
  readonly selectedSpan: Span | undefined;
  readonly caveats: readonly Caveat[];
}

interface Present {
  /** The current state of each key, in ascending order, and whether others may have changed it since its first chosen change. */
  readonly states: List<{
    readonly key: ByteString;
    readonly current: Version | undefined;
    readonly mayHaveOthers: boolean;
  }>;
  readonly leases: Leases;
  /** The first revision in which others may have done so. */
  readonly othersFrom: number;
  /** True if a put that has changed nothing, or only the status of an object, could be taken for a conflict. */
  readonly mayHaveRepeats: boolean;
}

/** What others have done to the chosen keys since their first chosen changes. */
interface Others {
  readonly events: OthersEvents;
  readonly removals: Removals;
  /** A stamp for each origin, by its tag. It is empty unless the choice is one entry of a list. */
  readonly stamps: ReadonlyMap<string, JsonStamp>;
  readonly gaps: readonly Gap[];
}

/** @throws UndoError if no chosen change can be read, an ID selects none, or the lists are full. */
export async function gather(
  store: UndoStore,
  selected: Selected,
  options: GatherOptions,
): Promise<Evidence> {
  const { lists, overwrites } = options;
  const chosen = await gatherChosen(store, selected, lists);
  const around = await readAround(store, selected, chosen.ends);
  const unreadTo = around.precedingGap?.to ?? 0;
  const entry = overwrites ? undefined : onlyEntryOf(selected, chosen);
  const present = await readPresent(
    store,
    chosenPastsOf(chosen.events, unreadTo),
    lists,
    entry !== undefined,
  );
  // The changes of others are read after the keys, because a missing key may have been deleted in the meantime.
  const others = await readOthers(store, selected, chosen, present, lists, entry !== undefined);
  const keys = () => withStates(wholePastsOf(chosen.events, others.events, unreadTo), present);
  return {
    selected,
    keys,
    leases: present.leases,
    olderSets: await readOlderSets(store, entry, keys(), others.stamps),
    busyBefore: await readBusyBefore(store, selected, keys()),
    objects: await chosen.objects.readIntents(selected.parts, others.removals, options),
    spans: chosen.spans,
    selectedSpan: chosen.ends.length > 0 ? hullOf(chosen.ends.map(spanOf)) : undefined,
    caveats: [
      ...selected.caveats,
      ...chosen.caveats,
      ...others.gaps.map((gap): Caveat => ({ kind: "laterGap", effect: "note", gap })),
      ...around.caveats,
      ...(await readLeftKeys(store, chosen, around.left, present.states)),
      ...(await readEarlierDeletions(store, selected)),
    ],
  };
}

function spanOf({ first, last }: PartEnds): Span {
  return { from: first.revision, to: last.revision };
}

/** Returns the set that a list shows, if it is the whole choice and its author is known. */
function onlyEntryOf({ parts }: Selected, { ends: [ends] }: ChosenChanges): PartEnds | undefined {
  return parts.length === 1 && ends !== undefined && isAuthorsSet(ends) ? ends : undefined;
}

/** @param isEntry - If true, it also matters who has given a key its wanted state. */
async function readPresent(
  store: UndoStore,
  pasts: Iterable<ChosenPast>,
  lists: Lists,
  isEntry: boolean,
): Promise<Present> {
  const states: Present["states"] = lists.list();
  const leases = new LeaseReader(store);
  let othersFrom = Number.POSITIVE_INFINITY;
  let mayHaveRepeats = false;
  const sizeBytesOf = ({ key, first, result }: ChosenPast) =>
    key.length + Math.max(first.before?.value.length ?? 0, result?.value.length ?? 0);
  await inBatches(store.failureOf, pasts, sizeBytesOf, async (batch) => {
    const versions = await store.get(batch.map(({ key }) => key));
    for (const [index, past] of batch.entries()) {
      const { key, first, result } = past;
      const current = versions[index];
      const isUntouched = result !== undefined && current?.modRevision === result.modRevision;
      const isSettled = isSameState(current, first.before) && (!isEntry || isSameState(current, result));
      const mayHaveOthers = past.mayBeInterleaved || !(isUntouched || isSettled);
      if (mayHaveOthers) othersFrom = Math.min(othersFrom, first.revision + 1);
      mayHaveRepeats ||=
        past.mayBeInterleaved ||
        (mayHaveOthers &&
          result !== undefined &&
          (isSameState(current, result) || holdsObject(key, result.value)));
      states.push({ key, current, mayHaveOthers }, current?.value.length);
      await leases.read(first.before);
      await leases.read(past.startOf(false).before);
    }
  });
  return { states, leases, othersFrom, mayHaveRepeats };
}

/**
 * Reads the changes of others. The keys are still in the state that the plan shows, so a gap does not prevent the undo.
 * @param isEntry - If true, the result has a stamp for each origin, by its tag.
 */
async function readOthers(
  store: UndoStore,
  selected: Selected,
  { objects }: ChosenChanges,
  { states, othersFrom, mayHaveRepeats }: Present,
  lists: Lists,
  isEntry: boolean,
): Promise<Others> {
  const events = new OthersEventsBuilder(lists);
  const removals = new Map<ByteString, Pick<Change, "revision" | "stamp">>();
  const stamps = new Map<string, JsonStamp>();
  const cover = coverOf(filter(states, ({ mayHaveOthers }) => mayHaveOthers));
  const [range] = cover.ranges;
  if (range === undefined) return { events, removals, stamps, gaps: [] };
  const { parts } = selected;
  const keys = limitedTo(
    cover,
    parts.length === 1 ? parts[0].query.keys.ranges : await store.readableRanges(),
  );
  const { revision: to } = await store.now(range.key);
  // Earlier releases did not record which puts were unchanged, so only the values show that.
  const detail = mayHaveRepeats
    ? { hasPrevious: true, isPreviousOptional: true, acceptsThinned: true }
    : { keysOnly: true };
  const query = { keys, from: othersFrom, to, skipsRoutine: true, ...detail };
  const isRepeat = (change: Change) =>
    isUnchanged(change) ||
    (mayHaveRepeats && change.after !== undefined && isSameState(change.before, change.after));
  const missing = new Missing();
  for await (const { changes } of readChanges(store, query, missing)) {
    for (const change of changes.filter((each) => partOf(selected, each) === undefined && !isRepeat(each))) {
      const { key, revision, stamp, after } = change;
      const { originTag } = events.add(change, objects.isEdit(change));
      if (isEntry) stamps.set(originTag, stamp);
      // The changes arrive newest first.
      if (after === undefined && objects.has(key) && !removals.has(key))
        removals.set(key, { revision, stamp });
    }
  }
  return { events, removals, stamps, gaps: missing.gaps };
}

function* withStates(pasts: Iterable<KeyPast>, present: Present): Iterable<KeyState> {
  const states = present.states[Symbol.iterator]();
  for (const past of pasts) yield { past, current: states.next().value?.current };
}

async function readOlderSets(
  store: UndoStore,
  entry: PartEnds | undefined,
  keys: Iterable<KeyState>,
  stamps: ReadonlyMap<string, JsonStamp>,
): Promise<Evidence["olderSets"]> {
  const sets = new Map<string, Span | undefined>();
  if (entry === undefined || stamps.size === 0) return sets;
  for (const { past, current } of keys) {
    const { originTag = "" } = past.reversalAt(current) ?? {};
    const stamp = stamps.get(originTag);
    if (stamp !== undefined && !sets.has(originTag))
      sets.set(originTag, await findSetInProgress(store, entry.part, entry.first, stamp));
  }
  return sets;
}

/** On etcd, a change does not have the streak of the version that it replaced. That matters only if the key was written again. */
async function readBusyBefore(
  store: UndoStore,
  { point, parts }: Selected,
  keys: Iterable<KeyState>,
): Promise<Set<ByteString>> {
  const busy = new Set<ByteString>();
  if (point.timelineId) return busy;
  const revisions = new Map<ByteString, number>();
  for (const { past, current } of keys) {
    const { before } = past.first;
    const isRewritten =
      current !== undefined && !isSameState(current, past.result) && !isSameState(current, before);
    if (isRewritten && before !== undefined && before.version > ROUTINE_OVERWRITES)
      revisions.set(past.key, before.modRevision);
  }
  if (revisions.size === 0) return busy;
  const cover = limitedTo(
    coverOf(Array.from(revisions.keys(), (key) => ({ key }))),
    parts[0].query.keys.ranges,
  );
  const span = hullOf(Array.from(revisions.values(), (revision) => ({ from: revision, to: revision })));
  const onMissing = ignoringGaps("a key that is not known to be busy stays a conflict");
  for await (const { changes } of readChanges(
    store,
    { keys: cover, ...span, keysOnly: true, skipsRoutine: true },
    onMissing,
  ))
    for (const change of changes)
      if (change.revision === revisions.get(change.key) && isRoutine(change)) busy.add(change.key);
  return busy;
}

async function readEarlierDeletions(store: UndoStore, selected: Selected): Promise<Caveat[]> {
  const caveats: Caveat[] = [];
  const isChosen = (change: Change) => partOf(selected, change) !== undefined;
  for (const part of selected.parts) {
    const deletions = part.kind === "deletion" && (await findEarlierDeletions(store, part.root, isChosen));
    if (deletions) caveats.push({ kind: "earlierDeletions", effect: "incomplete", ...deletions });
  }
  return caveats;
}
