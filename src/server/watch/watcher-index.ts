/** Finds the watchers that match a key. */

import type { ByteString } from "../../lib/bytes.ts";
import { EMPTY } from "../../lib/bytes.ts";
import type { Prng } from "../../lib/prng.ts";
import type { RecordEvents } from "../mvcc/index.ts";
import type { KeyInterval } from "../storage/index.ts";
import { IntervalTree } from "./interval-tree.ts";
import type { Watcher } from "./watcher.ts";

/** All watchers of one key range. Their start revisions, filters and `prev_kv` options may differ. */
export interface WatchGroup {
  readonly range: KeyInterval;
  readonly watchers: Set<Watcher>;
  /**
   * Temporarily collects the events for this key range while one revision is being delivered to watchers.
   * Empty at all other times.
   */
  readonly matched: RecordEvents[];
}

/**
 * Indexes watchers by key range, with one group per distinct range. Single keys are kept in a map and ranges
 * in an interval tree.
 */
export class WatcherIndex {
  readonly #keys = new Map<ByteString, WatchGroup>();
  readonly #ranges: IntervalTree<WatchGroup>;
  #size = 0;

  constructor(prng: Prng) {
    this.#ranges = new IntervalTree(prng);
  }

  /** Number of watchers in this index, across all key ranges. */
  get size(): number {
    return this.#size;
  }

  /** Registers a watcher under the key range that it watches. The watcher must not be registered already. */
  add(watcher: Watcher): void {
    const { range } = watcher;
    let group = this.#find(range);
    if (group === undefined) {
      group = { range, watchers: new Set(), matched: [] };
      if (range.end === EMPTY) this.#keys.set(range.start, group);
      else this.#ranges.insert(range, group);
    }
    group.watchers.add(watcher);
    this.#size++;
  }

  /** Removes a watcher from this index of watchers by key range. Does nothing if the watcher is not in it. */
  remove(watcher: Watcher): void {
    const { range } = watcher;
    const group = this.#find(range);
    if (group === undefined || !group.watchers.delete(watcher)) return;
    this.#size--;
    if (group.watchers.size > 0) return;
    if (range.end === EMPTY) this.#keys.delete(range.start);
    else this.#ranges.remove(range);
  }

  /**
   * Finds the watched key ranges that contain `key`, and appends each range's group of watchers to the array
   * `found`.
   */
  collect(key: ByteString, found: WatchGroup[]): void {
    const exact = this.#keys.get(key);
    if (exact !== undefined) found.push(exact);
    if (this.#ranges.size > 0) this.#ranges.collect(key, found);
  }

  #find(range: KeyInterval): WatchGroup | undefined {
    return range.end === EMPTY ? this.#keys.get(range.start) : this.#ranges.get(range);
  }
}
