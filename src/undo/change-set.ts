/**
 * A **change set** is what a person calls one action, such as a deploy: the changes that one author made with one note, without
 * a long pause. The writes of others in between do not split it. This module names, joins and describes sets, and
 * `change-set-grouper.ts` finds them.
 */

import type { JsonStamp } from "../lib/api/stamp.ts";
import { countText } from "../lib/text/format.ts";
import { type Change, type ChangeType, changeTypes, hasLease } from "./change.ts";
import { parseKubernetesKey, routineNameOf } from "./kubernetes-key.ts";

/** The longest pause within a set. It is short, because two sets can be undone one after the other, but one cannot be split. */
export const PAUSE_MS_MAX = 10_000;
/** Maximum number of keys that a set names. */
export const SAMPLE_KEYS_MAX = 5;

/** The revisions of the first and the last change of a set. */
export interface ChangeSetSpan {
  readonly from: number;
  readonly to: number;
}

export interface ChangeSet extends ChangeSetSpan {
  /** The author and the note, with the time of the first change. */
  readonly stamp: JsonStamp;
  /** The time of the last change in RFC 3339 format, if it is known. */
  readonly endTime: string | undefined;
  /** The number of changes of each type. */
  readonly counts: Readonly<Record<ChangeType, number>>;
  /** The number of different keys, or undefined if there were too many to compare. */
  readonly keyCount: number | undefined;
  /** The longest prefix of all keys that ends with a slash, or an empty string. */
  readonly commonPrefix: string;
  /** Some of the keys, each with its last change. */
  readonly sample: readonly { readonly key: string; readonly type: ChangeType }[];
  /** True if the search stopped within the set, which may therefore have begun earlier. */
  readonly isPartial: boolean;
  /** The name of a Kubernetes namespace, if the set is its deletion. Only the CLI finds such sets. */
  readonly deletedNamespace?: string;
}

/**
 * Returns the ID of a set, such as `4711+139` for the revisions 4711 to 4850. The ID says where to find the set, so nothing has
 * to be stored: its first revision has the author and the note that select the rest.
 */
export function changeSetId({ from, to }: ChangeSetSpan): string {
  return from === to ? String(from) : `${from}+${to - from}`;
}

/** Returns undefined if `text` is not an ID. */
export function parseChangeSetId(text: string): ChangeSetSpan | undefined {
  const match = /^([1-9]\d{0,15})(?:\+(\d{1,16}))?$/.exec(text);
  if (match === null) return undefined;
  const from = Number(match[1]);
  const to = from + Number(match[2] ?? 0);
  return Number.isSafeInteger(to) ? { from, to } : undefined;
}

/** Returns a text that is equal for two stamps exactly if they have the same author and note. */
export function originOf({ authorKind, author, unverifiedName, note }: JsonStamp): string {
  return JSON.stringify([authorKind, author, unverifiedName, note]);
}

/**
 * Returns whether a change involves only states with a lease, as when a lock is taken or a registration expires. Programs make
 * these all the time. Attaching a lease to a permanent key does not count, because that can be a mistake.
 */
export function isLeaseTraffic({ before, after }: Pick<Change, "before" | "after">): boolean {
  return (before === undefined || hasLease(before)) && hasLease(after ?? before);
}

/** Returns whether kube-apiserver has probably made a change. It sends no notes, so an undo of its keys does not count. */
export function isKubernetesWrite({ key, stamp }: Pick<Change, "key" | "stamp">): boolean {
  return stamp.note === undefined && (parseKubernetesKey(key) ?? routineNameOf(key)) !== undefined;
}

/** Picks the changes of one set from the changes in its revisions. */
export class ChangeSetFilter {
  readonly #origin: string;
  readonly #revisions = new Set<number>();

  /** @param firstStamp - The stamp of the set's first revision. */
  constructor(firstStamp: JsonStamp) {
    this.#origin = originOf(firstStamp);
  }

  /** Returns whether a change has the set's author and note. Pass every change to this before calling `hasRevision`. */
  accept(change: Change): boolean {
    if (originOf(change.stamp) !== this.#origin) return false;
    if (!isLeaseTraffic(change) && !isKubernetesWrite(change)) this.#revisions.add(change.revision);
    return true;
  }

  /**
   * Returns whether the accepted changes of a revision belong to the set. As in the list of sets, the author's own locks and
   * registrations do not, and neither do the writes of a kube-apiserver with the same address. If there is nothing else, they are
   * what the user has asked for.
   */
  hasRevision(revision: number): boolean {
    return this.#revisions.size === 0 || this.#revisions.has(revision);
  }
}

/** Returns one set for a partial set and its continuation on the next page of a search. Returns undefined for unrelated sets. */
export function joinChangeSets(newer: ChangeSet, older: ChangeSet): ChangeSet | undefined {
  const pauseMs = Date.parse(newer.stamp.time ?? "") - Date.parse(older.endTime ?? "");
  const isContinued = newer.isPartial && Math.abs(pauseMs) <= PAUSE_MS_MAX;
  if (!isContinued || originOf(newer.stamp) !== originOf(older.stamp)) return undefined;
  const countOf = (type: ChangeType) => newer.counts[type] + older.counts[type];
  return {
    ...older,
    to: newer.to,
    endTime: newer.endTime,
    counts: { created: countOf("created"), changed: countOf("changed"), deleted: countOf("deleted") },
    keyCount: undefined,
    commonPrefix: commonFolderOf(newer.commonPrefix, older.commonPrefix),
    sample: newer.sample,
  };
}

/** Returns the longest prefix of two keys that ends with a slash. */
export function commonFolderOf(left: string, right: string): string {
  let length = 0;
  while (length < left.length && left[length] === right[length]) length++;
  const shared = left.slice(0, length);
  return shared.slice(0, shared.lastIndexOf("/") + 1);
}

export function changeCountOf({ counts }: Pick<ChangeSet, "counts">): number {
  return counts.created + counts.changed + counts.deleted;
}

/** Returns what a set did without saying where, such as "deleted 140 keys" or "made 300 changes to 2 keys". */
export function effectText(set: Pick<ChangeSet, "counts" | "keyCount">): string {
  const { counts, keyCount } = set;
  const changes = `made ${countText(changeCountOf(set), "change")}`;
  if (keyCount === undefined) return changes;
  if (keyCount < changeCountOf(set)) return `${changes} to ${countText(keyCount, "key")}`;
  const parts = changeTypes
    .filter((type) => counts[type] > 0)
    .map((type, index) => `${type} ${index === 0 ? countText(counts[type], "key") : counts[type]}`);
  return [parts.slice(0, -1).join(", "), ...parts.slice(-1)].filter(Boolean).join(" and ");
}

/** Returns how long a set took, such as "11 s" or "3 h". Returns undefined for less than a second, and if the times are unknown. */
export function durationText({ stamp, endTime }: Pick<ChangeSet, "stamp" | "endTime">): string | undefined {
  const seconds = Math.round((Date.parse(endTime ?? "") - Date.parse(stamp.time ?? "")) / 1_000);
  if (!(seconds > 0)) return undefined;
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}
