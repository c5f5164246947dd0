/**
 * Decides how a list shows the changes of kube-apiserver. A list reads no values, so this module reads them a batch at a time, and
 * only where a key has the form of an object's key. A batch reaches back to a pause in the deletions, so it has whole cascades.
 */

import {
  type Change,
  commonFolderOf,
  type HistoryStore,
  ignoringGaps,
  namesIn,
  readChanges,
  UndoError,
} from "../../../history/index.ts";
import {
  type Decoder,
  isNamedIn,
  isTransient,
  isUnwantedRoutine,
  loadDecoder,
  locate,
  objectNameOf,
  routineNameOf,
} from "../../../kubernetes/index.ts";
import type { ByteString } from "../../../lib/text/byte-string.ts";
import { type ChangeSet, isKubernetesWrite, isUnlabelled, SAMPLE_KEYS_MAX } from "../change-set.ts";
import type { ChangeSetGrouper } from "../change-set-grouper.ts";
import { entryId } from "../id.ts";
import type { Selection } from "../selection.ts";
import {
  type Cascade,
  type CascadeEvent,
  Cascades,
  cascadeEventOf,
  msBetween,
  QUIET_MS,
} from "./cascades.ts";
import {
  decodeChange,
  isDerived,
  isExpiring,
  isLive,
  isMarked,
  isSameContent,
  ObjectFilter,
  objectDetail,
} from "./object-state.ts";
import { checkOfRoot } from "./select-deletion.ts";

/** Number of changes that a batch reads at least, and the number after which it ends even within a cascade. */
const BATCH_CHANGES = { min: 500, max: 50_000 };

/** One change of an object. */
interface Entry {
  /** Whether the change is left out of the list, unless it is a part of a listed cascade. */
  readonly isFolded: boolean;
  readonly event?: CascadeEvent;
  cascade?: Cascade | undefined;
}

/** Returns whether {@link ObjectEntries.absorb} has to see a change. */
export function mayBeObjectWrite({ key, stamp }: Change): boolean {
  return locate(key) !== undefined && isUnlabelled(stamp) && routineNameOf(key) === undefined;
}

export class ObjectEntries {
  /** The first revision of the oldest listed cascade. */
  listedFrom = Number.POSITIVE_INFINITY;
  readonly #store: HistoryStore;
  readonly #selection: Selection;
  readonly #grouper: ChangeSetGrouper;
  readonly #names: readonly string[];
  readonly #objects = new ObjectFilter();
  readonly #listed = new WeakSet<Cascade>();
  /** The changes of objects in the current batch, by revision and newest first. */
  #entries = new Map<number, Entry[]>();
  /** The names of the objects in the current batch, by key. */
  readonly #objectNames = new Map<ByteString, ByteString | undefined>();
  #batchFrom = Number.POSITIVE_INFINITY;
  #hasTimedOut = false;

  constructor(store: HistoryStore, selection: Selection, grouper: ChangeSetGrouper) {
    this.#store = store;
    this.#selection = selection;
    this.#grouper = grouper;
    this.#names = namesIn(selection.scope);
  }

  /** Passes the next older change to the grouper, if it is selected. */
  async absorb(change: Change): Promise<void> {
    // A mark is a put, but counts as a deletion.
    if (!this.#selection.includes({ ...change, after: undefined })) return;
    if (change.revision < this.#batchFrom) await this.#readBatch(change.revision);
    const entries = this.#entries.get(change.revision) ?? [];
    // kube-apiserver writes one key at a time, so a larger revision is listed as it is.
    const { cascade, isFolded } = (entries.length === 1 && entries[0]) || {};
    if (cascade !== undefined) {
      if (!this.#listed.has(cascade)) this.#list(cascade);
      this.#grouper.skip(change);
    } else if (this.#selection.includes(change)) {
      if (isFolded) this.#grouper.fold(change);
      else
        this.#grouper.add(
          { ...change, objectName: this.#objectNames.get(change.key) },
          entries.length > 0 || this.#hasTimedOut,
        );
    }
  }

  async #readBatch(to: number): Promise<void> {
    this.#entries = new Map();
    this.#objectNames.clear();
    this.#batchFrom = await this.#readEntries(to).catch((error) => {
      // A member limits the time of a request. The list then continues with single revisions.
      if (!(error instanceof UndoError)) throw error;
      this.#hasTimedOut = true;
      return 0;
    });
    const cascades = new Cascades();
    for (const entries of [...this.#entries.values()].reverse()) {
      for (const entry of entries) {
        const { event, isFolded } = entry;
        entry.cascade =
          event && cascades.add(event, !isFolded && entries.length === 1 && isUnlabelled(event.stamp));
      }
    }
  }

  /** Returns the first revision of the batch. */
  async #readEntries(to: number): Promise<number> {
    const { keys, from } = this.#selection.query;
    // The other keys of the ranges show how much time has passed.
    const query = { keys: { ...keys, has: () => true }, from, to, expectedCount: BATCH_CHANGES.min };
    const detail = { ...objectDetail, isPreviousOptional: true };
    const end = new BatchEnd();
    let decoder: Decoder | undefined;
    const onMissing = ignoringGaps("the list reports the gaps when it reaches these revisions");
    for await (const { changes } of readChanges(this.#store, { ...query, ...detail }, onMissing)) {
      for (const change of changes) {
        if (end.isBefore(change)) return change.revision + 1;
        if (!keys.has(change.key) || !this.#objects.passes(change)) continue;
        decoder ??= await loadDecoder();
        if (!this.#objectNames.has(change.key))
          this.#objectNames.set(change.key, objectNameOf(change.key, (change.after ?? change.before)?.value));
        const entry = entryOf(decoder, change, this.#names);
        if (entry.event !== undefined) end.add(entry.event, entry.isFolded);
        const entries = this.#entries.get(change.revision) ?? [];
        entries.push(entry);
        this.#entries.set(change.revision, entries);
      }
    }
    return from;
  }

  #list(cascade: Cascade): void {
    const { first, last } = cascade;
    const keys = [...cascade.keys];
    const span = { from: first.revision, to: last.revision };
    const undo = this.#grouper.undone.undoOf(first);
    const set: ChangeSet = {
      id: entryId(span, checkOfRoot(first), { object: first.key, exclude: this.#selection.scope.exclude }),
      ...span,
      stamp: first.stamp,
      endTime: last.stamp.time,
      counts: { created: 0, changed: 0, deleted: keys.length },
      keyCount: keys.length,
      commonPrefix: keys.reduce(commonFolderOf, first.key),
      sample: keys
        .slice(0, SAMPLE_KEYS_MAX)
        .map((key) => ({ key, type: "deleted", objectName: this.#objectNames.get(key) })),
      isPartial: false,
      deletedObject: first.key,
      ...(undo && { undone: undo.isPartial ? "part" : "all" }),
    };
    this.#listed.add(cascade);
    this.listedFrom = Math.min(this.listedFrom, span.from);
    this.#grouper.addSet(set);
  }
}

function entryOf(decoder: Decoder, change: Change, names: readonly string[]): Entry {
  const { resource = "" } = locate(change.key) ?? {};
  const isNamed = isNamedIn(names, resource);
  if (isTransient(resource)) return { isFolded: !isNamed };
  const decoded = decodeChange(decoder, change);
  const { location, before, after } = decoded;
  if (isLive(after) && isSameContent(before, after)) return { isFolded: true };
  const isRoutine = isDerived(location, before ?? after) || isExpiring(before);
  const isFolded = (isMarked(before) && isMarked(after)) || (isRoutine && !isNamed);
  return { isFolded, event: cascadeEventOf(decoded) };
}

/** Returns whether a change is Kubernetes' routine work, and the selection does not ask for it. The change needs its values. */
export async function isFoldedWrite(change: Change, { scope, query }: Selection): Promise<boolean> {
  if (query.from === query.to || !isKubernetesWrite(change)) return false;
  const names = namesIn(scope);
  if (routineNameOf(change.key) !== undefined) return isUnwantedRoutine(change.key, names);
  return entryOf(await loadDecoder(), change, names).isFolded;
}

/** Finds a point that no cascade spans, while changes are read newest first. */
class BatchEnd {
  /** The keys whose deletions began before the changes that have been read. */
  readonly #unexplained = new Set<string>();
  #oldestDeletion: CascadeEvent | undefined;
  #count = 0;
  #revision = 0;

  add(event: CascadeEvent, isFolded: boolean): void {
    const isDeletion = event.result === "marked" || event.result === "removed";
    if (isDeletion && !event.wasLive) this.#unexplained.add(event.key);
    else this.#unexplained.delete(event.key);
    // Routine cleanup never pauses on a large cluster.
    if (isDeletion && !isFolded) this.#oldestDeletion = event;
  }

  /** Counts the next older change, and returns whether the batch ends without it. */
  isBefore(change: Change): boolean {
    const isSameRevision = change.revision === this.#revision;
    this.#revision = change.revision;
    if (++this.#count <= BATCH_CHANGES.min || isSameRevision) return false;
    const isQuiet = this.#oldestDeletion === undefined || msBetween(change, this.#oldestDeletion) > QUIET_MS;
    return this.#count > BATCH_CHANGES.max || (isQuiet && this.#unexplained.size === 0);
  }
}
