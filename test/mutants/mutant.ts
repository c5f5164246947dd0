/**
 * Defines a mutant: a small hand-written source change that breaks one rule of the server. The tests must
 * detect it.
 */

/** The folders of src/server that have mutants. */
export const areas = ["raft", "storage", "mvcc", "watch", "lease", "state", "node", "peer", "api"] as const;
export type Area = (typeof areas)[number];

/**
 * A text replacement in one source file. `from` must occur in the file exactly once and is replaced by `to`.
 */
export interface Mutant {
  /** Stable id, used in the report and by the simulator's regressions. Numbers are never reused. */
  readonly number: number;
  /** The rule that the original code follows and the mutant breaks. */
  readonly rule: string;
  /** Path relative to the area's folder. */
  readonly file: string;
  readonly from: string;
  readonly to: string;
  /**
   * Test files to run first. Set this if the unit test of `file` is not the one that should kill the mutant.
   */
  readonly tests?: readonly string[];
  /**
   * Explains why the mutant behaves exactly like the original. An equivalent mutant still runs, and must
   * survive.
   */
  readonly equivalent?: string;
}

/**
 * Returns `text` with the mutant applied.
 *
 * @throws Error if `from` does not occur exactly once.
 */
export function applyMutant({ number, file, from, to }: Mutant, text: string): string {
  const occurrences = text.split(from).length - 1;
  if (occurrences !== 1) {
    throw new Error(
      `mutant ${number}: "from" must occur exactly once in ${file}, but occurs ${occurrences} times:\n${from}`,
    );
  }
  return text.replace(from, () => to);
}
