/** Extracts results from the output of a test suite. */

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** Maximum length of the excerpt that is repeated for a failed suite. */
const FAILURE_LENGTH_MAX = 8_000;

/**
 * Returns the result of a suite, taken from its last "N passed, N failed" line or from Mocha's summary.
 *
 * A suite counts as failed if it exits with an error or reports no tests, whatever else it printed.
 */
export function countTests(output: string, exitCode: number | null): Counts {
  const counts = plainCounts(output) ?? mochaCounts(output);
  const isEmpty = counts.passed + counts.skipped === 0;
  return counts.failed === 0 && (exitCode !== 0 || isEmpty) ? { ...counts, failed: 1 } : counts;
}

/** Returns the result of a suite that counts as one test. It is skipped if its own summary has only skips. */
export function countAsOneTest(output: string, exitCode: number | null): Counts {
  if (exitCode !== 0) return { passed: 0, failed: 1, skipped: 0 };
  const own = plainCounts(output);
  const skipped = own?.passed === 0 && own.skipped > 0 ? 1 : 0;
  return { passed: 1 - skipped, failed: 0, skipped };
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

function plainCounts(output: string): Counts | undefined {
  const line = [...output.matchAll(/^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm)].at(-1);
  return line && { passed: Number(line[1]), failed: Number(line[2]), skipped: Number(line[3] ?? 0) };
}

function mochaCounts(output: string): Counts {
  const count = (word: string): number =>
    Number(new RegExp(`^\\s+(\\d+) ${word}`, "m").exec(output)?.[1] ?? 0);
  return { passed: count("passing"), failed: count("failing"), skipped: count("pending") };
}
