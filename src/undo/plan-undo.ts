/**
 * Gathers the facts for an undo, and makes its plan. It reads the chosen changes, then the current state of their keys, and then
 * what others did to those keys whose revisions show that they may have. The rules are in planner.ts.
 */

import type { Gap, Span } from "../lib/api/change-query.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { authorOf, type Change, isSameState, typeOf, type Version } from "./change.ts";
import { type ChangeSet, originOf, PAUSE_MS_MAX, SAMPLE_KEYS_MAX } from "./change-set.ts";
import { type Choice, type Chosen, chooseNote, type Parts, resolveChoice } from "./choice.ts";
import { excludedError, gapError, UndoError } from "./errors.ts";
import { type KeyEvent, type KeyPast, keyPastsOf } from "./key-past.ts";
import { coverOf, limitedTo, namesIn } from "./key-set.ts";
import { ChosenObjects } from "./kubernetes/chosen-objects.ts";
import { isUnwantedRoutine, isUnwantedRoutinePrefix } from "./kubernetes/key.ts";
import type { EncryptionOptions } from "./kubernetes/policy.ts";
import { type EarlierDeletions, earlierDeletionsOf } from "./kubernetes/select-deletion.ts";
import { findNearbyBusyKeys, findNeighbours, findSetInProgress } from "./neighbours.ts";
import { startRevisionOf } from "./operation-id.ts";
import { inBatches } from "./plan/batches.ts";
import { filter, type List, type Lists } from "./plan/lists.ts";
import { type BuiltPlan, LeaseReader, PlanBuilder } from "./plan-builder.ts";
import { type UndoStep, undoStepFor } from "./planner.ts";
import { Missing, readChanges } from "./read-changes.ts";
import { readChosen } from "./read-chosen.ts";
import { lacksStamp } from "./selection.ts";
import type { UndoStore } from "./store.ts";
import { overwriteCountOf } from "./streak.ts";
import { hullOf, originTagOf } from "./undone.ts";

export interface PlanOptions extends EncryptionOptions {
  readonly lists: Lists;
  /** If true, the changes of others do not protect a key. The steps name their authors. */
  readonly overwrites?: boolean | undefined;
  /** Called if a part of the chosen period cannot be read. The plan leaves that part out unless this throws, which is the default. */
  readonly acceptGaps?: ((gaps: readonly Gap[]) => void | Promise<void>) | undefined;
}

export interface BusyWrites {
  readonly key: ByteString;
  /** The spans in which only the chosen transactions wrote the key. */
  readonly spans: readonly Span[];
}

export interface UndoPlan extends BuiltPlan {
  /** The first and the last chosen revision. It is undefined for an operation that wrote nothing. */
  readonly span: Span | undefined;
  /** Like `span`, but without the changes that the policy for Kubernetes has added. */
  readonly selectedSpan: Span | undefined;
  /** What an earlier undo took back, if the chosen period lacks some of that and so can bring it back. */
  readonly redoneSpan: Span | undefined;
  /** The default note of the writes. */
  readonly note: string;
  /** The parts of the period that were not examined: the accepted gaps, and the start of the history if the choice has no start. */
  readonly gaps: readonly Gap[];
  /** Prefixes of Kubernetes' leases and events whose changes the change log has left out. */
  readonly excluded: readonly ByteString[];
  /** Later revisions that cannot be read, and in which the plan may discard a change without naming it. */
  readonly laterGaps: readonly Gap[];
  /** Revisions directly before a chosen set that cannot be read. The set may have begun in them. */
  readonly precedingGap: Gap | undefined;
  /** Sets that were not chosen, and that may belong to the same work. */
  readonly neighbours: readonly ChangeSet[];
  /** Busy keys that the chosen transactions have written too, such as a count. They are in no set, and are left as they are. */
  readonly busyKeys: readonly BusyWrites[];
  /** Examples of other busy keys that the author of a chosen set rewrote at its time. They too are left as they are. */
  readonly nearbyBusyKeys: readonly ByteString[];
  /** The note that the filter has selected, followed by the others that contain its words. */
  readonly notes: readonly string[];
  /** The number of changes that were left out because they lack the author or the time to compare. */
  readonly unstampedCount: number;
  readonly earlierDeletions: readonly EarlierDeletions[];
}

/** @throws UndoError if nothing is chosen, an ID is wrong, several notes match, history is missing, or the lists are full. */
export async function planUndo(store: UndoStore, choice: Choice, options: PlanOptions): Promise<UndoPlan> {
  const parts = await resolveChoice(store, choice);
  const notes = await notesOf(store, parts, choice.filter.note);
  const facts = new UndoFacts(store, parts, notes[0], options);
  await facts.readChosen();
  const { gaps, excluded } = facts.missing;
  const span = facts.spans.size > 0 ? hullOf([...facts.spans.values()]) : undefined;
  if (span === undefined && !parts.every((part) => part.isEmptyOperation))
    throw gaps.length > 0 ? gapError(gaps) : facts.nothingSelectedError();
  const [unused] = facts.unusedIds;
  if (unused !== undefined && gaps.length === 0)
    throw new UndoError({ kind: "nothingSelected" }, `${unused} selects no change`);
  // A choice without a start means the changes that are still kept, so the start of the history is no gap in it, unless a
  // chosen operation began before it.
  const lost = gaps.filter(
    ({ isStart, to }) => !isStart || to > facts.operationStart || parts.some((part) => part.hasStart),
  );
  const { acceptGaps = (missing) => Promise.reject(gapError(missing)) } = options;
  if (lost.length > 0) await acceptGaps(lost);

  await facts.readPresent();
  // The changes of others are read after the keys, because a missing key may have been deleted in the meantime.
  const laterGaps = await facts.readOthers();
  await facts.readOlderSets();
  const built = await facts.build(options, span?.from ?? 1);
  if (facts.thinned !== undefined) {
    await acceptGaps([facts.thinned]);
    gaps.push(facts.thinned);
  }
  built.plan.leavesOutRelated =
    facts.busyKeys.size > 0 || (parts.some((part) => part.hasOtherAuthors) && facts.neighbours.length > 0);
  const mayDiscard = built.plan.counts.create > 0 || options.overwrites;
  return {
    ...built,
    span,
    selectedSpan: facts.selectedSpan,
    redoneSpan: facts.redoneSpan,
    note: span === undefined ? "undo" : `undo ${[...new Set([span.from, span.to])].join("..")}`,
    gaps,
    excluded: [...excluded],
    laterGaps: mayDiscard ? laterGaps.filter(({ to }) => !gaps.some((gap) => gap.to === to)) : [],
    precedingGap: facts.precedingGap,
    neighbours: facts.neighbours,
    busyKeys: [...facts.busyKeys.values()],
    nearbyBusyKeys: [...facts.nearbyBusyKeys]
      .filter((key) => !facts.busyKeys.has(key))
      .slice(0, SAMPLE_KEYS_MAX),
    notes,
    unstampedCount: facts.unstampedCount,
    earlierDeletions: await earlierDeletionsOf(store, parts),
  };
}

async function notesOf(store: UndoStore, parts: Parts, words: string | undefined): Promise<string[]> {
  if (words === undefined) return [];
  const [notes, ordinaryNotes] = [new Set<string>(), new Set<string>()];
  for (const { query, includes } of parts) {
    // The plan reads the same revisions, and reports what is missing from them.
    for await (const { changes } of readChanges(
      store,
      { ...query, keysOnly: true, skipsRoutine: true },
      new Missing(),
    ))
      for (const { stamp } of changes.filter(includes)) {
        notes.add(stamp.note ?? "");
        if (stamp.undoes === undefined) ordinaryNotes.add(stamp.note ?? "");
      }
  }
  return [...new Set([chooseNote(words, notes, ordinaryNotes), ...notes])];
}

class UndoFacts {
  readonly missing = new Missing();
  /** The span of the chosen changes of each origin, by its tag. */
  readonly spans = new Map<string, Span>();
  /** The IDs that select nothing, although no prefix or pattern narrows them. */
  readonly unusedIds: string[] = [];
  readonly busyKeys = new Map<ByteString, BusyWrites & { readonly previous: number | undefined }>();
  readonly nearbyBusyKeys = new Set<ByteString>();
  selectedSpan: Span | undefined;
  redoneSpan: Span | undefined;
  neighbours: ChangeSet[] = [];
  precedingGap: Gap | undefined;
  /** The keys that the plan leaves out, because their wanted values have been thinned. */
  thinned: Gap | undefined;
  unstampedCount = 0;
  /** The revision after which the oldest chosen operation began. */
  operationStart = Number.POSITIVE_INFINITY;
  readonly #store: UndoStore;
  readonly #parts: Parts;
  readonly #note: string | undefined;
  readonly #lists: Lists;
  readonly #overwrites: boolean;
  readonly #events: List<{
    readonly key: ByteString;
    readonly event: KeyEvent;
    readonly followsOwnWrite?: boolean;
  }>;
  /** The current state of each key, in ascending order, and whether others may have changed it since its first chosen change. */
  readonly #states: List<{
    readonly key: ByteString;
    readonly current: Version | undefined;
    readonly mayHaveOthers: boolean;
  }>;
  readonly #leases: LeaseReader;
  readonly #objects: ChosenObjects;
  #othersFrom = Number.POSITIVE_INFINITY;
  /** The oldest chosen change, if one entry of a list is chosen whose author is known, and conflicts matter. */
  #entryStart: Change | undefined;
  /** The stamps of the others, and their sets that were in progress at `#entryStart`, by the tags of their origins. */
  readonly #otherStamps = new Map<string, JsonStamp>();
  readonly #olderSets = new Map<string, Span | undefined>();

  constructor(
    store: UndoStore,
    parts: Parts,
    note: string | undefined,
    { lists, overwrites = false }: PlanOptions,
  ) {
    this.#store = store;
    this.#parts = parts;
    this.#note = note;
    this.#lists = lists;
    this.#overwrites = overwrites;
    this.#events = lists.sortedList();
    this.#states = lists.list();
    this.#leases = new LeaseReader(store);
    this.#objects = new ChosenObjects(store);
  }

  async readChosen(): Promise<void> {
    const chosen: (Span & { readonly origin: string })[] = [];
    for (const part of this.#parts) {
      const [first, last] = await this.#readPart(part);
      if (first === undefined || last === undefined) continue;
      const { sets, gap } = await findNeighbours(this.#store, part, first, last);
      this.neighbours.push(...sets.filter(({ to }) => !this.neighbours.some((known) => known.to === to)));
      this.precedingGap ??= gap;
      for (const key of await findNearbyBusyKeys(this.#store, part, first, last))
        this.nearbyBusyKeys.add(key);
      if (part.isVerified && this.#parts.length === 1 && first.stamp.authorKind && !this.#overwrites)
        this.#entryStart = first;
      chosen.push({ from: first.revision, to: last.revision, origin: originOf(first.stamp) });
    }
    if (chosen.length > 0) this.selectedSpan = hullOf(chosen);
    this.neighbours = this.neighbours.filter(
      (set) =>
        !chosen.some(
          ({ from, to, origin }) => from <= set.from && set.to <= to && origin === originOf(set.stamp),
        ),
    );
    for await (const change of this.#objects.earlierMarks(this.missing)) this.#addChosen(change);
  }

  nothingSelectedError(): UndoError {
    const revision = this.#objects.possiblyMarked[0]?.current?.modRevision;
    const suspect = `, but revision ${revision} may have begun the deletion of an encrypted Secret`;
    return new UndoError({ kind: "nothingSelected" }, `no change is selected${revision ? suspect : ""}`);
  }

  async readPresent(): Promise<void> {
    const sizeBytesOf = ({ key, first, result }: KeyPast) =>
      key.length + Math.max(first.before?.value.length ?? 0, result?.value.length ?? 0);
    await inBatches(this.#store.failureOf, this.#pasts(), sizeBytesOf, async (pasts) => {
      const states = await this.#store.get(pasts.map(({ key }) => key));
      for (const [index, past] of pasts.entries()) await this.#addState(past, states[index]);
    });
  }

  /** Returns the gaps. The keys are still in the state that the plan shows, so a gap does not prevent the undo. */
  async readOthers(): Promise<Gap[]> {
    const store = this.#store;
    const cover = coverOf(filter(this.#states, ({ mayHaveOthers }) => mayHaveOthers));
    const [range] = cover.ranges;
    if (range === undefined) return [];
    const keys = limitedTo(
      cover,
      this.#parts.length === 1 ? this.#parts[0].query.keys.ranges : await store.readableRanges(),
    );
    const { revision: to } = await store.now(range.key);
    const missing = new Missing();
    for await (const { changes } of readChanges(
      store,
      { keys, from: this.#othersFrom, to, keysOnly: true, skipsRoutine: true },
      missing,
    )) {
      for (const change of changes.filter((each) => this.#partOf(each) === undefined)) {
        const event = eventOf(change, change.stamp.authorKind === "server" ? "expiry" : "other");
        this.#events.push({ key: sortKeyOf(change), event });
        if (this.#entryStart) this.#otherStamps.set(event.originTag, change.stamp);
        this.#objects.addRemoval(change);
      }
    }
    return missing.gaps;
  }

  async readOlderSets(): Promise<void> {
    if (this.#entryStart === undefined || this.#otherStamps.size === 0) return;
    const states = this.#states[Symbol.iterator]();
    for (const past of this.#pasts()) {
      const { originTag = "" } = past.reversalAt(states.next().value?.current) ?? {};
      const stamp = this.#otherStamps.get(originTag);
      if (stamp === undefined || this.#olderSets.has(originTag)) continue;
      this.#olderSets.set(
        originTag,
        await findSetInProgress(this.#store, this.#parts[0], this.#entryStart, stamp),
      );
    }
  }

  async build(options: PlanOptions, from: number): Promise<BuiltPlan> {
    const policy = await this.#objects.policyFor(this.#parts, options);
    const [{ id, query, point }] = this.#parts;
    const builder = new PlanBuilder(this.#lists, point);
    const states = this.#states[Symbol.iterator]();
    let unchangedCount = 0;
    let isPartial = false;
    let leavesOutKey = false;
    for (const past of this.#pasts()) {
      const step = this.#stepFor(past, states.next().value?.current);
      if (step.action !== "unchanged" && id === undefined) this.redoneSpan ??= past.redoneFrom(query.from);
      if (policy.takes(step) || (step.wanted?.isThinned && isUnwantedRoutine(step.key))) continue;
      if (step.action === "unchanged") unchangedCount += past.chosenCount;
      leavesOutKey ||= step.action === "conflict" || step.wanted?.isThinned === true;
      isPartial ||= step.keptAuthors !== undefined;
      if (step.wanted?.isThinned) this.#addThinned(past.startOf(this.#overwrites));
      else builder.add(step);
    }
    await builder.addObjects(policy, from);
    return builder.finish({
      parts: [...this.spans].map(([originTag, span]) => ({ ...span, originTag })),
      // A list credits this count to each chosen set, where it could make up for a key that was left out.
      unchangedCount: leavesOutKey ? 0 : unchangedCount,
      isPartial,
    });
  }

  /**
   * A key that an older set has since given its wanted state is a conflict. This undo has nothing to write, and so leaves no record
   * that could keep the undo of that set from bringing the chosen change back. That undo notices the overlap itself only if its set
   * has also written the key before.
   */
  #stepFor(past: KeyPast, current: Version | undefined): UndoStep {
    const step = undoStepFor(past, current, this.#leases, this.#overwrites);
    const reversal = past.reversalAt(current);
    const set = reversal && this.#olderSets.get(reversal.originTag);
    const isInterleaved =
      set && reversal.revision <= set.to && (past.first.before?.modRevision ?? 0) < set.from;
    return isInterleaved ? { ...step, action: "conflict", laterAuthors: past.laterAuthorsAt(current) } : step;
  }

  #addThinned({ key, revision }: KeyEvent): void {
    const {
      from = revision,
      to = revision,
      thinned: { keys, keyCount } = { keys: [], keyCount: 0 },
    } = this.thinned ?? {};
    const thinned = { keys: [...keys, key].slice(0, SAMPLE_KEYS_MAX), keyCount: keyCount + 1 };
    const span = { from: Math.min(from, revision), to: Math.max(to, revision) };
    this.thinned = { ...span, fromTimeMs: 0, toTimeMs: 0, isStart: false, thinned };
  }

  /** Returns the first part that has a change. */
  #partOf(change: Change): Chosen | undefined {
    return this.#note === undefined || change.stamp.note === this.#note
      ? this.#parts.find((part) => part.includes(change))
      : undefined;
  }

  /** Returns the oldest and the newest change of a part. */
  async #readPart(part: Chosen): Promise<(Change | undefined)[]> {
    const { onGap } = this.missing;
    const onExcluded = (prefix: ByteString): void => {
      // Kubernetes' leases and events are usually excluded. They would otherwise block every undo that has no prefix.
      if (isUnwantedRoutinePrefix(prefix, namesIn(part.filter))) this.missing.onExcluded(prefix);
      else if (!part.isVerified) throw excludedError(prefix);
    };
    for (const gap of part.laterGaps ?? []) onGap(gap);
    let isUsed = part.isEmptyOperation || namesIn(part.filter).length > 0;
    let first: Change | undefined;
    let last: Change | undefined;
    const isChosen = (change: Change) => this.#partOf(change) === part;
    for await (const changes of readChosen(this.#store, part.query, isChosen, { onGap, onExcluded })) {
      if (part.isVerified) this.#addBusyKeys(part, changes);
      for (const change of changes) {
        if (lacksStamp(part.query, change.stamp)) this.unstampedCount++;
        isUsed ||= part.includes(change);
        if (!isChosen(change)) continue;
        this.#addChosen(change, part);
        first = change;
        last ??= change;
      }
      await this.#objects.decode();
    }
    for await (const change of this.#objects.impliedBy(part, this.missing)) {
      this.#addChosen(change);
      isUsed = true;
    }
    if (!isUsed && part.id) this.unusedIds.push(part.id.text);
    return [first, last];
  }

  #addBusyKeys(part: Chosen, changes: readonly Change[]): void {
    const revisions = new Set(changes.filter(part.includes).map(({ revision }) => revision));
    for (const change of changes) {
      const { key, revision, before } = change;
      if (!revisions.has(revision) || this.#parts.some((each) => each.includes(change))) continue;
      // The changes arrive newest first.
      const { spans = [], previous } = this.busyKeys.get(key) ?? {};
      const joined = previous === revision ? spans[0] : undefined;
      const span = { from: revision, to: joined?.to ?? revision };
      this.busyKeys.set(key, {
        key,
        spans: [span, ...spans.slice(joined ? 1 : 0)],
        previous: before?.modRevision,
      });
    }
  }

  #addChosen(change: Change, part?: Chosen): void {
    const { key, revision, before, after, stamp, beforeStamp, streak } = change;
    this.#objects.add(change);
    const previous = before &&
      beforeStamp && {
        key,
        revision: before.modRevision,
        before: undefined,
        after: before,
        stamp: beforeStamp,
      };
    const event = {
      ...eventOf(change, "chosen"),
      before,
      after,
      ...(part?.isWholeRuns && overwriteCountOf(streak) > 0 && { isContinuation: true }),
      ...(previous && this.#partOf(previous) && !part?.isVerified && { isBeforeSelected: true }),
    };
    if (stamp.operation)
      this.operationStart = Math.min(this.operationStart, startRevisionOf(stamp.operation));
    const followsOwnWrite = beforeStamp !== undefined && isSameWork(beforeStamp, stamp);
    this.#events.push(
      { key: sortKeyOf(change), event, followsOwnWrite },
      (before?.value.length ?? 0) + (after?.value.length ?? 0),
    );
    const { from = revision, to = revision } = this.spans.get(event.originTag) ?? {};
    this.spans.set(event.originTag, { from: Math.min(from, revision), to: Math.max(to, revision) });
  }

  async #addState(past: KeyPast, current: Version | undefined): Promise<void> {
    const { key, first, result } = past;
    this.nearbyBusyKeys.delete(key);
    const isUntouched = result !== undefined && current?.modRevision === result.modRevision;
    const isSettled =
      isSameState(current, first.before) && (!this.#entryStart || isSameState(current, result));
    const mayHaveOthers = past.mayBeInterleaved || !(isUntouched || isSettled);
    if (mayHaveOthers) this.#othersFrom = Math.min(this.#othersFrom, first.revision + 1);
    this.#states.push({ key, current, mayHaveOthers }, current?.value.length);
    await this.#leases.read(first.before);
    await this.#leases.read(past.startOf(false).before);
  }

  #pasts(): Generator<KeyPast> {
    return keyPastsOf(this.#sortedEvents());
  }

  *#sortedEvents(): Generator<KeyEvent> {
    const unreadTo = this.precedingGap?.to ?? 0;
    for (const { event, followsOwnWrite } of this.#events)
      yield followsOwnWrite && (event.before?.modRevision ?? 0) <= unreadTo
        ? { ...event, isBeforeSelected: true }
        : event;
  }
}

function eventOf({ key, revision, after, stamp }: Change, kind: KeyEvent["kind"]): KeyEvent {
  return {
    key,
    revision,
    kind,
    type: typeOf({ after }),
    author: authorOf(stamp),
    originTag: originTagOf(stamp),
    undoes: stamp.undoes,
    timeMs: stamp.authorKind && stamp.time && !stamp.operation ? Date.parse(stamp.time) : undefined,
  };
}

/** Without a note or an operation, only the time distinguishes a set from its author's earlier work. */
function isSameWork(earlier: JsonStamp, later: JsonStamp): boolean {
  if (originOf(earlier) !== originOf(later)) return false;
  return (
    (later.note ?? later.operation) !== undefined ||
    Date.parse(later.time ?? "") - Date.parse(earlier.time ?? "") <= PAUSE_MS_MAX
  );
}

/** Returns a text that sorts by key and then by revision. The zero bytes of the key are escaped, so that two can end it. */
function sortKeyOf({ key, revision }: Change): ByteString {
  return `${key.replaceAll("\0", "\0\x01")}\0\0${String(revision).padStart(16, "0")}` as ByteString;
}
