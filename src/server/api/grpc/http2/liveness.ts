/**
 * Health checks for the client of an HTTP/2 connection, so that the server can free the resources held by
 * dead or stalled clients.
 */

import { afterIdleTimeout, type Clock, type Timer } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Detects that the client of an HTTP/2 connection has disappeared or has stopped reading for minutes.
 * The server calls its checks periodically.
 */
export class PeerLiveness {
  readonly #clock: Clock;
  readonly #pingTimeoutMs: number;
  readonly #onSilent: () => void;
  #hasRead = true;
  #pingTimer: Timer | undefined;
  #workFramesAtLast = 0;
  /**
   * How long the connection's output has been waiting without progress, in milliseconds. Undefined if it was
   * not stalled at the last periodic check.
   */
  #stalledMs: number | undefined;
  #sweptAtMs: number;

  /**
   * Creates the liveness detector of one connection. `onSilent` is called if nothing is received within
   * `pingTimeoutMs` of a PING.
   */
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
   * Returns whether a keepalive PING is due, and if so starts its timeout. It is due if nothing was received
   * since the last check and no PING is in flight.
   */
  needsPing(): boolean {
    const wasSilent = !this.#hasRead;
    this.#hasRead = false;
    if (!wasSilent || this.#pingTimer !== undefined) return false;
    this.#pingTimer = afterIdleTimeout(this.#clock, this.#pingTimeoutMs, this.#onSilent);
    return true;
  }

  /**
   * Returns whether the HTTP/2 connection has been unable to send its pending output for
   * `limits.http2StallMsMax`. Time by which this periodic check runs late is not counted, because that delay
   * is not the client's fault.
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
