const steps = 4;

/**
 * Resolves with the promise's value, or with undefined after `durationMs`. Time during which this process is
 * stalled, for example while it starts or on a busy host, mostly does not count, because it could not have
 * processed a response then.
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
