/**
 * Health checks for the client of an HTTP/2 connection, so that the server can free the resources held by
 * dead or stalled clients.
 */

import { afterIdleTimeout, type Clock, type Timer } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * A client counts as not reading once this many consecutive periodic checks have seen no response bytes leave
 * its socket. One check is not enough, because a slow link needs several seconds for a write of 1 MiB.
 */
const IDLE_CHECKS_MAX = 3;

/**
 * Detects that the client of an HTTP/2 connection has disappeared, has stopped reading, or reads too slowly.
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
  #lastCheck = { unreadBytes: 0, drainedBytes: 0, idleChecks: 0 };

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

  /**
   * Returns whether the client reads its responses too slowly. Call this periodically.
   *
   * A client is too slow if it has read nothing for several checks in a row. While the server is short of
   * memory (`isContended`), a client is also too slow if it has read less than a tenth of the bytes that were
   * unread at the previous check.
   */
  isSlowReader(unreadBytes: number, drainedBytes: number, isContended: boolean): boolean {
    const before = this.#lastCheck;
    const readBytes = drainedBytes - before.drainedBytes;
    const idleChecks = readBytes === 0 && before.unreadBytes > 0 ? before.idleChecks + 1 : 0;
    this.#lastCheck = { unreadBytes, drainedBytes, idleChecks };
    return idleChecks >= IDLE_CHECKS_MAX || (isContended && 10 * readBytes < before.unreadBytes);
  }

  stop(): void {
    this.#pingTimer?.cancel();
  }
}
