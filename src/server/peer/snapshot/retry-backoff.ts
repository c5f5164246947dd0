/**
 * Keeps the leader from sending one snapshot after another to a follower that keeps failing to store them.
 */

import type { Clock, Timer } from "../../../lib/clock.ts";
import type { PeerLimits } from "../limits.ts";

interface Backoff {
  readonly ms: number;
  /**
   * The timer for the delay before the next snapshot to a peer. Undefined once the delay has elapsed; its
   * length is still remembered, so that the next delay can be twice as long.
   */
  timer: Timer | undefined;
  /** Callbacks to call when the delay before the next snapshot to the peer ends. */
  readonly callbacks: (() => void)[];
}

/**
 * Exponential backoff for snapshots to peers that could not store the previous one, for example because their
 * disk is full. Raft retries almost as soon as it learns of a failure, about ten times a second, so the
 * failure report is delayed until the backoff ends.
 */
export class RetryBackoff {
  readonly #clock: Clock;
  readonly #limits: PeerLimits;
  readonly #backoffs = new Map<bigint, Backoff>();
  #isClosed = false;

  constructor(clock: Clock, limits: PeerLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /**
   * Starts the delay before the next attempt to send a snapshot to a peer, and calls `onElapsed` when it
   * ends. Each delay is twice the previous one, up to a maximum. Returns the delay in milliseconds.
   */
  begin(peer: bigint, onElapsed: () => void): number {
    const { snapshotRetryMsMin, snapshotRetryMsMax } = this.#limits;
    const last = this.#backoffs.get(peer);
    const ms = Math.min(last === undefined ? snapshotRetryMsMin : 2 * last.ms, snapshotRetryMsMax);
    const backoff: Backoff = { ms, timer: undefined, callbacks: [onElapsed] };
    this.#backoffs.set(peer, backoff);
    if (this.#isClosed) finish(backoff);
    else backoff.timer = this.#clock.after(ms, () => finish(backoff));
    return ms;
  }

  /**
   * Registers a callback for the end of the delay before the next snapshot to a peer. If no delay is running,
   * returns false and never calls the callback.
   */
  join(peer: bigint, onElapsed: () => void): boolean {
    const backoff = this.#backoffs.get(peer);
    if (backoff?.timer === undefined) return false;
    backoff.callbacks.push(onElapsed);
    return true;
  }

  /**
   * Ends the delay before the next snapshot to a peer, and resets later delays to the minimum. Called when
   * the peer accepts a snapshot, reconnects or is removed.
   */
  reset(peer: bigint): void {
    const backoff = this.#backoffs.get(peer);
    this.#backoffs.delete(peer);
    // Defer the callbacks, because `setPeers` must not call the handler synchronously.
    if (backoff?.timer !== undefined) this.#clock.defer(() => finish(backoff));
  }

  /**
   * Ends all delays between snapshot retries, for shutdown. Any delay that is started later ends immediately.
   */
  close(): void {
    this.#isClosed = true;
    for (const backoff of this.#backoffs.values()) finish(backoff);
  }
}

function finish(backoff: Backoff): void {
  backoff.timer?.cancel();
  backoff.timer = undefined;
  for (const onElapsed of backoff.callbacks.splice(0)) onElapsed();
}
