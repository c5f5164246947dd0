/**
 * A **change set** is what a person calls one action, such as a deploy. It is one author's part of a recorded operation, or else a
 * guess: the changes that one author made with one note, without a long pause. This module has what the list and the resolution of
 * an ID must agree on, and describes sets.
 */

import {
  type Change,
  type ChangeType,
  changeTypes,
  deletionCauses,
  hashOf,
  hashText,
  hasLease,
  type Version,
} from "../../history/index.ts";
import { holdsObject, locate, routineNameOf } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type JsonStamp, storedOperation } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { countText } from "../../lib/text/format.ts";

/** The longest pause within a guessed set. It is short, because two sets can be undone one after the other, but one cannot be split. */
export const PAUSE_MS_MAX = 10_000;
/** Maximum number of keys that a set names. */
export const SAMPLE_KEYS_MAX = 5;

export const CHECK_LENGTH = 5;

export interface SampleKey {
  readonly key: ByteString;
  readonly type: ChangeType;
  /** The kind, the namespace and the name, if the values have shown that kube-apiserver made the change. */
  readonly objectName?: ByteString | undefined;
}

export interface ChangeSet extends Span {
  /** Selects the changes that this object describes, at any later time and on any member. */
  readonly id: string;
  /** Set if an undo, which has not been undone itself, has taken back all of the changes or some of them. */
  readonly undone?: "all" | "part" | undefined;
  /** The author and the note, with the time of the first change. */
  readonly stamp: JsonStamp;
  /** The time of the last change in RFC 3339 format, if it is known. */
  readonly endTime: string | undefined;
  /** The number of changes of each type. */
  readonly counts: Readonly<Record<ChangeType, number>>;
  /** The number of different keys, or undefined if there were too many to compare. */
  readonly keyCount: number | undefined;
  /** The longest prefix of all keys that ends with a slash, or an empty string. */
  readonly commonPrefix: ByteString;
  /** Some of the keys, each with its last change. */
  readonly sample: readonly SampleKey[];
  /** True if the search stopped within the set, which may therefore have begun earlier. */
  readonly isPartial: boolean;
  /** The key of a Kubernetes object, if the set is its deletion. The counts and the sample then describe objects, not changes. */
  readonly deletedObject?: ByteString;
}

/**
 * Returns a text that is equal for the stamps that can be in one set. IDs and undos contain its hash, so it must never change.
 * @param isByNote - If true, the notes also divide an operation.
 */
export function originOf(
  { authorKind, author, unverifiedName, note, operation }: JsonStamp,
  isByNote = false,
): string {
  const stored = operation && storedOperation(operation);
  return JSON.stringify([authorKind, author, unverifiedName, stored, operation && !isByNote ? "" : note]);
}

/** Returns a change's share in the check value of its set. The shares are added, so their order does not matter. */
export function checkOf({ key, revision, after }: Change): number {
  return hashOf(`${revision} ${after?.version ?? 0} ${key}`);
}

/**
 * Returns the check value in the ID of a set. The time distinguishes two clusters on which the same script has run. A recorder's
 * times are left out, because a change has none until it is recorded.
 */
export function checkText(sum: number, firstStamp: JsonStamp): string {
  return hashText(
    sum + (firstStamp.authorKind ? hashOf(originOf(firstStamp) + firstStamp.time) : 0),
    CHECK_LENGTH,
  );
}

/** Returns whether a change lets its revision join a set. Locks, registrations and kube-apiserver write without pauses. */
export function joinsSet(change: Change): boolean {
  return change.stamp.operation !== undefined || !(isLeaseTraffic(change) || isKubernetesWrite(change));
}

/**
 * Returns whether a change is what programs do with leases all the time: a put of a leased key, the end of a lease, or the deletion
 * of one key by the author that wrote it, as in releasing a lock. Attaching a lease to a permanent key can be a mistake, and so can
 * any other deletion. A deletion without an author counts too, because only its lease can show whether a client made it.
 */
export function isLeaseTraffic({ before, after, stamp, beforeStamp, streak: cause }: Change): boolean {
  if (after !== undefined) return hasLease(after) && (before === undefined || hasLease(before));
  if (!hasLease(before)) return false;
  if (stamp.authorKind === undefined || stamp.authorKind === "server" || cause === deletionCauses.leaseEnd)
    return true;
  return cause !== deletionCauses.range && beforeStamp !== undefined && isSameAuthor(stamp, beforeStamp);
}

export function isSameAuthor(left: JsonStamp, right: JsonStamp): boolean {
  return (
    left.authorKind === right.authorKind &&
    left.author === right.author &&
    left.unverifiedName === right.unverifiedName
  );
}

/** Recognizes the locks and elections of etcd and of our client, whose keys end with `/LEASE` or `/LEASE-NUMBER`. */
export function isNamedAfterLease(key: string, version: Version | undefined): boolean {
  const [name] = key.slice(key.lastIndexOf("/") + 1).split("-", 1);
  return hasLease(version) && name === version?.lease;
}

/** Returns whether kube-apiserver has probably made a change. Without the values, only leases and events are recognized. */
export function isKubernetesWrite({ key, stamp, before, after }: Change): boolean {
  return (
    isUnlabelled(stamp) &&
    (routineNameOf(key) !== undefined || holdsObject(key, before?.value) || holdsObject(key, after?.value))
  );
}

/** kube-apiserver sends no notes or operations, so an undo of its keys does not count as its write. */
export function isUnlabelled({ note, operation }: JsonStamp): boolean {
  return (note ?? operation) === undefined;
}

/** Describes a deletion that took other Kubernetes objects along. The result is a byte string, so escape it for display. */
export function deletionText({ sample, deletedObject, counts }: ChangeSet): string | undefined {
  if (deletedObject === undefined) return undefined;
  const { resource, name } = locate(deletedObject) ?? {};
  if (resource === "namespaces") return `deleted the Kubernetes namespace ${name}`;
  if (counts.deleted === 1) return undefined;
  return `deleted ${sample.find(({ key }) => key === deletedObject)?.objectName ?? deletedObject} and ${countText(counts.deleted - 1, "dependent object")}`;
}

export function changeCountOf({ counts }: Pick<ChangeSet, "counts">): number {
  return counts.created + counts.changed + counts.deleted;
}

/**
 * Returns what a set did without saying where, such as "created 1 key and deleted 140". If it has changed a key more than once, the
 * result is like "changed 2 keys 300 times" or "made 3 changes (1 created, 2 changed) to 2 keys".
 */
export function effectText(set: Pick<ChangeSet, "counts" | "keyCount">): string {
  const { counts, keyCount } = set;
  const count = changeCountOf(set);
  const types = changeTypes.filter((type) => counts[type] > 0);
  // A key is hardly ever created or deleted twice without a change of the other type.
  if (keyCount === undefined ? types.length === 1 && counts.changed === 0 : keyCount >= count) {
    const parts = types.map(
      (type, index) => `${type} ${index === 0 ? countText(counts[type], "key") : counts[type]}`,
    );
    return [parts.slice(0, -1).join(", "), ...parts.slice(-1)].filter(Boolean).join(" and ");
  }
  const keys = keyCount === undefined ? "keys" : countText(keyCount, "key");
  if (types.length === 1) return `${types[0]} ${keys} ${countText(count, "time")}`;
  const byType = types.map((type) => `${counts[type]} ${type}`).join(", ");
  return `made ${countText(count, "change")} (${byType}) to ${keys}`;
}

/** Returns how long a set took, such as "11 s" or "3 h". Returns undefined for less than a second, and if the times are unknown. */
export function durationText({ stamp, endTime }: Pick<ChangeSet, "stamp" | "endTime">): string | undefined {
  const seconds = Math.round((Date.parse(endTime ?? "") - Date.parse(stamp.time ?? "")) / 1_000);
  if (!(seconds > 0)) return undefined;
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}
