/** Replaces the changes that deleted a Kubernetes namespace with one change set, while `log` or `undo` reads them newest first. */

import type { MetaStoreError } from "../../client/index.ts";
import { fromBytes } from "../../lib/bytes.ts";
import {
  type ChangeSet,
  isKubernetesWrite,
  KUBERNETES_PREFIX,
  namespaceOfKey,
  SAMPLE_KEYS_MAX,
  typeOf,
} from "../../undo/index.ts";
import { CommandError } from "../cli/errors/exit-codes.ts";
import type { Change } from "./change.ts";
import type { KeySet } from "./key-set.ts";
import {
  deletionsOf,
  keyOfNamespace,
  keysOfNamespace,
  type NamespaceDeletion,
} from "./namespace-deletion.ts";
import { hasDeletionTimestamp } from "./namespace-value.ts";
import type { PastReader } from "./past-reader.ts";

export class NamespaceSets {
  readonly #pastReader: PastReader;
  readonly #keys: KeySet;
  readonly #latest: number;
  readonly #onSet: (set: ChangeSet) => void;
  /** For each namespace that has had a change, the first revision of the oldest deletion that was found. */
  readonly #starts = new Map<string, number | undefined>();

  /** @param keys - The listed keys. A deletion becomes a set only if they include its Namespace object. */
  constructor(pastReader: PastReader, keys: KeySet, latest: number, onSet: (set: ChangeSet) => void) {
    this.#pastReader = pastReader;
    this.#keys = keys;
    this.#latest = latest;
    this.#onSet = onSet;
  }

  /** Returns whether the next older change is a part of a deletion. For the first such change, it calls `onSet`. */
  async absorb(change: Change): Promise<boolean> {
    const namespace = isKubernetesWrite(change) ? namespaceOfKey(change.key) : undefined;
    if (namespace === undefined || !this.#keys.has(fromBytes(keyOfNamespace(namespace)))) return false;
    const isRemoval = change.after === undefined && change.key === fromBytes(keyOfNamespace(namespace));
    if (isRemoval || !this.#starts.has(namespace)) {
      const deletion = await this.#find(namespace, change.revision, isRemoval).catch(ignoreUnreadable);
      const set = deletion && (await this.#setOf(deletion, change).catch(ignoreUnreadable));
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
      const current = await this.#pastReader.client.get(keyOfNamespace(namespace));
      if (current === undefined || !hasDeletionTimestamp(current.message.value)) return undefined;
    }
    const to = isRemoval ? revision : this.#latest;
    for await (const deletion of deletionsOf(this.#pastReader, namespace, { from: 1, to })) {
      // A note shows that the undo of an undo has set the timestamp, and not Kubernetes.
      const isMatch = deletion.to === to && deletion.from <= revision && deletion.stamp.note === undefined;
      return isMatch ? deletion : undefined;
    }
    return undefined;
  }

  /** Counts the changes that an undo would select. They are read ahead, so that a short list has the whole set too. */
  async #setOf({ namespace, from, stamp }: NamespaceDeletion, last: Change): Promise<ChangeSet> {
    const span = { from, to: last.revision };
    const counts = { created: 0, changed: 0, deleted: 0 };
    const sample: ChangeSet["sample"][number][] = [];
    const keys = keysOfNamespace(namespace);
    for await (const { changes } of this.#pastReader.readChanges({ ...span, keys, keysOnly: true })) {
      for (const change of changes) counts[typeOf(change)]++;
      for (const { key, after } of changes)
        if (after === undefined && sample.length < SAMPLE_KEYS_MAX) sample.push({ key, type: "deleted" });
    }
    const description = { counts, sample, keyCount: undefined, commonPrefix: KUBERNETES_PREFIX };
    return {
      ...span,
      ...description,
      stamp,
      endTime: last.stamp.time,
      isPartial: false,
      deletedNamespace: namespace,
    };
  }
}

/** Lets the list go on with single revisions if the Namespace is encrypted or forbidden, or the start of its deletion is lost. */
function ignoreUnreadable(error: unknown): undefined {
  if (error instanceof CommandError || (error as MetaStoreError).code === "PERMISSION_DENIED")
    return undefined;
  throw error;
}
