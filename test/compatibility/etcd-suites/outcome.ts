/** How one test, or one case of a test, ended: Go names a case "TestName/case". */
export interface Outcome {
  readonly name: string;
  readonly result: "passed" | "failed" | "skipped";
  /** 0 for one that did not end. */
  readonly seconds: number;
}

/** A test that does not pass, and why. */
export interface Exception {
  /** The test, a case of it, or a pattern of several. */
  readonly name: string | RegExp;
  readonly reason: string;
}

const results = { PASS: "passed", FAIL: "failed", SKIP: "skipped" } as const;

/**
 * The tests and cases that have none below them, from what a Go test program prints with -test.v. Where the program broke off, all
 * that it had begun has failed: it tells of cases when the test is over that they belong to.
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
  // A test whose cases all pass may have failed by itself, after them: it is told then.
  const isTold = (name: string): boolean => {
    const cases = names.filter((other) => other.startsWith(`${name}/`));
    return cases.length === 0 || (hasFailed(name) && !cases.some(hasFailed));
  };
  return names.filter(isTold).map((name) => ({ name, ...found.get(name)! }));
}

/** The exception that covers a test: its own, or one for the test that it is a case of. */
export function exceptionFor(name: string, exceptions: readonly Exception[]): Exception | undefined {
  return exceptions.find((exception) =>
    typeof exception.name === "string"
      ? name === exception.name || name.startsWith(`${exception.name}/`)
      : exception.name.test(name),
  );
}

const standings = ["passed whole", "passed in part", "excepted", "skipped by themselves", "failed"] as const;

/** Of one test function, by its cases. In part: others of them are excepted, or have skipped themselves. */
function standingOf(cases: readonly Outcome[], exceptions: readonly Exception[]): (typeof standings)[number] {
  const failed = cases.filter(({ result }) => result === "failed");
  if (failed.some(({ name }) => exceptionFor(name, exceptions) === undefined)) return "failed";
  const passed = cases.filter(({ result }) => result === "passed");
  if (passed.length > 0) return passed.length === cases.length ? "passed whole" : "passed in part";
  return failed.length > 0 ? "excepted" : "skipped by themselves";
}

/** How the test functions of a suite stand, each given by its cases: "passed" and "skipped" alone would hide the exceptions. */
export function tallyOf(tests: readonly (readonly Outcome[])[], exceptions: readonly Exception[]): string {
  const found = tests.map((cases) => standingOf(cases, exceptions));
  const counts = standings.map(
    (standing) => `${standing} ${found.filter((each) => each === standing).length}`,
  );
  return `functions ${tests.length}, ${counts.join(", ")}`;
}
