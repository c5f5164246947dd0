/** Decides when a retention has ended. A deletion is final, so it does not rely on a wall clock that has only just changed. */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";

/** The smallest step of the wall clock that counts as a jump. */
const JUMP_MS_MIN = 60_000;
/** The share of the retention for which a jump must last, which is a day by default. */
const DELAY_SHARE = 1 / 30;
/** The time that a host gets to set its clock after this process has started. */
const START_DELAY_MS_MAX = 600_000;

export class Expiry {
  readonly #retentionMs: number;
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly #log: Logger;
  /** The monotonic time before which nothing expires. */
  readonly #firstMs: number;
  /** The accepted difference between the wall clock and the monotonic clock. */
  #offsetMs: number;
  #jumpedAtMs: number | undefined;

  constructor(retentionMs: number, clock: Pick<Clock, "nowMs" | "wallMs">, log: Logger) {
    this.#retentionMs = retentionMs;
    this.#clock = clock;
    this.#log = log;
    this.#firstMs = clock.nowMs() + Math.min(START_DELAY_MS_MAX, DELAY_SHARE * retentionMs);
    this.#offsetMs = clock.wallMs() - clock.nowMs();
  }

  /** Returns whether the retention of a change that was made at the Unix time `timeMs` has ended. */
  isExpired(timeMs: number): boolean {
    const nowMs = this.#clock.nowMs();
    this.#followWallClock(nowMs);
    return nowMs >= this.#firstMs && nowMs + this.#offsetMs - timeMs > this.#retentionMs;
  }

  #followWallClock(nowMs: number): void {
    const aheadMs = Math.round(this.#clock.wallMs() - nowMs - this.#offsetMs);
    if (aheadMs >= JUMP_MS_MIN) {
      const delayMs = DELAY_SHARE * this.#retentionMs;
      if (this.#jumpedAtMs === undefined)
        this.#log.info("the clock has jumped ahead, so the change log delays expiry", { aheadMs, delayMs });
      this.#jumpedAtMs ??= nowMs;
      if (nowMs - this.#jumpedAtMs < delayMs) return;
    }
    this.#offsetMs += aheadMs;
    this.#jumpedAtMs = undefined;
  }
}
