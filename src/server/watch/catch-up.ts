/**
 * Schedules the passes over history that bring unsynced watchers up to the current revision. The work is
 * time-sliced and uses about half of the event loop at most.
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
   * Minimum delay after the start of a catch-up pass before an idle scheduler starts the next, so that
   * watchers created together share one read of the history.
   */
  readonly intervalMs: number;
  /** Target length of a time slice. Each slice is followed by a pause of about the same length. */
  readonly timeSliceMs: number;
  /** Maximum number of watchers in one catch-up pass. */
  readonly watchersMax: number;
  /**
   * A commit with more records than this is matched against the watchers incrementally, and the affected
   * watchers read it from history.
   */
  readonly dispatchRecordsMax: number;
  /**
   * Limit on the (record, watched range) matches that are found for one commit without yielding to the event
   * loop. Beyond it, the commit is matched in time slices.
   */
  readonly dispatchMatchesMax: number;
  /**
   * Watchers that lag by fewer revisions than this catch up separately, so that they do not wait for watchers
   * that must read a long history.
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
  /** Unsynced watchers that are waiting for a catch-up pass, in order of arrival. */
  readonly #waiting = new Set<Watcher>();
  #pass: CatchUpPass | undefined;
  #wasNear = false;
  #isScheduled = false;
  #isStopped = false;
  #timer: Timer | undefined;
  /**
   * The disk read of history that lagging watchers are waiting for. No further catch-up work is scheduled
   * until it completes.
   */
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

  /** Number of events read from history but not yet sent. */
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

  /** Reports a commit to the running catch-up pass. Call this once the records are visible in the store. */
  committed(records: readonly VersionedRecord[] | undefined): void {
    this.#pass?.committed(records);
  }

  /**
   * Aborts the running read of the history and queues its watchers again, for example because a snapshot has
   * replaced the history.
   */
  restart(): void {
    for (const watcher of this.#pass?.abort() ?? []) this.#waiting.add(watcher);
    this.#pass = undefined;
    if (this.#awaited === undefined) return;
    this.#awaited = undefined;
    this.#schedule(0);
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
      if (!this.#isStopped) this.#runSlice();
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

  /**
   * Continues catching up watchers once a page of history has loaded from disk. The wait counts toward the
   * pause between time slices.
   *
   * A failed read is left as an unhandled rejection, which ends the process. It is ignored if the engine is
   * closed or has reported a storage failure, because the member is then shutting down anyway.
   */
  #await(arrival: Promise<void>, pauseEndMs: number): void {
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
   * Chooses the watchers for the next read of the history, alternating between those that lag a little and
   * those that lag a lot. Returns undefined if no watcher was chosen.
   */
  #begin(): CatchUpPass | undefined {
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
