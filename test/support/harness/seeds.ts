/** The options and the main loop of the suites that run seeds one after another, up to a number or for a time. */

/** The options for `parseArgs`: `[--seed 1] [--seeds 1 | --minutes N]`. */
export const seedOptions = {
  seed: { type: "string", default: "1" },
  seeds: { type: "string" },
  minutes: { type: "string" },
} as const;

/** Yields the seeds that the options select. */
export function* seedsOf(flags: { seed: string; seeds?: string; minutes?: string }): Generator<number> {
  // The exit kills the processes of the run.
  process.once("SIGTERM", () => process.exit(143));
  const endMs = performance.now() + Number(flags.minutes ?? Infinity) * 60_000;
  const seedCount = Number(flags.seeds ?? (flags.minutes === undefined ? 1 : Infinity));
  for (let index = 0; index < seedCount && performance.now() < endMs; index++)
    yield Number(flags.seed) + index;
}

/** Counts how often each case has occurred in a run. */
export class Tally {
  readonly #counts = new Map<string, number>();

  readonly count = (what: string, times = 1): void => {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + times);
  };

  print(): void {
    for (const what of [...this.#counts.keys()].sort())
      console.log(`${String(this.#counts.get(what)).padStart(8)}  ${what}`);
  }
}
