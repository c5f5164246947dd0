/**
 * Finds the watchers affected by a write that changes very many keys, such as a large range deletion. The
 * work is spread over several event-loop iterations.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { CatchUpLimits } from "./catch-up.ts";
import type { HistoryPin } from "./history-pin.ts";
import { isDropped, type Watcher } from "./watcher.ts";
import type { WatcherIndex, WatchGroup } from "./watcher-index.ts";

/** A write that changed very many keys. The search for the watchers of those keys is still in progress. */
interface LargeCommit {
  readonly revision: number;
  readonly records: readonly VersionedRecord[];
  /**
   * Keeps compaction from removing the events of a large write, and of later writes, before watchers have
   * read them.
   */
  pin: HistoryPin;
}

export interface LargeCommitsOptions {
  /** The watchers that have caught up with the store's current revision, indexed by key range. */
  readonly synced: WatcherIndex;
  readonly clock: Clock;
  readonly limits: Pick<CatchUpLimits, "timeSliceMs" | "stepsPerTimeCheck">;
  readonly pinHistory: () => HistoryPin;
  /**
   * Makes a watcher read its events from the MVCC history, starting at `revision`. `pin` is a handle that
   * keeps compaction from removing those events.
   */
  readonly readHistory: (watcher: Watcher, revision: number, pin: HistoryPin) => void;
}

/** Finds the watchers affected by a write that changes very many keys, without blocking the event loop. */
export class LargeCommits {
  // To keep events in order, events of later writes are held back until the search is complete. The watchers
  // then read all of these events from the store's history.

  readonly #options: LargeCommitsOptions;
  /**
   * Queue of writes that changed very many keys and whose watchers have not all been found yet, oldest first.
   */
  #commits: LargeCommit[] = [];
  #matchedCount = 0;
  /**
   * The watched key ranges whose watchers have already been found for the puts of a large write. Further puts
   * of that write skip these ranges.
   */
  readonly #donePuts = new Set<WatchGroup>();
  readonly #doneDeletes = new Set<WatchGroup>();
  /**
   * Number of keys and watchers processed since the last check of whether it is time to yield to the event
   * loop.
   */
  #steps = 0;
  /**
   * Watchers whose new events are held back until an earlier write of very many keys has been processed. Maps
   * each watcher to the first revision that was held back.
   */
  readonly #deferred = new Map<Watcher, number>();
  readonly #found: WatchGroup[] = [];
  #timer: Timer | undefined;

  constructor(options: LargeCommitsOptions) {
    this.#options = options;
  }

  get isInProgress(): boolean {
    return this.#commits.length > 0;
  }

  /**
   * A handle that stops compaction from discarding events that watchers may still need. It is set only while
   * the server is searching for the watchers affected by a write of very many keys.
   */
  get pin(): HistoryPin | undefined {
    return this.#commits[0]?.pin;
  }

  add(revision: number, records: readonly VersionedRecord[]): void {
    this.#commits.push({ revision, records, pin: this.#options.pinHistory() });
    if (this.#commits.length === 1) this.#runSlice();
  }

  /**
   * Returns whether a watcher's new events must be held back, because the watcher may first have to receive
   * those of an earlier, very large write. If so, records that they are to be delivered later.
   */
  defers(watcher: Watcher, revision: number): boolean {
    const last = this.#commits[this.#commits.length - 1];
    if (last === undefined) return false;
    if (this.#deferred.has(watcher)) return true;
    if (watcher.nextRevision > last.revision) return false;
    this.#deferred.set(watcher, revision);
    return true;
  }

  /** Forgets that a watcher's events were being held back until an earlier, very large write has been delivered. */
  remove(watcher: Watcher): void {
    this.#deferred.delete(watcher);
  }

  /**
   * Returns the oldest revision that a watcher may have missed because a very large write is still being
   * delivered. Returns undefined if there is none.
   */
  firstMissed(watcher: Watcher): number | undefined {
    const pending = this.#commits.find(({ revision }) => revision >= watcher.nextRevision)?.revision;
    const deferred = this.#deferred.get(watcher);
    return pending === undefined || deferred === undefined
      ? (pending ?? deferred)
      : Math.min(pending, deferred);
  }

  /**
   * Abandons all unfinished searches for the watchers affected by writes of very many keys. Called when the
   * store is restored from a snapshot, and at shutdown.
   */
  clear(): void {
    this.#timer?.cancel();
    for (const { pin } of this.#commits) pin.release();
    this.#commits = [];
    this.#beginNext();
    this.#deferred.clear();
  }

  #beginNext(): void {
    this.#matchedCount = 0;
    this.#donePuts.clear();
    this.#doneDeletes.clear();
  }

  #runSlice(): void {
    const { clock, limits } = this.#options;
    const startMs = clock.nowMs();
    for (let commit = this.#commits[0]; commit !== undefined; commit = this.#commits[0]) {
      while (this.#matchedCount < commit.records.length) {
        this.#match(commit, commit.records[this.#matchedCount++] as VersionedRecord);
        if (this.#steps < limits.stepsPerTimeCheck) continue;
        this.#steps = 0;
        const tookMs = clock.nowMs() - startMs;
        if (tookMs < limits.timeSliceMs) continue;
        this.#timer = clock.after(Math.ceil(tookMs), () => this.#runSlice());
        return;
      }
      this.#end(commit);
    }
  }

  #match(commit: LargeCommit, record: VersionedRecord): void {
    const { synced, readHistory } = this.#options;
    this.#found.length = 0;
    synced.collect(record.key, this.#found);
    this.#steps += 1 + this.#found.length;
    // Each group of watchers is handled once per event type. Its matching watchers switch to reading history,
    // and watchers that join later already have this commit, so a second record would find no new ones.
    const done = record.tombstone ? this.#doneDeletes : this.#donePuts;
    for (const group of this.#found) {
      if (done.has(group)) continue;
      done.add(group);
      this.#steps += group.watchers.size;
      for (const watcher of group.watchers) {
        if (watcher.nextRevision > commit.revision || isDropped(record, watcher.options)) continue;
        const revision = Math.min(commit.revision, this.#deferred.get(watcher) ?? commit.revision);
        this.#deferred.delete(watcher);
        readHistory(watcher, revision, commit.pin);
      }
    }
  }

  #end(commit: LargeCommit): void {
    this.#commits.shift();
    this.#beginNext();
    const next = this.#commits[0];
    if (next === undefined) {
      const deferred = [...this.#deferred];
      this.#deferred.clear();
      for (const [watcher, revision] of deferred) this.#options.readHistory(watcher, revision, commit.pin);
    } else if (this.#deferred.size > 0) {
      // The deferred events may have been compacted before the next commit arrived, so the next commit
      // inherits the older pin.
      next.pin.release();
      next.pin = commit.pin;
      return;
    }
    commit.pin.release();
  }
}
