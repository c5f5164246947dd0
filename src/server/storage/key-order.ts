/**
 * Sorts the keys when the in-memory storage engine loads a snapshot, whose records are ordered by revision
 * and not by key.
 */

import { type ByteString, compare } from "../../lib/bytes.ts";
import { type SortedMap, SortedMapBuilder } from "../util/sorted-map.ts";
import type { VersionedRecord } from "./engine.ts";
import type { KeyHistory } from "./key-history.ts";
import { costOf } from "./record-cost.ts";

/**
 * Number of keys to sort or merge in one uninterrupted step while a snapshot is loaded. A step blocks the
 * event loop for a few milliseconds.
 */
const RUN_HISTORIES = 8_192;

/**
 * All stored versions of every key, in two maps sorted by key. One map holds the keys that currently exist,
 * and the other the deleted keys.
 */
export interface OrderedHistories {
  readonly live: SortedMap<KeyHistory>;
  readonly dead: SortedMap<KeyHistory>;
  /**
   * Total size in bytes of the current versions of all keys that are not deleted, including a fixed overhead
   * per key.
   */
  readonly latestBytes: number;
}

/**
 * Builds the in-memory storage engine's sorted index of keys from a snapshot.
 *
 * Sorting a million keys at once would block the event loop for a second. This class therefore sorts small
 * batches as the records arrive, and merges the batches in short steps at the end.
 */
export class KeyOrder {
  #gathered: KeyHistory[] = [];
  readonly #runs: Run[] = [];
  readonly #onJoined: (record: VersionedRecord, history: KeyHistory) => void;

  /**
   * Creates a builder that sorts the keys of a snapshot and groups the versions of each key. `onJoined` is
   * called whenever a version is added to the group of an earlier version of the same key.
   */
  constructor(onJoined: (record: VersionedRecord, history: KeyHistory) => void) {
    this.#onJoined = onJoined;
  }

  /**
   * Adds one version of a key to the sorted index that is being built. `history` is a list that contains only
   * that version. Versions of the same key must be added in revision order.
   */
  add(history: KeyHistory): void {
    this.#gathered.push(history);
    if (this.#gathered.length === RUN_HISTORIES) this.#endRun();
  }

  /**
   * Finishes sorting a snapshot's keys, and returns them in order with their versions. Call this only once,
   * and do not modify the added data until the promise resolves.
   */
  async order(yieldControl: () => Promise<void>): Promise<OrderedHistories> {
    if (this.#gathered.length > 0) this.#endRun();
    const live = new SortedMapBuilder<KeyHistory>();
    const dead = new SortedMapBuilder<KeyHistory>();
    const merge = new Merge(this.#runs);
    let merged = 0;
    let latestBytes = 0;
    let history = merge.take();
    while (history !== undefined) {
      const { key } = history.latest;
      let next = merge.take();
      while (next !== undefined && next.latest.key === key) {
        history.push(next.latest);
        this.#onJoined(next.latest, history);
        next = merge.take();
        if (++merged % RUN_HISTORIES === 0) await yieldControl();
      }
      const { latest } = history;
      if (latest.tombstone) dead.add(key, history);
      else {
        live.add(key, history);
        latestBytes += costOf(latest);
      }
      history = next;
      if (++merged % RUN_HISTORIES === 0) await yieldControl();
    }
    return { live: live.finish(), dead: dead.finish(), latestBytes };
  }

  #endRun(): void {
    this.#runs.push(
      new Run(
        this.#gathered.sort((left, right) => compare(keyOf(left), keyOf(right))),
        this.#runs.length,
      ),
    );
    this.#gathered = [];
  }
}

const keyOf = (history: KeyHistory): ByteString => history.latest.key;

/**
 * One sorted run of the merge sort of a snapshot's keys, and the position that the merge has reached in it.
 */
class Run {
  readonly #histories: readonly KeyHistory[];
  #index = 0;
  readonly number: number;
  /**
   * The smallest key in this sorted list that the merge sort has not consumed yet. It is cached because it is
   * compared many times.
   */
  key: ByteString;

  /**
   * Creates one of the sorted lists that the merge sort combines. The given list must be sorted by key and
   * must not be empty.
   */
  constructor(histories: readonly KeyHistory[], number: number) {
    this.number = number;
    this.#histories = histories;
    this.key = keyOf(histories[0] as KeyHistory);
  }

  get next(): KeyHistory {
    return this.#histories[this.#index] as KeyHistory;
  }

  /** Moves to the next key in this sorted list. Returns false if there is none. */
  advance(): boolean {
    this.#index++;
    const next = this.#histories[this.#index];
    if (next === undefined) return false;
    this.key = keyOf(next);
    return true;
  }
}

/**
 * Compares two sorted lists in a merge sort, and returns true if the next key should come from `left`. If
 * their next keys are equal, the list that was created first wins, because it has the older version of the
 * key.
 */
function isFirst(left: Run, right: Run): boolean {
  return left.key < right.key || (left.key === right.key && left.number < right.number);
}

/** A k-way merge of sorted runs, implemented as a min-heap. */
class Merge {
  readonly #heap: Run[];

  constructor(runs: readonly Run[]) {
    this.#heap = [...runs];
    for (let at = (this.#heap.length >> 1) - 1; at >= 0; at--) this.#sink(at);
  }

  take(): KeyHistory | undefined {
    const first = this.#heap[0];
    if (first === undefined) return undefined;
    const history = first.next;
    if (!first.advance()) {
      const last = this.#heap.pop() as Run;
      if (this.#heap.length > 0) this.#heap[0] = last;
    }
    this.#sink(0);
    return history;
  }

  #sink(at: number): void {
    const heap = this.#heap;
    const run = heap[at];
    if (run === undefined) return;
    for (;;) {
      let child = 2 * at + 1;
      const left = heap[child];
      if (left === undefined) break;
      let least = left;
      const right = heap[child + 1];
      if (right !== undefined && isFirst(right, left)) {
        least = right;
        child++;
      }
      if (isFirst(run, least)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = run;
  }
}
