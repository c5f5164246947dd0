/**
 * Measures how far a mirror (the client's local copy of a key range) may lag behind the store.
 *
 * The absence of watch events does not show that the copy is current, because the member may be partitioned. The
 * client therefore makes linearizable reads. A read sent at time T returns a revision that includes every write
 * completed before T. Once the copy has reached that revision, it is at least as recent as T.
 */

import type { ClientClock } from "../clock.ts";
import { MetaStoreError } from "../errors.ts";
import { pause } from "../transport/abort.ts";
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
    this.#intervalMs = intervalMs;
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
  }

  /** Records that the mirror has applied all changes up to `revision`. */
  reached(revision: number): void {
    this.revision = Math.max(this.revision, revision);
    if (this.#pending === undefined || this.#pending.revision > this.revision) return;
    this.#currentAtMs = this.#pending.sentAtMs;
    this.#pending = undefined;
  }

  /**
   * Periodically reads the store's revision, to measure how far the client's local copy of the keys lags behind.
   * Stops when `signal` is aborted.
   *
   * @param onRollback - Called if the store's revision has decreased, as after a restore from a backup.
   */
  monitor(watcher: Watcher, signal: AbortSignal, onRollback: () => void): void {
    // A probe from before a reconnection may belong to another history.
    this.#pending = undefined;
    watcher.on("progress", (revision) => this.reached(revision));
    void (async () => {
      while (!signal.aborted) {
        if (this.#pending === undefined) await this.#probe(signal, onRollback);
        // If other keys have changed, only a progress notification can show that this range has not.
        if (this.#pending !== undefined && !signal.aborted) watcher.requestProgress();
        await pause(this.#clock, this.#intervalMs, signal);
      }
    })();
  }

  async #probe(signal: AbortSignal, onRollback: () => void): Promise<void> {
    const sentAtMs = this.#clock.nowMs();
    const seenRevision = this.revision;
    try {
      const revision = await this.#readRevision(signal);
      if (signal.aborted) return;
      if (revision < seenRevision) return onRollback();
      this.#pending = { revision, sentAtMs };
      this.reached(this.revision);
    } catch (error) {
      // A failed probe shows in `staleMs`, which keeps growing.
      if (!(error instanceof MetaStoreError)) throw error;
    }
  }
}
