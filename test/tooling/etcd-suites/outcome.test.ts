import assert from "node:assert/strict";
import { exceptionFor, type Outcome, outcomesOf, tallyOf } from "../../compatibility/etcd-suites/outcome.ts";

const output = `=== RUN   TestA
=== RUN   TestA/one_case
=== RUN   TestA/other
    a_test.go:1: why
--- FAIL: TestA (3.50s)
    --- PASS: TestA/one_case (1.25s)
    --- FAIL: TestA/other (2.00s)
=== RUN   TestB
--- SKIP: TestB (0.00s)
=== RUN   TestC
=== RUN   TestC/case
    c_test.go:9: after its cases
--- FAIL: TestC (1.00s)
    --- PASS: TestC/case (0.50s)
=== RUN   TestD
=== RUN   TestD/first
panic: test timed out after 5m0s
`;

describe("What etcd's suites print", () => {
  it("tells of each case, of a test that fails outside of its cases, and of those that never ended", () => {
    assert.deepEqual(
      outcomesOf(output).map(({ name, result, seconds }) => `${name} ${result} ${seconds}`),
      [
        "TestA/one_case passed 1.25",
        "TestA/other failed 2",
        "TestB skipped 0",
        "TestC failed 1",
        "TestC/case passed 0.5",
        "TestD/first failed 0",
      ],
    );
  });

  it("is counted so that what is excepted passes neither for passed nor for skipped", () => {
    const test = (name: string, ...results: Outcome["result"][]): Outcome[] =>
      results.map((result, i) => ({ name: `${name}/${i}`, result, seconds: 0 }));
    const tally = (...tests: Outcome[][]): string => tallyOf(tests, [{ name: "Known", reason: "why" }]);
    const standingOf = (cases: Outcome[]) => /, (\D+) 1/.exec(tally(cases))?.[1];
    assert.equal(standingOf(test("Known", "passed", "passed")), "passed whole");
    assert.equal(standingOf(test("Known", "passed", "failed")), "passed in part");
    assert.equal(standingOf(test("Other", "passed", "skipped")), "passed in part");
    assert.equal(standingOf(test("Known", "failed", "skipped")), "excepted");
    assert.equal(standingOf(test("Known", "skipped")), "skipped by themselves");
    assert.equal(standingOf(test("Other", "passed", "failed")), "failed");
    assert.equal(
      tally(test("A", "passed"), test("B", "passed"), test("Known", "failed")),
      "functions 3, passed whole 2, passed in part 0, excepted 1, skipped by themselves 0, failed 0",
    );
  });

  it("is excused by the name of a test for all its cases, and by a pattern", () => {
    const exceptions = [
      { name: "TestA", reason: "1" },
      { name: /auto_tls/, reason: "2" },
    ];
    const reasons = ["TestA", "TestA/other", "TestAB", "TestB/with_auto_tls"].map(
      (name) => exceptionFor(name, exceptions)?.reason,
    );
    assert.deepEqual(reasons, ["1", "1", undefined, "2"]);
  });
});
