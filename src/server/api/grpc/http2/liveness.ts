import { afterIdleTimeout, type Clock, type Timer } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/** Whether the peer of a connection is there, and takes what waits for it; asked at every sweep of the connections. */
export class PeerLiveness {
  readonly #clock: Clock;
  readonly #answerMsMax: number;
  readonly #onSilent: () => void;
  #hasRead = true;
  #answerTimer: Timer | undefined;
  #workFramesAtLast = 0;
  /** Undefined: nothing has stood still since the last sweep. */
  #stalledMs: number | undefined;
  #sweptAtMs: number;

  /** `onSilent`: nothing came within `answerMsMax` of a ping. */
  constructor(clock: Clock, answerMsMax: number, onSilent: () => void) {
    this.#clock = clock;
    this.#answerMsMax = answerMsMax;
    this.#onSilent = onSilent;
    this.#sweptAtMs = clock.nowMs();
  }

  /** Something came from the peer. */
  hasRead(): void {
    this.#hasRead = true;
    if (this.#answerTimer === undefined) return;
    this.#answerTimer.cancel();
    this.#answerTimer = undefined;
  }

  /** Whether to send a ping: nothing has come since the last sweep, and none is under way. */
  needsPing(): boolean {
    const wasSilent = !this.#hasRead;
    this.#hasRead = false;
    if (!wasSilent || this.#answerTimer !== undefined) return false;
    this.#answerTimer = afterIdleTimeout(this.#clock, this.#answerMsMax, this.#onSilent);
    return true;
  }

  /**
   * Whether something has waited for limits.http2StallMsMax without any of it going; `workFrames` grows with what goes. A
   * sweep that comes late counts like any other: this process was held up, not the peer.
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
    this.#answerTimer?.cancel();
  }
}
