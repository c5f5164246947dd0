/**
 * Groups changes into change sets while they are read, newest first.
 *
 * An operation is complete once the search has passed the revision in its ID, and a guessed set once the search has passed its
 * first change by more than the longest pause. Sets come out in the order of their first changes.
 *
 * A revision is a set of its own if it has no author, or if kube-apiserver made it for one of its many users. Pauses do not
 * separate the actions of different people there, so such revisions would otherwise form one endless set.
 */

import {
  type Change,
  type ChangeType,
  changeTypes,
  commonFolderOf,
  endedOperationId,
  isRoutine,
  namesIn,
  startRevisionOf,
  typeOf,
} from "../../history/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, OPEN_END, prefixEnd } from "../../lib/text/byte-string.ts";
import { isUnwantedRoutine, routineNameOf } from "../kube-objects/key.ts";
import { type BusyRun, BusyRuns } from "./busy-runs.ts";
import {
  type ChangeSet,
  changeCountOf,
  checkOf,
  checkText,
  isKubernetesWrite,
  isLeaseTraffic,
  joinsSet,
  originOf,
  PAUSE_MS_MAX,
  SAMPLE_KEYS_MAX,
  type SampleKey,
} from "./change-set.ts";
import { entryId, type Scope, scopeText } from "./id.ts";
import type { Selection } from "./selection.ts";
import { originTagOf, parseUndone, UndoneChanges } from "./undone.ts";

/** Memory for the keys of all open sets, in bytes. A set that does not fit reports only its number of changes. */
const KEY_BYTES_MAX = 4 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 50;
/** Size of the keys in a set's sample, from which no further key is added. */
const SAMPLE_BYTES = 2_048;

type NamedChange = Change & Pick<SampleKey, "objectName">;

/** The changes of one revision, or of a set whose first change may still be unread. */
interface Tally {
  from: number;
  readonly to: number;
  stamp: JsonStamp;
  readonly endTime: string | undefined;
  readonly counts: Record<ChangeType, number>;
  check: number;
  commonPrefix: ByteString;
  readonly sample: SampleKey[];
  /** The last change of each key. Undefined once the keys no longer fit in memory. */
  keys: Map<ByteString, ChangeType> | undefined;
  keyBytes: number;
  hasUndo: boolean;
  undoneCount: number;
  /** The number of changes for which an undo of the set had nothing to write. */
  unchangedCount: number;
}

export class ChangeSetGrouper {
  readonly busy = new BusyRuns();
  /** The caller adds the writes of undos to this, before it adds the changes that they may have taken back. */
  readonly undone = new UndoneChanges();
  /** The number of changes that are in no set, because their revisions changed only keys with leases or routine keys of Kubernetes. */
  leasedCount = 0;
  /** Whether `leasedCount` includes routine changes of Kubernetes. */
  hasLeftOutKubernetes = false;
  readonly #selection: Pick<Selection, "scope" | "query">;
  readonly #names: readonly string[];
  /** The sets that get no more changes. Each waits here until the sets that began later are complete. */
  #closed: ChangeSet[] = [];
  /** The open set of each origin. */
  readonly #open = new Map<string, Tally>();
  #keyBytes = 0;
  #revision = Number.POSITIVE_INFINITY;
  #time: string | undefined;
  #current: Tally | undefined;
  /** The last added change, which `#current` lacks. Most revisions have only one, which joins its set without a tally of its own. */
  #held: NamedChange | undefined;
  /** The first writes of runs in the current revision, if it has no author. Such a revision is listed as a whole or not at all. */
  #folded: Change[] = [];
  /** The stamp of the last joined revision. Consecutive revisions often share that object. */
  #last: { readonly stamp: JsonStamp; readonly origin: string } | undefined;
  /** What becomes of the current revision, by its changes so far. */
  #role: "leftOut" | "single" | "joined" = "leftOut";

  constructor(selection: Pick<Selection, "scope" | "query">) {
    this.#selection = selection;
    this.#names = namesIn(selection.scope);
  }

  /** The runs whose writes are in no set. */
  get foldedRuns(): BusyRun[] {
    return this.busy.runs.filter(({ key }) => !this.#names.includes(key));
  }

  /**
   * Adds the next older change. It needs its `before`, but not its values.
   * @param isObjectWrite - Whether the values have shown that kube-apiserver made the change.
   */
  add(change: NamedChange, isObjectWrite = false): void {
    this.skip(change);
    if (!isRoutine(change) && this.#role !== "joined") {
      if (isObjectWrite) this.#role = "single";
      else if (joinsSet(change)) this.#role = change.stamp.authorKind === undefined ? "single" : "joined";
      else if (this.#isListedAlone(change)) this.#role = "single";
    }
    if (!this.busy.absorb(change)) this.#hold(change);
    // A user who names a busy key is looking for one of its versions.
    else if (this.#names.includes(change.key)) this.#close(this.#count(change), { match: [change.key] });
    else if (change.stamp.authorKind === undefined && !isRoutine(change)) this.#folded.push(change);
  }

  /** Advances the search to a change without adding it. */
  skip(change: Change): void {
    if (change.revision !== this.#revision) this.#startRevision(change);
  }

  /** Counts the next older change as a routine change of Kubernetes. */
  fold(change: Change): void {
    this.skip(change);
    this.leasedCount++;
    this.hasLeftOutKubernetes = true;
  }

  /** Adds a set that the caller has found itself. It is returned once the search has passed its first change. */
  addSet(set: ChangeSet): void {
    this.#closed.push(set);
  }

  /** States that the last added revision has no more changes. */
  endRevision(): void {
    if (this.#held !== undefined) for (const change of this.#folded) this.#hold(change);
    this.#folded = [];
    const held = this.#held;
    const current = this.#current;
    const role = this.#role;
    this.#held = undefined;
    this.#current = undefined;
    this.#role = "leftOut";
    if (held === undefined) return;
    const set = role === "joined" && current === undefined && this.#open.get(this.#originOf(held.stamp));
    const tally = this.#count(held, set || current);
    if (set) {
      set.from = held.revision;
      set.stamp = held.stamp;
    } else if (role === "joined") this.#join(tally);
    else if (role === "single") this.#close(tally);
    else {
      this.#keyBytes -= tally.keyBytes;
      this.leasedCount += changeCountOf(tally);
      this.hasLeftOutKubernetes ||= tally.sample.some(({ key }) => routineNameOf(key) !== undefined);
    }
  }

  /** Removes and returns the sets that no further change can extend or precede. */
  takeComplete(): ChangeSet[] {
    this.#closeEnded();
    let newestOpen = this.#revision;
    for (const { from } of this.#open.values()) newestOpen = Math.max(newestOpen, from);
    const complete = this.#closed.filter(({ from }) => from > newestOpen);
    this.#closed = this.#closed.filter(({ from }) => from <= newestOpen);
    return newestFirst(complete);
  }

  /**
   * Returns the sets that `takeComplete` has not returned yet. More changes may be added afterwards.
   * @param isPartial - Whether older changes remain unread.
   */
  remaining(isPartial: boolean): ChangeSet[] {
    return newestFirst([
      ...this.#closed,
      ...[...this.#open.values()].map((set) => this.#toChangeSet(set, isPartial)),
    ]);
  }

  #startRevision({ revision, stamp: { time, undoes } }: Change): void {
    this.endRevision();
    this.#revision = revision;
    if (undoes !== undefined) this.#closeAtUndo(undoes);
    // Times advance in steps of about a second, so most revisions cannot end a guessed set.
    if (time === this.#time && time !== undefined) return;
    this.#time = time;
    this.#closeEnded();
  }

  #hold(change: NamedChange): void {
    if (this.#held !== undefined) this.#current = this.#count(this.#held, this.#current);
    this.#held = change;
  }

  #originOf(stamp: JsonStamp): string {
    if (this.#last?.stamp !== stamp)
      this.#last = { stamp, origin: originOf(stamp, this.#selection.scope.isByNote) };
    return this.#last.origin;
  }

  #closeEnded(): void {
    const timeMs = Date.parse(this.#time ?? "");
    for (const [origin, set] of this.#open) {
      const { operation, time = "" } = set.stamp;
      // An unknown time makes the pause NaN. Each revision is then a set of its own.
      if (
        operation
          ? this.#revision > startRevisionOf(operation)
          : Math.abs(Date.parse(time) - timeMs) <= PAUSE_MS_MAX
      )
        continue;
      this.#open.delete(origin);
      this.#close(set);
    }
  }

  /** What an author writes after the undo of a mistake is a new action, even without a pause. */
  #closeAtUndo(undoes: string): void {
    const tags = parseUndone(undoes).parts.map(({ originTag }) => originTag);
    for (const [origin, set] of this.#open) {
      if (set.stamp.operation || !tags.includes(originTagOf(set.stamp))) continue;
      this.#open.delete(origin);
      this.#close(set);
    }
  }

  #isListedAlone(change: Change): boolean {
    const isLeaseOrEvent = isKubernetesWrite(change) && routineNameOf(change.key) !== undefined;
    return isLeaseOrEvent ? !isUnwantedRoutine(change.key, this.#names) : !isLeaseTraffic(change);
  }

  #count(change: NamedChange, tally = newTally(change)): Tally {
    const type = typeOf(change);
    tally.counts[type]++;
    tally.check = (tally.check + checkOf(change)) | 0;
    if (!change.key.startsWith(tally.commonPrefix))
      tally.commonPrefix = commonFolderOf(tally.commonPrefix, change.key);
    this.#addKey(tally, change.key, type, change.objectName);
    const undo = this.undone.undoOf(change);
    if (undo !== undefined) {
      tally.hasUndo = true;
      if (!undo.isPartial) tally.undoneCount++;
      tally.unchangedCount = Math.max(tally.unchangedCount, undo.unchangedCount);
    }
    return tally;
  }

  #addKey(tally: Tally, key: ByteString, type: ChangeType, objectName?: ByteString): void {
    if (tally.keys === undefined || tally.keys.has(key)) return;
    if (tally.sample.length < SAMPLE_KEYS_MAX && tally.keyBytes < SAMPLE_BYTES)
      tally.sample.push({ key, type, ...(objectName && { objectName }) });
    tally.keys.set(key, type);
    tally.keyBytes += key.length + KEY_OVERHEAD_BYTES;
    this.#keyBytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#keyBytes > KEY_BYTES_MAX) this.#dropKeys(tally);
  }

  #dropKeys(tally: Tally): void {
    this.#keyBytes -= tally.keyBytes;
    tally.keyBytes = 0;
    tally.keys = undefined;
  }

  #join(revision: Tally): void {
    const origin = this.#originOf(revision.stamp);
    const set = this.#open.get(origin);
    if (set === undefined) {
      this.#open.set(origin, revision);
      return;
    }
    set.from = revision.from;
    set.stamp = revision.stamp;
    for (const type of changeTypes) set.counts[type] += revision.counts[type];
    set.check = (set.check + revision.check) | 0;
    set.commonPrefix = commonFolderOf(set.commonPrefix, revision.commonPrefix);
    set.hasUndo ||= revision.hasUndo;
    set.undoneCount += revision.undoneCount;
    set.unchangedCount = Math.max(set.unchangedCount, revision.unchangedCount);
    this.#keyBytes -= revision.keyBytes;
    if (revision.keys === undefined) this.#dropKeys(set);
    else for (const [key, type] of revision.keys) this.#addKey(set, key, type);
  }

  #close(set: Tally, scope?: Scope): void {
    this.#keyBytes -= set.keyBytes;
    this.#closed.push(this.#toChangeSet(set, false, scope));
  }

  #toChangeSet(set: Tally, isPartial: boolean, scope = this.#scopeOf(set)): ChangeSet {
    const { from, to, stamp, endTime, commonPrefix, undoneCount } = set;
    const { operation } = stamp;
    const { query } = this.#selection;
    // The unread part of an operation is known to belong to it, so the ID includes that part unless a filter excludes it.
    const isWhole =
      isPartial &&
      operation &&
      startRevisionOf(operation) + 1 >= query.from &&
      !query.sinceMs &&
      !scope.isByNote;
    return {
      id: isWhole
        ? `${endedOperationId(operation, to)}.${originTagOf(stamp)}${scopeText(scope)}`
        : entryId(set, checkText(set.check, stamp), scope),
      from,
      to,
      stamp,
      endTime,
      counts: { ...set.counts },
      keyCount: set.keys?.size ?? (from === to ? changeCountOf(set) : undefined),
      commonPrefix,
      sample: set.sample.toSorted((left, right) => (left.key < right.key ? -1 : 1)),
      isPartial,
      ...(set.hasUndo && {
        undone: undoneCount + set.unchangedCount >= changeCountOf(set) ? "all" : "part",
      }),
    };
  }

  /** Names only the searched prefix that a set lies in. If that is a user's permission, the ID then means the same to other users. */
  #scopeOf({ commonPrefix, stamp }: Tally): Scope {
    const { scope, query } = this.#selection;
    const range = query.keys.ranges.find(
      ({ key, rangeEnd }) => key !== OPEN_END && commonPrefix.startsWith(key) && rangeEnd === prefixEnd(key),
    );
    return {
      ...scope,
      ...(range && { prefixes: [range.key] }),
      isByNote: scope.isByNote && stamp.operation !== undefined,
    };
  }
}

function newTally({ key, revision, stamp }: Change): Tally {
  return {
    from: revision,
    to: revision,
    stamp,
    endTime: stamp.time,
    counts: { created: 0, changed: 0, deleted: 0 },
    check: 0,
    commonPrefix: commonFolderOf(key, key),
    sample: [],
    keys: new Map(),
    keyBytes: 0,
    hasUndo: false,
    undoneCount: 0,
    unchangedCount: 0,
  };
}

function newestFirst(sets: ChangeSet[]): ChangeSet[] {
  return sets.sort((left, right) => right.from - left.from);
}
