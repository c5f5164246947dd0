/**
 * Groups changes into change sets while they are read, newest first.
 *
 * A set is complete once the search has passed its first change by more than the longest pause. Sets therefore come out in the
 * order of their first changes, and a program that never pauses delays no other set.
 */

import type { JsonStamp } from "../api/stamp.ts";
import { type Change, type ChangeType, typeOf } from "./change.ts";
import {
  type ChangeSet,
  changeCountOf,
  commonFolderOf,
  isLeaseTraffic,
  originOf,
  PAUSE_MS_MAX,
  SAMPLE_KEYS_MAX,
} from "./change-set.ts";

/** Memory for the keys of all open sets, in bytes. A set that does not fit reports only its number of changes. */
const KEY_BYTES_MAX = 4 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 50;
/** Size of the keys in a set's sample, from which no further key is added. */
const SAMPLE_BYTES = 2_048;

/** A set whose first change may still be unread. */
interface OpenSet {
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
  /** The number of changes that are in no set, because their revisions changed only keys with leases. */
  leasedCount = 0;
  /** The open set of each author and note. */
  readonly #open = new Map<string, OpenSet>();
  #keyBytes = 0;
  #revision = 0;
  #time: string | undefined;
  /** The set of the current revision, once that revision has changed a key without a lease. */
  #set: OpenSet | undefined;
  /** The changes of the current revision until then. */
  #leased: Change[] = [];
  #leasedBytes = 0;

  /** Adds the next older change, and returns the sets that are now complete. The change needs its `before`, but not its values. */
  add(change: Change): ChangeSet[] {
    const complete = change.revision === this.#revision ? [] : this.#startRevision(change);
    if (this.#set === undefined) {
      this.#leased.push(change);
      this.#leasedBytes += change.key.length + KEY_OVERHEAD_BYTES;
      // A revision with too many leased keys to hold is unusual enough to be listed.
      if (isLeaseTraffic(change) && this.#leasedBytes < KEY_BYTES_MAX) return complete;
      this.#set = this.#openSetFor(change);
      for (const held of this.#leased.splice(0)) this.#addTo(this.#set, held);
    } else this.#addTo(this.#set, change);
    return complete;
  }

  /**
   * Returns the sets that are still open. Call this between two revisions. More changes may be added afterwards.
   *
   * @param isPartial - Whether older changes remain unread.
   */
  remaining(isPartial: boolean): ChangeSet[] {
    this.#endRevision();
    return newestFirst([...this.#open.values()].map((set) => toChangeSet(set, isPartial)));
  }

  #startRevision({ revision, stamp: { time } }: Change): ChangeSet[] {
    this.#endRevision();
    this.#revision = revision;
    // Times advance in steps of about a second, so most revisions cannot end a set.
    if (time === this.#time && time !== undefined) return [];
    this.#time = time;
    const complete: ChangeSet[] = [];
    for (const [origin, set] of this.#open) {
      // An unknown time, as with etcd, makes the pause NaN. Each revision is then a set of its own.
      const pauseMs = Date.parse(set.stamp.time ?? "") - Date.parse(time ?? "");
      if (Math.abs(pauseMs) <= PAUSE_MS_MAX) continue;
      this.#open.delete(origin);
      this.#keyBytes -= set.keyBytes;
      complete.push(toChangeSet(set, false));
    }
    return newestFirst(complete);
  }

  #endRevision(): void {
    this.leasedCount += this.#leased.length;
    this.#leased = [];
    this.#leasedBytes = 0;
    this.#set = undefined;
  }

  /** Returns the set that a revision belongs to, extended to that revision. */
  #openSetFor({ key, revision, stamp }: Change): OpenSet {
    const origin = originOf(stamp);
    const set = this.#open.get(origin) ?? {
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
    this.#open.set(origin, set);
    return set;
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
