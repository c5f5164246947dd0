/**
 * Produces log timestamps with microsecond resolution by adding monotonic time to a reading of the wall
 * clock.
 */

import type { Clock } from "../../lib/clock.ts";

/**
 * Maximum drift, in milliseconds, between log timestamps (which follow the monotonic clock) and the wall
 * clock. A larger drift resynchronizes the timestamps with the wall clock.
 */
const driftMsMax = 2;

/** Generates timestamps such as 2026-08-20T15:13:15.123456+0100. The zone is "Z" for UTC. */
export class LogTime {
  readonly #clock: Clock;
  #wallAnchorMs: number;
  #monotonicAnchorMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#wallAnchorMs = clock.wallMs();
    this.#monotonicAnchorMs = clock.nowMs();
  }

  now(): string {
    const wallMs = this.#clock.wallMs();
    const monotonicMs = this.#clock.nowMs();
    let exactMs = this.#wallAnchorMs + (monotonicMs - this.#monotonicAnchorMs);
    if (Math.abs(exactMs - wallMs) > driftMsMax) {
      this.#wallAnchorMs = wallMs;
      this.#monotonicAnchorMs = monotonicMs;
      exactMs = wallMs;
    }
    return formatTimestamp(exactMs, -new Date(exactMs).getTimezoneOffset());
  }
}

/**
 * Formats a time with microseconds. `epochMs` may be fractional, and `zoneMinutes` is the offset east of UTC.
 */
export function formatTimestamp(epochMs: number, zoneMinutes: number): string {
  const micros = Math.floor(epochMs * 1e3);
  const wholeMs = Math.floor(micros / 1e3);
  const local = new Date(wholeMs + zoneMinutes * 60_000).toISOString().slice(0, -1);
  const digits = String(micros - wholeMs * 1e3).padStart(3, "0");
  return `${local}${digits}${zone(zoneMinutes)}`;
}

function zone(minutes: number): string {
  if (minutes === 0) return "Z";
  const size = Math.abs(minutes);
  const hours = String(Math.floor(size / 60)).padStart(2, "0");
  return `${minutes < 0 ? "-" : "+"}${hours}${String(size % 60).padStart(2, "0")}`;
}
