/**
 * Reads the changes of one key, newest first. To find the change before revision R, the reader reads the key at
 * R - 1. If the key did not exist then, MetaStore looks up its latest deletion. With etcd, the reader replays the key's
 * deletions with a watch, for which etcd searches the changes of all keys.
 */

import { CompactedError, MetaStoreError } from "../errors.ts";
import { tombstone } from "../follow/digests.ts";
import { commitTimes } from "../keys/commit-times.ts";
import { type Bytes, checkKey, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { replay } from "./changes.ts";
import { readStamps, type Stamp } from "./stamps.ts";

/** Options of {@link Namespace.history}. `timeoutMs` applies to each request. */
export interface HistoryOptions extends CallOptions {
  /**
   * Leaves out the changes after this revision, which must not have been compacted.
   *
   * @defaultValue The store's revision when the iteration starts
   */
  readonly revision?: number;
}

/**
 * One change in the history of a key.
 *
 * @experimental
 */
export interface HistoryChange {
  /** `"put"` if the key was created or updated, and `"delete"` if it was deleted or its lease ended. */
  readonly type: "put" | "delete";
  /** The revision of the change. */
  readonly revision: number;
  /** The key and its new value. For a deletion, only the key and `revision` are meaningful. */
  readonly kv: KeyValue;
  /** The commit time. It is undefined with etcd, and if the time was compacted or never recorded. */
  readonly time: Date | undefined;
  /** Who made the change, when and why. It is undefined with etcd, and if the cluster did not record it. */
  readonly stamp: Stamp | undefined;
}

/**
 * The last item in the history of a key if the store has been compacted. Older changes may be missing.
 *
 * @experimental
 */
export interface HistoryCompacted {
  /** Always `"compacted"`. */
  readonly type: "compacted";
  /** The oldest revision that can be read. The history is complete from this revision on. */
  readonly revision: number;
}

const historyOptionKinds: OptionKinds<HistoryOptions> = { ...callOptionKinds, revision: kinds.whole };

/**
 * Bounds the memory of `history()`. When it has collected twice this many deletions of a key, it drops the older
 * half and fetches them again when they are needed.
 */
const deletionsKept = 50_000;

/**
 * Implements `history()`: validates the arguments and returns the changes of one key. Nothing is read until
 * the result is iterated.
 */
export function keyHistory(
  scope: Scope,
  key: Bytes,
  options: HistoryOptions,
): AsyncIterable<HistoryChange | HistoryCompacted> {
  checkKey("history", key);
  checkOptions("history", options, historyOptionKinds);
  const { revision = 0, ...callOptions } = options;
  const read = () => new HistoryReader(scope.inOneTimeline(), key, callOptions).changes(revision);
  return { [Symbol.asyncIterator]: read };
}

class HistoryReader {
  readonly #scope: Scope;
  readonly #key: Bytes;
  readonly #options: CallOptions;
  /**
   * The revisions at which the key was deleted, in ascending order. `history()` removes each one when it reports
   * that deletion.
   */
  #deletions: number[] = [];
  /** True if no older deletions of the key remain to be fetched from the server's history. */
  #hasAllDeletions = false;
  /** The store's compaction revision as far as this reader knows, or 1 if it has seen no compaction. */
  #oldestRevision = 1;
  /** True once the server has rejected a call of the History service as unimplemented. */
  #isEtcd = false;

  constructor(scope: Scope, key: Bytes, options: CallOptions) {
    this.#scope = scope;
    this.#key = key;
    this.#options = options;
  }

  async *changes(start: number): AsyncGenerator<HistoryChange | HistoryCompacted, void, undefined> {
    const run = <T>(work: () => Promise<T>): Promise<T> => this.#scope.run("history", this.#key, work);
    const first = await run(() => this.#read(start));
    let change = await run(() => this.#latestChange(first.kvs[0], start || first.header.revision));
    while (change !== undefined) {
      yield change;
      const { revision } = change;
      change = await run(() => this.#changeBefore(revision));
    }
    if (this.#oldestRevision > 1) yield { type: "compacted", revision: this.#oldestRevision };
  }

  #read(revision: number) {
    return this.#scope.kv.range(this.#key, { ...this.#options, revision });
  }

  async #changeBefore(revision: number): Promise<HistoryChange | undefined> {
    try {
      return await this.#latestChange((await this.#read(revision - 1)).kvs[0], revision - 1);
    } catch (error) {
      if (!(error instanceof CompactedError) || error.isNewTimeline) throw error;
      // The error of a read does not name the oldest revision, but the lookup and the error of a watch do.
      if ((await this.#lookUp(revision - 1)) === undefined) await this.#replay(revision - 1);
      this.#oldestRevision = Math.max(this.#oldestRevision, revision);
      return undefined;
    }
  }

  /**
   * Returns the key's latest put or deletion at or before `revision`. `kv` is the result of reading the key at
   * that revision.
   */
  async #latestChange(kv: KeyValue | undefined, revision: number): Promise<HistoryChange | undefined> {
    if (kv) return { type: "put", revision: kv.revision, kv, ...(await this.#stampAndTimeOf(kv.revision)) };
    const deleted = (await this.#lookUp(revision)) ?? (await this.#replayedDeletion(revision));
    if (deleted === 0) return undefined;
    const deletion = tombstone(toByteString(this.#key), deleted);
    return { type: "delete", revision: deleted, kv: deletion, ...(await this.#stampAndTimeOf(deleted)) };
  }

  /** Returns the revision of the key's latest change at or before `revision`, 0 if it has none, or undefined with etcd. */
  #lookUp(revision: number): Promise<number | undefined> {
    return this.#unlessEtcd(async () => {
      const { parts, prefix } = this.#scope;
      const versions = [prefix.addTo({ key: toByteString(this.#key), revision })];
      const response = await parts.innerCaller.callWithRetries(methods.stamps, { versions }, this.#options);
      return response.stamps.length;
    });
  }

  /** Returns the revision of the key's latest deletion at or before `revision`, or 0 if it has none. */
  async #replayedDeletion(revision: number): Promise<number> {
    while ((this.#deletions.at(-1) ?? 0) > revision) this.#deletions.pop();
    if (this.#deletions.length === 0 && !this.#hasAllDeletions) await this.#replay(revision);
    return this.#deletions.pop() ?? 0;
  }

  /** Collects the key's deletions from the oldest readable revision up to revision `to`. */
  async #replay(to: number): Promise<void> {
    this.#deletions = [];
    this.#hasAllDeletions = true;
    try {
      const options = { ...this.#options, from: this.#oldestRevision, to, only: "delete" } as const;
      for await (const { revision } of replay(this.#scope, "history", this.#key, options)) {
        if (this.#deletions.push(revision) < 2 * deletionsKept) continue;
        this.#deletions.splice(0, deletionsKept);
        this.#hasAllDeletions = false;
      }
    } catch (error) {
      if (!(error instanceof CompactedError) || error.compactRevision <= this.#oldestRevision) throw error;
      this.#oldestRevision = error.compactRevision;
      await this.#replay(to);
    }
  }

  async #stampAndTimeOf(revision: number): Promise<Pick<HistoryChange, "stamp" | "time">> {
    if (this.#isEtcd) return { time: undefined, stamp: undefined };
    const [stamp] = await readStamps(this.#scope, [{ key: this.#key, revision }], this.#options);
    const readTime = async () => (await commitTimes(this.#scope, [revision], this.#options))[0];
    return { time: stamp?.time ?? (await this.#unlessEtcd(readTime)), stamp };
  }

  /** Makes a call of the History service. Returns undefined if the server does not have that service. */
  async #unlessEtcd<T>(call: () => Promise<T>): Promise<T | undefined> {
    try {
      return this.#isEtcd ? undefined : await call();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.code !== "UNIMPLEMENTED") throw error;
      this.#isEtcd = true;
      return undefined;
    }
  }
}
