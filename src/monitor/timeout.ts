const steps = 4;

/**
 * What `promise` resolves with, or undefined when that takes longer than `durationMs`. Only time counts in which this
 * process could have heard the answer: one that is held up itself, by its own start or a busy computer, waits on.
 */
export async function within<T>(promise: Promise<T>, durationMs: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  try {
    // A timer that fires late, however late, is one step.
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
