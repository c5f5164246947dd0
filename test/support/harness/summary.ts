/**
 * Prints the lines from which `npm test` reads the result of a suite that does not run under Mocha. The last line is
 * "N passed, N failed, N skipped", and each skip has a line "skipped: <what>: <reason>". A case that the options did
 * not select is not a skip.
 *
 * Each function returns the exit code of the suite.
 */

/** Prints the last line. A run in which nothing passed, failed or was skipped counts as failed. */
export function printSummary(counts: { passed: number; failed: number; skipped?: number }): number {
  const { passed, failed, skipped = 0 } = counts;
  if (passed + failed + skipped === 0) {
    console.log("no test ran; check the options that select the tests");
    return printVerdict(false);
  }
  console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
  return failed === 0 ? 0 : 1;
}

/** Prints the last line of a suite that counts as one test, such as a fuzzer. */
export function printVerdict(hasPassed: boolean): number {
  return printSummary({ passed: hasPassed ? 1 : 0, failed: hasPassed ? 0 : 1 });
}

/** Runs a suite that counts as one test, and that fails by throwing. */
export async function runAsOneTest(run: () => Promise<void>): Promise<number> {
  try {
    await run();
    return printVerdict(true);
  } catch (error) {
    console.log("FAILED:", error);
    return printVerdict(false);
  }
}

/** Prints why a suite cannot run on this host, and the last line. */
export function skipSuite(suite: string, reason: string): number {
  console.log(`skipped: ${suite}: ${reason}`);
  return printSummary({ passed: 0, failed: 0, skipped: 1 });
}
