/** Parses the output of etcd's Go tests and classifies the results. */

/** The result of one Go test or subtest. A subtest is named "TestName/subtest". */
export interface Outcome {
  readonly name: string;
  readonly result: "passed" | "failed" | "skipped";
  /** Duration in seconds, or 0 if the test did not finish. */
  readonly seconds: number;
}

/** An expected failure, with the reason. */
export interface Exception {
  /** The name of a test or subtest, or a pattern that matches several. */
  readonly name: string | RegExp;
  readonly reason: string;
  /** Whether the test passes in some runs, so that a pass does not make this entry obsolete. */
  readonly isIntermittent?: boolean;
  /** Returns whether the output of the test shows the reason. If it does not, a failure is not expected. */
  readonly appliesIf?: (output: string, durationMs: number) => boolean;
}

const results = { PASS: "passed", FAIL: "failed", SKIP: "skipped" } as const;

/**
 * Returns the results of the leaf tests (those without subtests) in the `-test.v` output of a Go test binary.
 *
 * A test that started but has no result line counts as failed. Go reports subtests only when their parent
 * finishes, so after a crash this applies to all subtests of the interrupted test.
 */
export function outcomesOf(output: string): Outcome[] {
  const found = new Map<string, Omit<Outcome, "name">>();
  for (const [, name = ""] of output.matchAll(/^=== RUN +(\S+)$/gm)) {
    found.set(name, { result: "failed", seconds: 0 });
  }
  const ends = /^ *--- (PASS|FAIL|SKIP): (\S+) \(([\d.]+)s\)/gm;
  for (const [, word, name = "", seconds] of output.matchAll(ends)) {
    found.set(name, { result: results[word as keyof typeof results], seconds: Number(seconds) });
  }
  const names = [...found.keys()];
  const hasFailed = (name: string): boolean => found.get(name)?.result === "failed";
  // A parent test is reported too if it failed although none of its subtests did.
  const isReported = (name: string): boolean => {
    const cases = names.filter((other) => other.startsWith(`${name}/`));
    return cases.length === 0 || (hasFailed(name) && !cases.some(hasFailed));
  };
  return names.filter(isReported).map((name) => ({ name, ...found.get(name)! }));
}

/**
 * Returns true if a test waited in vain for a member that it had cut off to fall behind, although writes were being
 * committed. etcd's tests block only the connections that other members have opened to that member. MetaStore also
 * replicates over those that the member has opened, so it depends on timing whether the member misses any write.
 *
 * The test prints the revisions every 100 ms while both members respond. They must still have been rising at the end,
 * and must cover half of `durationMs`, so that a stalled cluster or an early crash remains a failure.
 */
export function hasCutOffMemberKeptUp(output: string, durationMs: number): boolean {
  const progress = /clusterRevision: (\d+), blackholedMemberRevision: (\d+), minEntriesToGuarantee: (\d+)/g;
  const samples = [...output.matchAll(progress)].map((match) => match.map(Number));
  const [, cluster = 0, member = 0, lagNeeded = 0] = samples.at(-1) ?? [];
  const [, , memberEarlier = member] = samples.at(-20) ?? [];
  return member > memberEarlier && cluster - member <= lagNeeded && samples.length * 100 > durationMs / 2;
}

/** Returns the expected failure that covers a test or one of its parents, or undefined if there is none. */
export function exceptionFor(name: string, exceptions: readonly Exception[]): Exception | undefined {
  return exceptions.find((exception) =>
    typeof exception.name === "string"
      ? name === exception.name || name.startsWith(`${exception.name}/`)
      : exception.name.test(name),
  );
}

const categories = [
  "fully passed",
  "partly passed",
  "failed as expected",
  "skipped by etcd",
  "failed",
] as const;

/**
 * Classifies a test function by its subtests. "Partly passed" means that some passed, and the others were
 * expected failures or skipped.
 */
export function categoryOf(
  cases: readonly Outcome[],
  exceptions: readonly Exception[],
): (typeof categories)[number] {
  const failed = cases.filter(({ result }) => result === "failed");
  if (failed.some(({ name }) => exceptionFor(name, exceptions) === undefined)) return "failed";
  const passed = cases.filter(({ result }) => result === "passed");
  if (passed.length > 0) return passed.length === cases.length ? "fully passed" : "partly passed";
  return failed.length > 0 ? "failed as expected" : "skipped by etcd";
}

/**
 * Returns a line that counts a suite's test functions by category. Counting only "passed" and "skipped" would
 * hide the expected failures.
 */
export function tallyOf(tests: readonly (readonly Outcome[])[], exceptions: readonly Exception[]): string {
  const found = tests.map((cases) => categoryOf(cases, exceptions));
  const counts = categories.map(
    (category) => `${category} ${found.filter((each) => each === category).length}`,
  );
  return `functions ${tests.length}, ${counts.join(", ")}`;
}
