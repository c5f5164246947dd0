import type { Clock } from "../../../lib/clock.ts";

/** Maximum time for which the log is retained for one snapshot. */
export const LOG_RETENTION_MS_MAX = 600_000;
/** Memory that an entry takes in addition to its data. */
const ENTRY_OVERHEAD_BYTES = 256;

interface Hold {
  /** Index of the snapshot. */
  readonly index: number;
  readonly beganMs: number;
}

export interface LogRetentionOptions {
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: { readonly sizeBytes: number; firstIndex(): number; lastIndex(): number };
  /** Maximum memory that the log may take because of holds. */
  readonly bytesMax: number;
  /** Returns the last index that the peer has, or undefined if this member is not its leader. */
  readonly matchIndexOf: (peer: bigint) => number | undefined;
}

/**
 * Retains the leader's log after each snapshot that it sends, until the receiver has caught up with what was written in the
 * meantime. Otherwise a snapshot that takes longer than the log reaches back would be followed by another, indefinitely.
 */
export class LogRetention {
  readonly #options: LogRetentionOptions;
  /** The holds by peer id, oldest first. */
  readonly #holds = new Map<bigint, Hold>();

  constructor(options: LogRetentionOptions) {
    this.#options = options;
  }

  /** Starts to retain the entries after `index` for `peer`. */
  begin(peer: bigint, index: number): void {
    this.#holds.delete(peer);
    this.#holds.set(peer, { index, beganMs: this.#options.clock.nowMs() });
  }

  /** Returns the index up to which the log may be dropped, which is at most `index`. Ends holds that have expired. */
  droppable(index: number): number {
    const { clock, log, bytesMax, matchIndexOf } = this.#options;
    const entries = log.lastIndex() - log.firstIndex() + 1;
    let isTooLarge = log.sizeBytes + entries * ENTRY_OVERHEAD_BYTES > bytesMax;
    let droppable = index;
    for (const [peer, hold] of this.#holds) {
      const matchIndex = matchIndexOf(peer);
      const isNeeded = matchIndex !== undefined && matchIndex < Math.max(index, hold.index);
      if (isNeeded && !isTooLarge && clock.nowMs() - hold.beganMs <= LOG_RETENTION_MS_MAX) {
        droppable = Math.min(droppable, Math.max(hold.index, matchIndex));
        continue;
      }
      this.#holds.delete(peer);
      // Ending the oldest hold may free enough for the others.
      isTooLarge = false;
    }
    return droppable;
  }
}
