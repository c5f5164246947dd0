/** Helpers that retry an action or poll a condition until a time limit. */

import { setTimeout as sleep } from "node:timers/promises";

/** Calls `attempt` every 100 ms until it succeeds. Throws its last error after `limitMs`. */
export async function retryFor<T>(limitMs: number, attempt: () => Promise<T>): Promise<T> {
  const deadlineMs = performance.now() + limitMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() >= deadlineMs) throw error;
      await sleep(100);
    }
  }
}

/**
 * Polls `holds` until it returns a value other than undefined or false, and returns that value. Throws after
 * `limitMs`.
 */
export async function until<T>(
  title: string,
  limitMs: number,
  holds: () => Promise<T | undefined> | T | undefined,
  periodMs = 20,
): Promise<T> {
  const deadlineMs = performance.now() + limitMs;
  for (;;) {
    const result = await holds();
    if (result !== undefined && result !== false) return result;
    if (performance.now() >= deadlineMs)
      throw new Error(`timed out after ${limitMs} ms waiting until ${title}`);
    await sleep(periodMs);
  }
}
