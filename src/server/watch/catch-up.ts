/**
 * Schedules the reads of the key-value history for watchers that lag behind the current revision. The work
 * runs in short bursts and uses at most about half of the event loop's time.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import { RequestError, StorageFailure } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Prng } from "../../lib/prng.ts";
import type { WatchSource } from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { PassLimits, PassOutcome } from "./catch-up-pass.ts";
import { CatchUpPass } from "./catch-up-pass.ts";
import { isHistoryCompacted, type Watcher } from "./watcher.ts";

export interface CatchUpLimits extends PassLimits {
  /**
   * Time from the start of one scan of the store's history until newly lagging watchers may trigger another,
   * in milliseconds. The delay lets watchers that are created together share a scan.
   */
  readonly intervalMs: number;
  /**
   * How long to read history for lagging watchers without a break, in milliseconds. Each burst of work is
   * followed by a pause of about the same length.
   */
  readonly timeSliceMs: number;
  /** Maximum number of lagging watchers that share one scan of the key-value history. */
  readonly watchersMax: number;
  /**
   * If a transaction changes at most this many keys, its events can be sent to watchers immediately. For a
   * larger transaction, the watchers read the events from the key-value history in the background.
   */
  readonly dispatchRecordsMax: number;
  /**
   * Limits the work of finding a transaction's watchers synchronously. Each match of a changed key with a
   * watched range counts as one. Above this number, the search is done in small steps.
   */
  readonly dispatchMatchesMax: number;
  /**
   * Watchers that are fewer than this many revisions behind catch up in a separate scan of the history. That
   * way they do not wait for watchers that are far behind.
   */
  readonly nearRevisions: number;
}

export const watchCatchUpLimits: CatchUpLimits = {
  intervalMs: 100,
  timeSliceMs: 5,
  watchersMax: 512,
  dispatchRecordsMax: 10_000,
  dispatchMatchesMax: 100_000,
  nearRevisions: 1_000,
  batchRevisionsMax: limits.watchBatchRevisionsMax,
  batchBytesMax: 1_048_576,
  revisionBytesMax: limits.watchRevisionBytesMax,
  previousBytesMax: limits.previousBytesMax,
  scanRecordsMax: 20_000,
  pageRecordsMax: 256,
  stepsPerTimeCheck: 256,
};

export interface CatchUpTargets {
  synced(watcher: Watcher): void;
  compacted(watcher: Watcher): void;
  tooLarge(watcher: Watcher, revision: number): void;
}

/**
 * Holds the watchers that lag behind the current revision, and reads history for them until they have caught
 * up.
 */
export class CatchUp {
  readonly #source: WatchSource;
  readonly #clock: Clock;
  readonly #prng: Prng;
  readonly #limits: CatchUpLimits;
  readonly #targets: CatchUpTargets;
  readonly #outcome: PassOutcome;
  /**
   * The watchers that lag behind the current revision and are waiting for their turn to read the history, in
   * order of arrival.
   */
  readonly #waiting = new Set<Watcher>();
  #pass: CatchUpPass | undefined;
  #wasNear = false;
  #isScheduled = false;
  #isStopped = false;
  #isSuspended = false;
  #timer: Timer | undefined;
  /** The pending disk read of past revisions that lagging watchers are waiting for, if any. */
  #awaited: Promise<void> | undefined;
  #passAtMs: number;

  constructor(source: WatchSource, clock: Clock, prng: Prng, limits: CatchUpLimits, targets: CatchUpTargets) {
    this.#source = source;
    this.#clock = clock;
    this.#prng = prng;
    this.#limits = limits;
    this.#targets = targets;
    this.#passAtMs = clock.nowMs() - limits.intervalMs;
    this.#outcome = {
      synced: (watcher) => targets.synced(watcher),
      compacted: (watcher) => targets.compacted(watcher),
      tooLarge: (watcher, revision) => targets.tooLarge(watcher, revision),
      unsynced: (watcher) => this.#waiting.add(watcher),
      behind: (watcher) => watcher.stream.park(watcher),
    };
  }

  /**
   * Number of watch events that have been read from the store's history for lagging watchers but not yet
   * sent.
   */
  get pendingEvents(): number {
    return this.#pass?.pendingEvents ?? 0;
  }

  add(watcher: Watcher): void {
    watcher.state = "unsynced";
    this.#waiting.add(watcher);
    if (this.#isScheduled) return;
    this.#schedule(this.#passAtMs + this.#limits.intervalMs - this.#clock.nowMs());
  }

  remove(watcher: Watcher): void {
    if (this.#waiting.delete(watcher)) return;
    this.#pass?.remove(watcher);
    // If the pass has no watchers left, its pending read of history is no longer needed, and a failure of
    // that read must be ignored.
    if (this.#awaited !== undefined && this.#pass?.isEmpty === true) this.restart();
  }

  /**
   * If the key-value history is being scanned for lagging watchers, notifies that scan of a newly committed
   * write. Call this once the write is visible in the store.
   */
  committed(records: readonly VersionedRecord[] | undefined): void {
    this.#pass?.committed(records);
  }

  /**
   * Aborts the running scan of the store's history and queues its lagging watchers for a new scan. This is
   * needed, for example, after a snapshot has replaced the store's contents.
   */
  restart(): void {
    for (const watcher of this.#pass?.abort() ?? []) this.#waiting.add(watcher);
    this.#pass = undefined;
    if (this.#awaited === undefined) return;
    this.#awaited = undefined;
    this.#schedule(0);
  }

  /** Keeps all lagging watchers waiting until `resume` is called. */
  suspend(): void {
    this.#isSuspended = true;
  }

  resume(): void {
    this.#isSuspended = false;
    if (!this.#isScheduled && this.#waiting.size > 0) this.#schedule(0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#awaited = undefined;
    this.#pass?.abort();
    this.#pass = undefined;
  }

  #schedule(delayMs: number): void {
    this.#isScheduled = true;
    const run = () => {
      if (this.#isSuspended) this.#isScheduled = false;
      else if (!this.#isStopped) this.#runSlice();
    };
    if (delayMs < 1) this.#clock.defer(run);
    else this.#timer = this.#clock.after(Math.ceil(delayMs), run);
  }

  #runSlice(): void {
    const startMs = this.#clock.nowMs();
    const isTimeUp = () => this.#clock.nowMs() - startMs >= this.#limits.timeSliceMs;
    do {
      this.#pass ??= this.#begin();
      if (this.#pass?.run(isTimeUp)) this.#pass = undefined;
    } while (this.#pass === undefined && this.#waiting.size > 0 && !isTimeUp());
    this.#isScheduled = this.#pass !== undefined || this.#waiting.size > 0;
    if (!this.#isScheduled) return;
    const endMs = this.#clock.nowMs();
    const arrival = this.#pass?.arrival;
    if (arrival === undefined) this.#schedule(endMs - startMs);
    else this.#await(arrival, endMs + (endMs - startMs));
  }

  /** Waits until past revisions have been read from disk, then resumes sending events to lagging watchers. */
  #await(arrival: Promise<void>, pauseEndMs: number): void {
    // A failed read crashes the process, unless the read is no longer needed, the member is shutting down, or
    // the member has reported a storage failure.
    this.#awaited = arrival;
    arrival.then(
      () => {
        if (this.#awaited !== arrival) return;
        this.#awaited = undefined;
        this.#schedule(pauseEndMs - this.#clock.nowMs());
      },
      (error: unknown) => {
        if (error instanceof StorageFailure) return;
        if (error instanceof RequestError && error.code === "stopped") return;
        if (this.#awaited === arrival) throw error;
      },
    );
  }

  /**
   * Creates the next scan of the store's history for a group of lagging watchers. Returns undefined if it
   * selects no watcher.
   */
  #begin(): CatchUpPass | undefined {
    // Scans alternate between watchers that are slightly behind and watchers that are far behind.
    this.#passAtMs = this.#clock.nowMs();
    const { watchersMax, nearRevisions } = this.#limits;
    const near: Watcher[] = [];
    const far: Watcher[] = [];
    for (const watcher of this.#waiting) {
      if (watcher.stream.isFull) {
        this.#waiting.delete(watcher);
        watcher.stream.park(watcher);
        continue;
      }
      const list = this.#source.currentRevision - watcher.nextRevision < nearRevisions ? near : far;
      if (list.length < watchersMax) list.push(watcher);
    }
    this.#wasNear = far.length === 0 || (near.length > 0 && !this.#wasNear);
    const candidates = this.#wasNear ? near : far;
    for (const watcher of candidates) {
      if (!isHistoryCompacted(watcher, this.#source) || !this.#waiting.delete(watcher)) continue;
      this.#targets.compacted(watcher);
    }
    // Skip watchers that were just cancelled, or whose stream was closed in reaction to such a cancellation.
    const chosen = candidates.filter((watcher) => this.#waiting.delete(watcher));
    if (chosen.length === 0) return undefined;
    return new CatchUpPass(this.#source, chosen, this.#outcome, this.#limits, this.#prng);
  }
}
