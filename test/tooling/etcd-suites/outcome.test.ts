import assert from "node:assert/strict";
import {
  exceptionFor,
  hasCutOffMemberKeptUp,
  type Outcome,
  outcomesOf,
  tallyOf,
} from "../../compatibility/etcd-suites/outcome.ts";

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

describe("Results of etcd's test suites", () => {
  it("are parsed from Go test output, including subtests, failed parent tests and unfinished subtests", () => {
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

  it("are counted with expected failures separate from passed and skipped tests", () => {
    const test = (name: string, ...results: Outcome["result"][]): Outcome[] =>
      results.map((result, i) => ({ name: `${name}/${i}`, result, seconds: 0 }));
    const tally = (...tests: Outcome[][]): string => tallyOf(tests, [{ name: "Known", reason: "why" }]);
    const categoryOf = (cases: Outcome[]) => /, (\D+) 1/.exec(tally(cases))?.[1];
    assert.equal(categoryOf(test("Known", "passed", "passed")), "fully passed");
    assert.equal(categoryOf(test("Known", "passed", "failed")), "partly passed");
    assert.equal(categoryOf(test("Other", "passed", "skipped")), "partly passed");
    assert.equal(categoryOf(test("Known", "failed", "skipped")), "failed as expected");
    assert.equal(categoryOf(test("Known", "skipped")), "skipped by etcd");
    assert.equal(categoryOf(test("Other", "passed", "failed")), "failed");
    assert.equal(
      tally(test("A", "passed"), test("B", "passed"), test("Known", "failed")),
      "functions 3, fully passed 2, partly passed 0, failed as expected 1, skipped by etcd 0, failed 0",
    );
  });

  it("count as expected failures if the list of known failures has the test's name, its parent's name or a matching pattern", () => {
    const exceptions = [
      { name: "TestA", reason: "1" },
      { name: /auto_tls/, reason: "2" },
    ];
    const reasons = ["TestA", "TestA/other", "TestAB", "TestB/with_auto_tls"].map(
      (name) => exceptionFor(name, exceptions)?.reason,
    );
    assert.deepEqual(reasons, ["1", "1", undefined, "2"]);
  });

  it("count as skipped if a member that was cut off kept up, but not if it fell behind or the cluster stalled", () => {
    const progress = (cluster: number, member: number): string =>
      `clusterRevision: ${cluster}, blackholedMemberRevision: ${member}, minEntriesToGuarantee: 100\n`;
    const outputs = [progress(1_357, 1_356), progress(107, 1), progress(400, 200), progress(2, 1)];
    assert.deepEqual([...outputs.map((last) => progress(2, 1) + last), output].map(hasCutOffMemberKeptUp), [
      true,
      false,
      false,
      false,
      false,
    ]);
  });
});
