/**
 * Timeouts for the cluster monitor's requests. They allow for pauses of the monitoring process, so that such
 * a pause does not make a healthy member look unresponsive.
 */

const steps = 4;

/**
 * Resolves with the promise's value, or with undefined after `durationMs`. If this process is stalled, most
 * of the stall does not count towards the timeout, because the process could not have handled a response
 * then.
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
