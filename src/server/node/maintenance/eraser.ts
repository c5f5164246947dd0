/**
 * Carries out `compact --forget` on a member's WAL, snapshots and database, and with `--match` on its change log. The replicated state counts the erasures that were
 * asked for, and a file counts those that this member has completed. A member that was down or killed finds the difference.
 */

import type { Timer } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import { readErasureCount, writeErasureCount } from "../../change-log/index.ts";
import type { MemberNode } from "../node.ts";

/** Interval between checks whether an erasure is due. They need no I/O. */
const CHECK_MS = 1_000;
const POLL_MS = 10;
/** Delay before a failed erasure is repeated without a new command. Each attempt may fill the disk again. */
const RETRY_MS = 60_000;

export class Eraser {
  readonly #node: MemberNode;
  #timer: Timer | undefined;
  /** Number of erasures that this process knows to be complete. */
  #erasedCount = 0;
  /** The log index up to which the entries have been erased from the disk. */
  #erasedIndex = 0;
  #running: Promise<void> | undefined;
  #failed = { count: 0, retryAtMs: 0 };

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** Call this once the member has caught up. */
  start(): void {
    this.#timer = this.#node.clock.every(CHECK_MS, () => this.#check());
    this.#check();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Resolves once the values that the first `count` erasures cover have left all of this member's files, including its change
   * log. Rejects if any of them may remain.
   */
  async erase(count: number): Promise<void> {
    const { state, changeLogUpkeep } = this.#node;
    await this.#waitUntil(() => this.#timer !== undefined && state.erasureCount >= count);
    await changeLogUpkeep.eraseForgotten();
    while (this.#erasedCount < count) await this.#run();
  }

  #check(): void {
    const { state, clock, raftLoop, isEnded } = this.#node;
    if (isEnded) return;
    raftLoop.dropEntries(this.#erasedIndex);
    const isPostponed = state.erasureCount === this.#failed.count && clock.nowMs() < this.#failed.retryAtMs;
    if (this.#erasedCount < state.erasureCount && !isPostponed) this.#run().catch(() => undefined);
  }

  #run(): Promise<void> {
    const { state, clock, log } = this.#node;
    const count = state.erasureCount;
    this.#running ??= this.#eraseUnlessRecorded(count)
      .catch((error: Error) => {
        this.#failed = { count, retryAtMs: clock.nowMs() + RETRY_MS };
        if (!this.#node.isEnded)
          log.warn("could not erase the forgotten values; will retry", { reason: error.message });
        throw error;
      })
      .finally(() => {
        this.#running = undefined;
      });
    return this.#running;
  }

  async #eraseUnlessRecorded(count: number): Promise<void> {
    const { state, durable, changeLog, raftLoop, log } = this.#node;
    const { appliedIndex } = state;
    const revision = state.erasures.reduce((highest, each) => Math.max(highest, each.revision), 0);
    await changeLog.keyEraser.run();
    if ((await readErasureCount(changeLog)) < count) {
      // A snapshot of the memory engine omits the records that a running compaction has yet to remove.
      if (durable !== undefined) await this.#waitUntil(() => state.store.finishedCompactRevision >= revision);
      await this.#replaceLogAndSnapshots();
      await durable?.purge();
      await writeErasureCount(changeLog, count);
      this.#erasedIndex = appliedIndex;
      raftLoop.dropEntries(appliedIndex);
      log.info("erased the forgotten values from the disk", { revision });
    }
    this.#erasedCount = count;
  }

  async #replaceLogAndSnapshots(): Promise<void> {
    const { wal, state, snapshotter } = this.#node;
    for (;;) {
      if (this.#node.isEnded) throw new RequestError("stopped");
      const { term } = state.position;
      const index = await wal.startSegment();
      // A new leader may drop the last entries of the old segment, and the log may then never reach their index.
      await this.#waitUntil(() => state.appliedIndex >= index || state.position.term > term);
      if (state.appliedIndex >= index) return await snapshotter.replaceOlderFiles();
    }
  }

  async #waitUntil(isMet: () => boolean): Promise<void> {
    for (;;) {
      if (this.#node.isEnded) throw new RequestError("stopped");
      if (isMet()) return;
      await new Promise<void>((resolve) => this.#node.clock.after(POLL_MS, resolve));
    }
  }
}
