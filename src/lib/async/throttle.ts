/**
 * Throttles background work, such as writing a snapshot, by pausing in proportion to the time that the work
 * took.
 */

import type { Clock } from "../clock.ts";

/** Controls how background work pauses so that it leaves CPU and disk time for requests. */
export interface Throttle {
  readonly clock: Clock;
  /**
   * Returns true if the background work must finish soon, for example during shutdown. The work then runs
   * without pauses.
   */
  readonly isUrgent: () => boolean;
}

/**
 * Pauses background work in proportion to how long it has just run. Urgent work is not paused.
 *
 * @param fromMs - The time at which the work started, from `Clock.nowMs()`.
 * @param factor - The ratio of the pause to the duration of the work.
 * @param pauseMsMax - The maximum length of the pause.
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
