/** Extracts results from the output of a test suite. */

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** Maximum length of the excerpt that is repeated for a failed suite. */
const FAILURE_LENGTH_MAX = 8_000;
/** Matches the line "N passed, N failed, N skipped", or the lines of Mocha's summary. */
const SUMMARY =
  /^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$|^ +(\d+) passing.*(?:\n +(\d+) pending)?(?:\n +(\d+) failing)?/gm;

/**
 * Returns the result of a suite, taken from its last summary.
 *
 * A suite counts as failed if it exits with an error or reports no tests, whatever else it printed.
 */
export function countTests(output: string, exitCode: number | null): Counts {
  const last = [...output.matchAll(SUMMARY)].at(-1) ?? [];
  const [passed, failed, skipped] = [last[1] ?? last[4], last[2] ?? last[6], last[3] ?? last[5]];
  const counts = { passed: Number(passed ?? 0), failed: Number(failed ?? 0), skipped: Number(skipped ?? 0) };
  const isEmpty = counts.passed + counts.skipped === 0;
  return counts.failed === 0 && (exitCode !== 0 || isEmpty) ? { ...counts, failed: 1 } : counts;
}

/** Returns the distinct "skipped: ..." lines of the output, without that prefix. */
export function skipReasons(output: string): string[] {
  return [...new Set([...output.matchAll(/^\s*skipped: (.+)$/gm)].map(([, reason]) => reason!))];
}

/** Returns Mocha's list of failures, or else the end of the output. */
export function failureExcerpt(output: string): string {
  const list = /^\s+\d+ failing$[\s\S]*/m.exec(output)?.[0];
  return list?.slice(0, FAILURE_LENGTH_MAX) ?? output.slice(-FAILURE_LENGTH_MAX);
}
