/**
 * Skips the current test, or all tests of the suite when called in a `before` hook, if `reason` is given.
 *
 * Mocha's own `skip()` does not report why a test did not run. This prints a "skipped:" line, which `npm test` repeats in its summary.
 */
export function skipIf(context: Mocha.Context, reason: string | false | undefined): void {
  if (reason) skip(context, reason);
}

/** Skips the current test or suite, and prints the reason. */
export function skip(context: Mocha.Context, reason: string): never {
  const runnable = context.runnable();
  const title = ("type" in runnable && runnable.type === "hook" ? runnable.parent : runnable)?.fullTitle();
  console.log(`skipped: ${title}: ${reason}`);
  context.skip();
}
