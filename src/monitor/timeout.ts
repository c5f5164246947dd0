/**
 * A timeout for the cluster monitor's requests. If the monitor's own process freezes for a while, most of that time is
 * not counted, so that healthy members do not look unresponsive.
 */

const steps = 4;

/**
 * Waits for a promise and returns its value, or undefined after a timeout of `durationMs`. A stall of this
 * process uses up at most a quarter of the timeout, however long the stall lasts.
 */
export async function withTimeout<T>(promise: Promise<T>, durationMs: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  try {
    // Wait in several steps, so that a stall of this process uses up only one step, however late its timer
    // fires.
    for (let step = 0; step < steps; step++) {
      const pause = new Promise<typeof paused>((resolve) => {
        timer = setTimeout(resolve, durationMs / steps, paused);
      });
      const outcome = await Promise.race([promise, pause]);
      if (outcome !== paused) return outcome as T;
    }
    return undefined;
  } finally {
    clearTimeout(timer);
  }
}

const paused = Symbol("paused");
