/**
 * Accounts for the whole span of a chosen set. Whatever its author has changed there, within the set's scope, is either in the plan
 * or is found here, with the reason for which it stays.
 */

import {
  type Change,
  deletionCauses,
  type HistoryStore,
  ignoringGaps,
  isRoutine,
  isUnchanged,
  readChanges,
} from "../../history/index.ts";
import { locate, routineNameOf } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import {
  type ChangeSet,
  isLeaseTraffic,
  isNamedAfterLease,
  isSameAuthor,
  isUnlabelled,
  originOf,
  PAUSE_MS_MAX,
} from "./change-set.ts";
import { ChangeSetGrouper } from "./change-set-grouper.ts";
import { listDetail, originFilterOf } from "./entry.ts";
import { periodAround } from "./neighbours.ts";
import { type Selection, testOf } from "./selection.ts";

export class LeftInSpan {
  /** The sets with another note or operation. */
  readonly sets: ChangeSet[] = [];
  readonly busyKeys = new Set<ByteString>();
  /** The keys that became busy during a set or after it, each with the end of that set. */
  readonly loopKeys = new Map<ByteString, number>();
  /** The registrations that the author has written before the set and deleted at its time, each with the revision of its last deletion. */
  readonly releasedKeys = new Map<ByteString, number>();
  /** The other leased keys that the author has put, released or revoked. */
  readonly leasedKeys = new Set<ByteString>();
  /** The keys that kube-apiserver has written under the author's name. */
  readonly kubernetesKeys = new Set<ByteString>();

  /** Reads the span from the oldest to the newest change of a set. */
  async read(
    store: HistoryStore,
    set: Selection,
    { first, last }: { readonly first: Change; readonly last: Change },
    isChosen: (change: Change) => boolean,
  ): Promise<void> {
    const { keys, only } = set.query;
    const { author = "server" } = first.stamp;
    const query = { keys, only, from: first.revision, to: last.revision, authors: [author] };
    const isGuessed = first.stamp.operation === undefined;
    const others = new ChangeSetGrouper({ ...set, query });
    const onMissing = ignoringGaps("the plan reads the same revisions, and reports their gaps");
    for await (const { changes } of readChanges(
      store,
      { ...query, ...listDetail, skipsRoutine: true },
      onMissing,
    )) {
      for (const change of changes) {
        if (!isSameAuthor(change.stamp, first.stamp) || isUnchanged(change) || isChosen(change)) continue;
        if (this.#addNoise(change, first.revision)) continue;
        // The only other writes that a guessed set leaves out are the first ones of a key that has since become busy.
        if (isGuessed && originOf(change.stamp) === originOf(first.stamp)) {
          this.busyKeys.add(change.key);
          this.loopKeys.set(change.key, last.revision);
        } else others.add(change);
      }
    }
    others.endRevision();
    this.sets.push(...others.remaining(false));
  }

  /** Reads the releases within a pause of a guessed set. They do not extend its span, but a cleanup can begin or end with them. */
  async readEdges(
    store: HistoryStore,
    { query: { keys }, point }: Selection,
    { first, last }: { readonly first: Change; readonly last: Change },
    isChosen: (change: Change) => boolean,
  ): Promise<void> {
    const period = await periodAround(store, first, last, point.revision, PAUSE_MS_MAX);
    const query = { keys, ...period, ...originFilterOf(first.stamp), ...listDetail, only: "delete" as const };
    for (const edge of [{ from: last.revision + 1 }, { to: first.revision - 1 }]) {
      const onMissing = ignoringGaps("a release outside the set changes no step, and would only add a note");
      for await (const { changes } of readChanges(store, { ...query, ...edge }, onMissing)) {
        for (const change of changes.filter(testOf(query))) {
          const isRelease = isLeaseTraffic(change) && change.streak !== deletionCauses.leaseEnd;
          if (!isRelease || isNamedAfterLease(change.key, change.before) || isChosen(change)) continue;
          if (originOf(change.stamp) === originOf(first.stamp)) this.#addNoise(change, first.revision);
        }
      }
    }
  }

  /** Returns false for a change that a list can show. */
  #addNoise(change: Change, from: number): boolean {
    const { key, revision, stamp, before, after, streak: cause } = change;
    // Restoring a lock, or a key that was only held during the set, would do harm.
    const isLock = isNamedAfterLease(key, before) || (before?.createRevision ?? 0) >= from;
    if (stamp.operation !== undefined) return false;
    if (isUnlabelled(stamp) && (locate(key) ?? routineNameOf(key)) !== undefined)
      this.kubernetesKeys.add(key);
    else if (isRoutine(change)) this.busyKeys.add(key);
    else if (!isLeaseTraffic(change)) return false;
    else if (after !== undefined || cause === deletionCauses.leaseEnd || isLock) this.leasedKeys.add(key);
    else if (!this.releasedKeys.has(key)) this.releasedKeys.set(key, revision);
    return true;
  }
}
