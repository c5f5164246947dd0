/**
 * Groups changes into change sets while they are read, newest first.
 *
 * A set is complete once the search has passed its first change by more than the longest pause. Sets therefore come out in the
 * order of their first changes, and a program that never pauses delays no other set.
 *
 * A revision is a set of its own if it has no author, or if kube-apiserver made it for one of its many users. Pauses do not
 * separate the actions of different people there, so such revisions would otherwise form one endless set.
 */

import type { JsonStamp } from "../lib/api/stamp.ts";
import { type Change, type ChangeType, typeOf } from "./change.ts";
import {
  type ChangeSet,
  changeCountOf,
  commonFolderOf,
  isKubernetesWrite,
  isLeaseTraffic,
  originOf,
  PAUSE_MS_MAX,
  SAMPLE_KEYS_MAX,
} from "./change-set.ts";
import { isUnwantedRoutine, routineNameOf } from "./kubernetes-key.ts";

/** Memory for the keys of all open sets, in bytes. A set that does not fit reports only its number of changes. */
const KEY_BYTES_MAX = 4 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 50;
/** Size of the keys in a set's sample, from which no further key is added. */
const SAMPLE_BYTES = 2_048;

/** A set whose first change may still be unread. */
interface OpenSet {
  /** True if the set ends with its revision. */
  readonly isSingle: boolean;
  from: number;
  readonly to: number;
  stamp: JsonStamp;
  readonly endTime: string | undefined;
  readonly counts: Record<ChangeType, number>;
  commonPrefix: string;
  readonly sample: { key: string; type: ChangeType }[];
  /** Undefined once the keys no longer fit in memory. */
  keys: Set<string> | undefined;
  keyBytes: number;
}

export class ChangeSetGrouper {
  /** The number of changes that are in no set, because their revisions changed only keys with leases or routine keys of Kubernetes. */
  leasedCount = 0;
  /** Whether `leasedCount` includes Kubernetes' leases or events. */
  hasLeftOutRoutine = false;
  readonly #patterns: readonly string[];
  /** The sets that get no more changes. Each waits here until the sets that began later are complete. */
  #closed: ChangeSet[] = [];
  /** The open set of each author and note. */
  readonly #open = new Map<string, OpenSet>();
  #keyBytes = 0;
  #revision = 0;
  #time: string | undefined;
  /** The set of the current revision, once one of its changes has decided which set that is. */
  #set: OpenSet | undefined;
  /** The changes of the current revision until then. */
  #held: Change[] = [];
  #heldBytes = 0;

  /** @param patterns - The prefixes and patterns of the search. If one names Kubernetes' leases or events, those are listed too. */
  constructor(patterns: readonly string[] = []) {
    this.#patterns = patterns;
  }

  /** Adds the next older change, and returns the sets that are now complete. The change needs its `before`, but not its values. */
  add(change: Change): ChangeSet[] {
    const complete = change.revision === this.#revision ? [] : this.#startRevision(change);
    if (this.#set === undefined) {
      this.#held.push(change);
      this.#heldBytes += change.key.length + KEY_OVERHEAD_BYTES;
      // A revision with too many leased keys to hold is unusual enough to be listed.
      const isUndecided = isLeaseTraffic(change) || isKubernetesWrite(change);
      if (!isUndecided || this.#heldBytes >= KEY_BYTES_MAX) this.#assignRevision(change);
    } else this.#addTo(this.#set, change);
    return complete;
  }

  /** Adds a set that the caller has found itself. It is returned once the search has passed its first change. */
  addSet(set: ChangeSet): void {
    this.#closed.push(set);
  }

  /**
   * Returns the sets that `add` has not returned yet. Call this between two revisions. More changes may be added afterwards.
   *
   * @param isPartial - Whether older changes remain unread.
   */
  remaining(isPartial: boolean): ChangeSet[] {
    this.#endRevision();
    return newestFirst([
      ...this.#closed,
      ...[...this.#open.values()].map((set) => toChangeSet(set, isPartial)),
    ]);
  }

  #startRevision({ revision, stamp: { time } }: Change): ChangeSet[] {
    this.#endRevision();
    this.#revision = revision;
    // Times advance in steps of about a second, so most revisions cannot end an open set.
    if (time === this.#time && time !== undefined && this.#open.size > 0) return [];
    this.#time = time;
    let newestOpen = revision;
    for (const [origin, set] of this.#open) {
      // An unknown time makes the pause NaN. Each revision is then a set of its own.
      const pauseMs = Date.parse(set.stamp.time ?? "") - Date.parse(time ?? "");
      if (Math.abs(pauseMs) <= PAUSE_MS_MAX) newestOpen = Math.max(newestOpen, set.from);
      else {
        this.#open.delete(origin);
        this.#close(set);
      }
    }
    const complete = this.#closed.filter(({ from }) => from > newestOpen);
    this.#closed = this.#closed.filter(({ from }) => from <= newestOpen);
    return newestFirst(complete);
  }

  #endRevision(): void {
    const listed = this.#held.find((change) => this.#isListed(change));
    if (listed !== undefined) this.#assignRevision(listed);
    if (this.#set?.isSingle) this.#close(this.#set);
    this.leasedCount += this.#held.length;
    this.hasLeftOutRoutine ||= this.#held.some(({ key }) => routineNameOf(key) !== undefined);
    this.#held = [];
    this.#heldBytes = 0;
    this.#set = undefined;
  }

  #isListed(change: Change): boolean {
    const isRoutine = isKubernetesWrite(change) && routineNameOf(change.key) !== undefined;
    return isRoutine ? !isUnwantedRoutine(change.key, this.#patterns) : !isLeaseTraffic(change);
  }

  #close(set: OpenSet): void {
    this.#keyBytes -= set.keyBytes;
    this.#closed.push(toChangeSet(set, false));
  }

  /** Chooses the set of the current revision by one of its changes, and extends that set to the revision. */
  #assignRevision(change: Change): void {
    const { key, revision, stamp } = change;
    const origin = originOf(stamp);
    const isSingle = stamp.authorKind === undefined || isKubernetesWrite(change);
    const set = (isSingle ? undefined : this.#open.get(origin)) ?? {
      isSingle,
      from: revision,
      to: revision,
      stamp,
      endTime: stamp.time,
      counts: { created: 0, changed: 0, deleted: 0 },
      commonPrefix: commonFolderOf(key, key),
      sample: [],
      keys: new Set(),
      keyBytes: 0,
    };
    set.from = revision;
    set.stamp = stamp;
    if (!isSingle) this.#open.set(origin, set);
    this.#set = set;
    for (const held of this.#held.splice(0)) this.#addTo(set, held);
  }

  #addTo(set: OpenSet, change: Change): void {
    const { key } = change;
    const type = typeOf(change);
    set.counts[type]++;
    if (!key.startsWith(set.commonPrefix)) set.commonPrefix = commonFolderOf(set.commonPrefix, key);
    if (set.keys === undefined || set.keys.has(key)) return;
    if (set.sample.length < SAMPLE_KEYS_MAX && set.keyBytes < SAMPLE_BYTES) set.sample.push({ key, type });
    set.keys.add(key);
    set.keyBytes += key.length + KEY_OVERHEAD_BYTES;
    this.#keyBytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#keyBytes <= KEY_BYTES_MAX) return;
    this.#keyBytes -= set.keyBytes;
    set.keyBytes = 0;
    set.keys = undefined;
  }
}

function toChangeSet(set: OpenSet, isPartial: boolean): ChangeSet {
  const { from, to, stamp, endTime, commonPrefix } = set;
  return {
    from,
    to,
    stamp,
    endTime,
    counts: { ...set.counts },
    // One revision changes each key once.
    keyCount: from === to ? changeCountOf(set) : set.keys?.size,
    commonPrefix,
    sample: set.sample.toSorted((left, right) => (left.key < right.key ? -1 : 1)),
    isPartial: isPartial && stamp.time !== undefined,
  };
}

function newestFirst(sets: ChangeSet[]): ChangeSet[] {
  return sets.sort((left, right) => right.from - left.from);
}
