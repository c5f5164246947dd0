/** Replaces the changes that deleted a Kubernetes namespace with one change set, while a list reads them newest first. */

import type { ByteString } from "../../lib/text/byte-string.ts";
import { type Change, typeOf } from "../change.ts";
import { type ChangeSet, isKubernetesWrite, SAMPLE_KEYS_MAX } from "../change-set.ts";
import { UndoError } from "../errors.ts";
import { entryId } from "../id.ts";
import { KUBERNETES_PREFIX, namespaceOfKey } from "../kubernetes-key.ts";
import { Missing, readChanges } from "../read-changes.ts";
import type { Selection } from "../selection.ts";
import type { HistoryStore } from "../store.ts";
import {
  checkOfDeletion,
  deletionsOf,
  keyOfNamespace,
  keysOfNamespace,
  type NamespaceDeletion,
} from "./namespace-deletion.ts";
import { hasDeletionTimestamp } from "./namespace-value.ts";

export class NamespaceSets {
  readonly #store: HistoryStore;
  readonly #selection: Selection;
  readonly #onSet: (set: ChangeSet) => void;
  /** For each namespace that has had a change, the first revision of the oldest deletion that was found. */
  readonly #starts = new Map<string, number | undefined>();

  /** A deletion becomes a set only if the selection includes its Namespace object. */
  constructor(store: HistoryStore, selection: Selection, onSet: (set: ChangeSet) => void) {
    this.#store = store;
    this.#selection = selection;
    this.#onSet = onSet;
  }

  /** Returns whether the next older change is a part of a deletion. For the first such change, it calls `onSet`. */
  async absorb(change: Change): Promise<boolean> {
    const namespace = isKubernetesWrite(change) ? namespaceOfKey(change.key) : undefined;
    if (namespace === undefined || !this.#selection.query.keys.has(keyOfNamespace(namespace))) return false;
    const isRemoval = change.after === undefined && change.key === keyOfNamespace(namespace);
    if (isRemoval || !this.#starts.has(namespace)) {
      const deletion = await this.#find(namespace, change.revision, isRemoval).catch(this.#ignoreUnreadable);
      const set = deletion && (await this.#setOf(deletion, change).catch(this.#ignoreUnreadable));
      this.#starts.set(namespace, set?.from);
      if (set !== undefined) this.#onSet(set);
    }
    return change.revision >= (this.#starts.get(namespace) ?? Number.POSITIVE_INFINITY);
  }

  /** Returns the deletion that ends with a removal at a revision, or that began by that revision and has not ended. */
  async #find(
    namespace: string,
    revision: number,
    isRemoval: boolean,
  ): Promise<NamespaceDeletion | undefined> {
    if (!isRemoval) {
      // The current value spares most namespaces a search of the whole history.
      const [current] = await this.#store.get([keyOfNamespace(namespace)]);
      if (current === undefined || !hasDeletionTimestamp(current.value)) return undefined;
    }
    const to = isRemoval ? revision : this.#selection.point.revision;
    for await (const deletion of deletionsOf(this.#store, namespace, { from: 1, to })) {
      // A note shows that the undo of an undo has set the timestamp, and not Kubernetes.
      const isMatch = deletion.to === to && deletion.from <= revision && deletion.stamp.note === undefined;
      return isMatch ? deletion : undefined;
    }
    return undefined;
  }

  /** Counts the changes that an undo would select. They are read ahead, so that a short list has the whole set too. */
  async #setOf(deletion: NamespaceDeletion, last: Change): Promise<ChangeSet> {
    const { namespace, from, stamp } = deletion;
    const span = { from, to: last.revision };
    const counts = { created: 0, changed: 0, deleted: 0 };
    const sample: ChangeSet["sample"][number][] = [];
    const keys = keysOfNamespace(namespace);
    // The list reports what is missing when it reaches these revisions.
    for await (const { changes } of readChanges(
      this.#store,
      { ...span, keys, keysOnly: true },
      new Missing(),
    )) {
      for (const change of changes) counts[typeOf(change)]++;
      for (const { key, after } of changes)
        if (after === undefined && sample.length < SAMPLE_KEYS_MAX) sample.push({ key, type: "deleted" });
    }
    const description = {
      counts,
      sample,
      keyCount: undefined,
      commonPrefix: KUBERNETES_PREFIX as ByteString,
    };
    return {
      id: entryId(span, checkOfDeletion(deletion), { namespace, exclude: this.#selection.scope.exclude }),
      ...span,
      ...description,
      stamp,
      endTime: last.stamp.time,
      isPartial: false,
      deletedNamespace: namespace,
    };
  }

  /** Lets the list continue with single revisions if the Namespace is encrypted or forbidden, or the start of its deletion is lost. */
  readonly #ignoreUnreadable = (error: unknown): undefined => {
    if (!(error instanceof UndoError) && this.#store.failureOf(error).kind !== "forbidden") throw error;
  };
}
