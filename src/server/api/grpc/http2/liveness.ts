import { afterIdleTimeout, type Clock, type Timer } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Detects a client that has disappeared or has stopped reading. The server polls it in a periodic sweep of
 * all connections.
 */
export class PeerLiveness {
  readonly #clock: Clock;
  readonly #pingTimeoutMs: number;
  readonly #onSilent: () => void;
  #hasRead = true;
  #pingTimer: Timer | undefined;
  #workFramesAtLast = 0;
  /** How long output has been waiting without progress. Undefined if it was not stalled at the last sweep. */
  #stalledMs: number | undefined;
  #sweptAtMs: number;

  /** @param onSilent - Called if nothing is received within `pingTimeoutMs` of a PING. */
  constructor(clock: Clock, pingTimeoutMs: number, onSilent: () => void) {
    this.#clock = clock;
    this.#pingTimeoutMs = pingTimeoutMs;
    this.#onSilent = onSilent;
    this.#sweptAtMs = clock.nowMs();
  }

  /** Records that bytes were received from the client. */
  recordRead(): void {
    this.#hasRead = true;
    if (this.#pingTimer === undefined) return;
    this.#pingTimer.cancel();
    this.#pingTimer = undefined;
  }

  /**
   * Returns true, and starts the timeout, if nothing was received since the last sweep and no PING is in
   * flight.
   */
  needsPing(): boolean {
    const wasSilent = !this.#hasRead;
    this.#hasRead = false;
    if (!wasSilent || this.#pingTimer !== undefined) return false;
    this.#pingTimer = afterIdleTimeout(this.#clock, this.#pingTimeoutMs, this.#onSilent);
    return true;
  }

  /**
   * Returns whether output has been waiting for `limits.http2StallMsMax` without progress, that is, without a
   * change of `workFrames`.
   *
   * The time that one sweep adds is capped, because a late sweep means that this process was delayed, not the
   * client.
   */
  isStalled(isWaiting: boolean, workFrames: number): boolean {
    const nowMs = this.#clock.nowMs();
    const sinceMs = Math.min(nowMs - this.#sweptAtMs, limits.livenessCheckIntervalMsMax);
    if (!isWaiting || workFrames !== this.#workFramesAtLast) this.#stalledMs = undefined;
    else this.#stalledMs = this.#stalledMs === undefined ? 0 : this.#stalledMs + sinceMs;
    this.#workFramesAtLast = workFrames;
    this.#sweptAtMs = nowMs;
    return this.#stalledMs !== undefined && this.#stalledMs >= limits.http2StallMsMax;
  }

  stop(): void {
    this.#pingTimer?.cancel();
  }
}
