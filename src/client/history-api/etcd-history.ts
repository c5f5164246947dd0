/**
 * Reads the changes of one key from etcd, newest first. To find the change before revision R, it reads the key at R - 1. If the
 * key did not exist then, it replays the key's deletions with a watch, for which etcd searches the changes of all keys.
 */

import { CompactedError } from "../errors.ts";
import { tombstone } from "../follow/digests.ts";
import { type Bytes, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import type { WatchEvent } from "../watch/watch-event.ts";
import { replay } from "./replay.ts";

/** When the reader has collected twice this many deletions, it drops the older half and fetches them again when they are needed. */
const deletionsKept = 50_000;

type KeyChange = Pick<WatchEvent, "type" | "revision" | "kv">;

export class EtcdHistory {
  /** The store's compaction revision as far as this reader knows, or 1 if it has seen no compaction. */
  oldestRevision = 1;
  readonly #scope: Scope;
  readonly #key: Bytes;
  readonly #options: CallOptions;
  /** The revisions of the deletions that have not been reported, in ascending order. */
  #deletions: number[] = [];
  /** True if no older deletions of the key remain to be fetched from the server's history. */
  #hasAllDeletions = false;

  constructor(scope: Scope, key: Bytes, options: CallOptions) {
    this.#scope = scope;
    this.#key = key;
    this.#options = options;
  }

  async *changes(start: number): AsyncGenerator<KeyChange, void, undefined> {
    const run = <T>(work: () => Promise<T>): Promise<T> => this.#scope.run("history", this.#key, work);
    const first = await run(() => this.#read(start));
    let change = await run(() => this.#latestChange(first.kvs[0], start || first.header.revision));
    while (change !== undefined) {
      yield change;
      const { revision } = change;
      change = await run(() => this.#changeBefore(revision));
    }
  }

  #read(revision: number) {
    return this.#scope.kv.range(this.#key, { ...this.#options, revision });
  }

  async #changeBefore(revision: number): Promise<KeyChange | undefined> {
    try {
      return await this.#latestChange((await this.#read(revision - 1)).kvs[0], revision - 1);
    } catch (error) {
      if (!(error instanceof CompactedError) || error.isNewTimeline) throw error;
      // The error of a read does not name the oldest revision, but the error of a watch does.
      await this.#collectDeletions(revision - 1);
      this.oldestRevision = Math.max(this.oldestRevision, revision);
      return undefined;
    }
  }

  /** Returns the key's latest put or deletion at or before `revision`. `kv` is the result of reading the key at that revision. */
  async #latestChange(kv: KeyValue | undefined, revision: number): Promise<KeyChange | undefined> {
    if (kv) return { type: "put", revision: kv.revision, kv };
    while ((this.#deletions.at(-1) ?? 0) > revision) this.#deletions.pop();
    if (this.#deletions.length === 0 && !this.#hasAllDeletions) await this.#collectDeletions(revision);
    const deleted = this.#deletions.pop();
    if (deleted === undefined) return undefined;
    return { type: "delete", revision: deleted, kv: tombstone(toByteString(this.#key), deleted) };
  }

  /** Collects the key's deletions from the oldest readable revision up to revision `to`. */
  async #collectDeletions(to: number): Promise<void> {
    this.#deletions = [];
    this.#hasAllDeletions = true;
    try {
      const options = { ...this.#options, from: this.oldestRevision, to, only: "delete" } as const;
      for await (const [deletion] of replay(this.#scope, this.#key, options)) {
        if (this.#deletions.push(deletion!.revision) < 2 * deletionsKept) continue;
        this.#deletions.splice(0, deletionsKept);
        this.#hasAllDeletions = false;
      }
    } catch (error) {
      if (!(error instanceof CompactedError) || error.compactRevision <= this.oldestRevision) throw error;
      this.oldestRevision = error.compactRevision;
      await this.#collectDeletions(to);
    }
  }
}
