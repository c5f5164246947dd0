/**
 * Throttles background work, such as writing a snapshot, by pausing in proportion to the time that the work
 * took.
 */

import type { Clock } from "../clock.ts";

/** Controls how background work pauses so that it leaves CPU and disk time for requests. */
export interface Throttle {
  readonly clock: Clock;
  /** Returns true if a caller is waiting for the work to finish, in which case the work does not pause. */
  readonly isUrgent: () => boolean;
}

/**
 * Pauses for `factor` times the duration of the work that began at `fromMs` (a `Clock.nowMs()` value), but
 * for no longer than `pauseMsMax`.
 */
export async function pauseAfterWork(
  { clock, isUrgent }: Throttle,
  fromMs: number,
  factor: number,
  pauseMsMax = Number.POSITIVE_INFINITY,
): Promise<void> {
  const pauseMs = Math.min(factor * (clock.nowMs() - fromMs), pauseMsMax);
  if (pauseMs > 0 && !isUrgent()) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
}
