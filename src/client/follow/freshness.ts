/**
 * Measures how far a mirror (the client's local copy of a key range) may lag behind the store.
 *
 * The absence of watch events does not show that the copy is current, because the member may be partitioned. The
 * client therefore makes linearizable reads. A read sent at time T returns a revision that includes every write
 * completed before T. Once the copy has reached that revision, it is at least as recent as T.
 *
 * Mirrors check at the multiples of their interval on the client's clock, so that they can share their reads.
 */

import { TIMER_MS_MAX } from "../../lib/clock.ts";
import type { ClientClock, Timer } from "../clock.ts";
import { MetaStoreError } from "../errors.ts";
import { onAbort, pause } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import type { Watcher } from "../watch/watcher.ts";

/**
 * The result of a linearizable read that checks whether a mirror (a local copy of a key range) is current:
 * the store's revision, and the time of the client's clock from before the read.
 */
interface Probe {
  readonly revision: number;
  readonly sentAtMs: number;
}

/** The revision that a mirror has reached, and the latest time at which it is known to have been current. */
export class Freshness {
  revision = 0;
  readonly #clock: ClientClock;
  readonly #readRevision: (signal: AbortSignal) => Promise<number>;
  readonly #intervalMs: number;
  #currentAtMs = 0;
  /**
   * The store's revision that the local copy must reach to count as up to date, and the time at which that
   * revision was requested. Undefined once the copy has reached it.
   */
  #pending: Probe | undefined;
  /** The callbacks of `whenReached`, with the revision that each waits for. */
  readonly #waiters = new Map<() => void, number>();
  /** The mirror's current watch. Undefined while the mirror is reconnecting or reloading. */
  #watcher: Watcher | undefined;
  /** The timer for the next progress request on behalf of the waiters. */
  #progressTimer: Timer | undefined;

  /**
   * Creates a tracker of how far a local copy of the keys lags behind the store.
   *
   * @param readRevision - Returns the store's revision from a linearizable read.
   */
  constructor(
    clock: ClientClock,
    readRevision: (signal: AbortSignal) => Promise<number>,
    intervalMs: number,
  ) {
    this.#clock = clock;
    this.#readRevision = readRevision;
    this.#intervalMs = Math.min(intervalMs, TIMER_MS_MAX);
  }

  get staleMs(): number {
    return this.#clock.nowMs() - this.#currentAtMs;
  }

  /**
   * Records that the local copy of the keys was loaded in full at `revision`. After a restore from a backup,
   * that revision may be lower than the previous one.
   */
  listed(revision: number, startedAtMs: number): void {
    this.revision = revision;
    this.#currentAtMs = startedAtMs;
    this.#notify();
  }

  /** Records that the mirror has applied all changes up to `revision`. */
  reached(revision: number): void {
    this.revision = Math.max(this.revision, revision);
    this.#notify();
    if (this.#pending === undefined || this.#pending.revision > this.revision) return;
    this.#currentAtMs = this.#pending.sentAtMs;
    this.#pending = undefined;
  }

  /** Calls `callback` once the mirror has reached `revision`, a later one than now. Returns a function that cancels. */
  whenReached(revision: number, callback: () => void): () => void {
    this.#waiters.set(callback, revision);
    this.#requestProgress(1);
    return () => {
      this.#waiters.delete(callback);
      if (this.#waiters.size === 0) this.#progressTimer?.cancel();
    };
  }

  /**
   * Periodically reads the store's revision, to measure how far the client's local copy of the keys lags behind.
   * Stops when `signal` is aborted.
   *
   * @param onFailure - Receives the error of each failed read. The failure also shows in `staleMs`.
   * @param onRollback - Called if the store's revision has decreased, as after a restore from a backup.
   */
  monitor(
    watcher: Watcher,
    signal: AbortSignal,
    onFailure: (error: MetaStoreError) => void,
    onRollback: () => void,
  ): void {
    if (signal.aborted) return;
    // A probe from before a reconnection may belong to another timeline.
    this.#pending = undefined;
    this.#watcher = watcher;
    onAbort(signal, () => {
      this.#watcher = undefined;
    });
    watcher.on("progress", (revision) => this.reached(revision));
    watcher.on("unconfirmed", onFailure);
    this.#requestProgress(1);
    void (async () => {
      let dueMs = Number.NEGATIVE_INFINITY;
      while (!signal.aborted) {
        if (this.#pending === undefined) await this.#probe(signal, onFailure, onRollback);
        // If other keys have changed, only a progress notification can show that this range has not.
        if (this.#pending !== undefined && !signal.aborted) watcher.requestProgress();
        // A timer can fire early, and the same multiple must not be used twice.
        const fromMs = Math.max(this.#clock.nowMs(), dueMs + this.#intervalMs / 2);
        dueMs = (Math.floor(fromMs / this.#intervalMs) + 1) * this.#intervalMs;
        await pause(this.#clock, dueMs - this.#clock.nowMs(), signal);
      }
    })();
  }

  /** Requests progress for as long as there are waiters. A lagging member responds with an earlier revision. */
  #requestProgress(round: number): void {
    this.#progressTimer?.cancel();
    if (this.#waiters.size === 0 || this.#watcher === undefined) return;
    this.#watcher.requestProgress();
    this.#progressTimer = this.#clock.after(backoffMs(round), () => this.#requestProgress(round + 1));
  }

  #notify(): void {
    for (const [callback, revision] of this.#waiters) if (revision <= this.revision) callback();
  }

  async #probe(
    signal: AbortSignal,
    onFailure: (error: MetaStoreError) => void,
    onRollback: () => void,
  ): Promise<void> {
    const sentAtMs = this.#clock.nowMs();
    const seenRevision = this.revision;
    try {
      const revision = await this.#readRevision(signal);
      if (signal.aborted) return;
      if (revision < seenRevision) return onRollback();
      this.#pending = { revision, sentAtMs };
      this.reached(this.revision);
    } catch (error) {
      if (!(error instanceof MetaStoreError)) throw error;
      if (!signal.aborted) onFailure(error);
    }
  }
}
