/** The first read of `gather`: the chosen changes, and what they imply for Kubernetes' objects. */

import {
  type Change,
  excludedError,
  gapError,
  type HistoryStore,
  isUnchanged,
  Missing,
  namesIn,
  overwriteCountOf,
  startRevisionOf,
  typeOf,
  UndoError,
  type Version,
} from "../history/index.ts";
import { isUnwantedRoutinePrefix } from "../kubernetes/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { Lists } from "../plan/index.ts";
import type { BusyWrites, Caveat } from "./caveats.ts";
import type { Part } from "./change-sets/choice.ts";
import { lacksStamp } from "./change-sets/selection.ts";
import { type ChosenEvents, ChosenEventsBuilder } from "./key-events.ts";
import { ChosenObjects, type CollectedObjects } from "./kube-policy/chosen-objects.ts";
import { readChosen } from "./read-chosen.ts";
import { partOf, type Selected } from "./select.ts";

/** A part with its oldest and its newest change. */
export interface PartEnds {
  readonly part: Part;
  readonly first: Change;
  readonly last: Change;
  /** True if every revision from the first to the last has a chosen change. */
  readonly fillsSpan: boolean;
}

/** A busy key that the chosen transactions have written, with the last version that they gave it. */
export type BusyKey = BusyWrites & { readonly result: Version | undefined };

export interface ChosenChanges {
  readonly events: ChosenEvents;
  readonly objects: CollectedObjects;
  /** The parts that have a change. */
  readonly ends: readonly PartEnds[];
  /** The span of the chosen changes of each origin, by its tag. */
  readonly spans: ReadonlyMap<string, Span>;
  /** The keys that the chosen transactions have written too, and that are in no set. */
  readonly busyKeys: ReadonlyMap<ByteString, BusyKey>;
  readonly caveats: readonly Caveat[];
}

/** @throws UndoError if no chosen change can be read, or if an ID selects none. */
export function gatherChosen(store: HistoryStore, selected: Selected, lists: Lists): Promise<ChosenChanges> {
  return new ChosenReader(store, selected, lists).read();
}

class ChosenReader {
  readonly #store: HistoryStore;
  readonly #selected: Selected;
  readonly #events: ChosenEventsBuilder;
  readonly #objects: ChosenObjects;
  readonly #missing = new Missing();
  readonly #spans = new Map<string, Span>();
  readonly #busyKeys = new Map<ByteString, BusyKey & { readonly previous: number | undefined }>();
  /** The revision in which a chosen run has created its key. */
  readonly #creations = new Map<ByteString, number>();
  #unstampedCount = 0;
  #hasUnchangedPut = false;
  /** The revision after which the oldest chosen operation began. */
  #operationStart = Number.POSITIVE_INFINITY;

  constructor(store: HistoryStore, selected: Selected, lists: Lists) {
    this.#store = store;
    this.#selected = selected;
    this.#events = new ChosenEventsBuilder(lists);
    this.#objects = new ChosenObjects(store);
  }

  async read(): Promise<ChosenChanges> {
    const ends: PartEnds[] = [];
    let unusedId: string | undefined;
    for (const part of this.#selected.parts) {
      const { first, last, isUsed, revisionCount } = await this.#readPart(part);
      if (first && last)
        ends.push({ part, first, last, fillsSpan: revisionCount > last.revision - first.revision });
      if (!isUsed) unusedId ??= part.idText;
    }
    for await (const change of this.#objects.earlierMarks(this.#missing)) this.#add(change);
    this.#assertSelectsChanges(unusedId);
    return {
      events: this.#events,
      objects: await this.#objects.finish(),
      ends,
      spans: this.#spans,
      busyKeys: this.#busyKeys,
      caveats: this.#caveats(),
    };
  }

  /** A part is unused if it selects nothing, although no prefix or pattern narrows it. */
  async #readPart(
    part: Part,
  ): Promise<
    Partial<Record<"first" | "last", Change | undefined>> & { isUsed: boolean; revisionCount: number }
  > {
    const { onGap } = this.#missing;
    const onExcluded = (prefix: ByteString): void => {
      // Kubernetes' leases and events are usually excluded. They would otherwise block every undo that has no prefix.
      if (part.kind !== "entry" && !isUnwantedRoutinePrefix(prefix, namesIn(part.filter)))
        throw excludedError(prefix);
    };
    if (part.kind === "deletion") for (const gap of part.laterGaps) onGap(gap);
    let isUsed = isEmptyOperation(part) || namesIn(part.filter).length > 0;
    let first: Change | undefined;
    let last: Change | undefined;
    let revisionCount = 0;
    const isChosen = (change: Change) => partOf(this.#selected, change) === part;
    for await (const changes of readChosen(this.#store, part.query, isChosen, { onGap, onExcluded })) {
      if (part.kind === "entry") this.#addBusyKeys(part, changes);
      for (const change of changes) {
        if (lacksStamp(part.query, change.stamp)) this.#unstampedCount++;
        isUsed ||= part.includes(change);
        if (part.kind === "runs" && typeOf(change) === "created" && part.isInRun(change))
          this.#creations.set(change.key, change.revision);
        if (!isChosen(change)) continue;
        if (isUnchanged(change)) {
          this.#hasUnchangedPut = true;
          continue;
        }
        this.#add(change, part);
        if (change.revision !== first?.revision) revisionCount++;
        first = change;
        last ??= change;
      }
      await this.#objects.decode();
    }
    for await (const change of this.#objects.impliedBy(part, this.#missing)) {
      this.#add(change);
      isUsed = true;
    }
    return { first, last, isUsed, revisionCount };
  }

  #addBusyKeys(part: Part, changes: readonly Change[]): void {
    const revisions = new Set(changes.filter(part.includes).map(({ revision }) => revision));
    for (const change of changes) {
      const { key, revision, before, after } = change;
      if (
        !revisions.has(revision) ||
        isUnchanged(change) ||
        this.#selected.parts.some((each) => each.includes(change))
      )
        continue;
      // The changes arrive newest first.
      const { spans = [], previous, result = after } = this.#busyKeys.get(key) ?? {};
      const joined = previous === revision ? spans[0] : undefined;
      const span = { from: revision, to: joined?.to ?? revision };
      this.#busyKeys.set(key, {
        key,
        spans: [span, ...spans.slice(joined ? 1 : 0)],
        result,
        previous: before?.modRevision,
      });
    }
  }

  #add(change: Change, part?: Part): void {
    const { key, revision, before, stamp, beforeStamp, streak, beforeStreak } = change;
    this.#objects.add(change);
    // An unchanged put is no part of a mistake, even if it is selected.
    const previous = !isUnchanged({ streak: beforeStreak }) &&
      before &&
      beforeStamp && {
        key,
        revision: before.modRevision,
        before: undefined,
        after: before,
        stamp: beforeStamp,
      };
    const { originTag } = this.#events.add(change, {
      ...(part?.kind === "runs" && part.isWhole && overwriteCountOf(streak) > 0 && { isContinuation: true }),
      ...(previous &&
        partOf(this.#selected, previous) &&
        part?.kind !== "entry" && { isBeforeSelected: true }),
    });
    if (stamp.operation)
      this.#operationStart = Math.min(this.#operationStart, startRevisionOf(stamp.operation));
    const { from = revision, to = revision } = this.#spans.get(originTag) ?? {};
    this.#spans.set(originTag, { from: Math.min(from, revision), to: Math.max(to, revision) });
  }

  #assertSelectsChanges(unusedId: string | undefined): void {
    const { gaps } = this.#missing;
    const isKnownEmpty = this.#selected.parts.every(isEmptyOperation) || this.#hasUnchangedPut;
    if (this.#spans.size === 0 && !isKnownEmpty) {
      if (gaps.length > 0) throw gapError(gaps);
      const revision = this.#objects.possiblyMarked[0]?.current?.modRevision;
      const suspect = `, but revision ${revision} may have begun the deletion of an encrypted Secret`;
      throw new UndoError({ kind: "nothingSelected" }, `no change is selected${revision ? suspect : ""}`);
    }
    if (unusedId !== undefined && gaps.length === 0)
      throw new UndoError({ kind: "nothingSelected" }, `${unusedId} selects no change`);
  }

  #caveats(): Caveat[] {
    const caveats = this.#missing.gaps.map(
      (gap): Caveat =>
        this.#isInChoice(gap)
          ? { kind: "gap", effect: "needsConsent", gap }
          : { kind: "historyStart", effect: "note", gap },
    );
    if (this.#unstampedCount > 0)
      caveats.push({ kind: "unstamped", effect: "note", count: this.#unstampedCount });
    if (this.#creations.size > 0)
      caveats.push({ kind: "runCreations", effect: "note", revisions: this.#creations });
    if (this.#spans.size === 0) caveats.push({ kind: "noChange", effect: "note" });
    return caveats;
  }

  /**
   * A choice without a start means the changes that are still kept, so the start of the history is no gap in it, unless a chosen
   * operation began before it.
   */
  #isInChoice({ isStart, to }: Gap): boolean {
    return !isStart || to > this.#operationStart || this.#selected.parts.some((part) => part.hasStart);
  }
}

function isEmptyOperation(part: Part): boolean {
  return part.kind === "operation" && part.isEmpty;
}
