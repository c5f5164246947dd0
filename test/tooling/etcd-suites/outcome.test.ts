import assert from "node:assert/strict";
import { exceptions as knownFailures } from "../../compatibility/etcd-suites/exceptions.ts";
import {
  categoryOf,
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
    const category = (cases: Outcome[]) => categoryOf(cases, [{ name: "Known", reason: "why" }]);
    assert.equal(category(test("Known", "passed", "passed")), "fully passed");
    assert.equal(category(test("Known", "passed", "failed")), "partly passed");
    assert.equal(category(test("Other", "passed", "skipped")), "partly passed");
    assert.equal(category(test("Known", "failed", "skipped")), "failed as expected");
    assert.equal(category(test("Known", "skipped")), "skipped by etcd");
    assert.equal(category(test("Other", "passed", "failed")), "failed");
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

  it("count as an expected failure if a member that was cut off kept up, but not if it fell behind or crashed, or the cluster stalled", () => {
    /** Judges a test of 30 s that printed `count` samples of the cluster's and the member's revision. */
    const isExpected = (count: number, revisionsAt: (sample: number) => [number, number]): boolean => {
      const lines = Array.from({ length: count }, (_, i) => revisionsAt(i)).map(
        ([cluster, member]) =>
          `clusterRevision: ${cluster}, blackholedMemberRevision: ${member}, minEntriesToGuarantee: 20\n`,
      );
      return hasCutOffMemberKeptUp(lines.join(""), 30_000);
    };
    assert.deepEqual(
      {
        keptUp: isExpected(250, (i) => [i + 1, i]),
        fellBehind: isExpected(250, (i) => [2 * i, i]),
        crashed: isExpected(50, (i) => [i + 1, i]),
        stalled: isExpected(250, (i) => [Math.min(i, 25), Math.min(i, 25)]),
        otherTest: isExpected(0, () => [0, 0]),
      },
      { keptUp: true, fellBehind: false, crashed: false, stalled: false, otherTest: false },
    );
  });

  it("count a failed health check as an expected failure only in the subtest that partitions the network", () => {
    const categories = ["network_partitioned", "blocked_apply"].map((name) =>
      categoryOf([{ name: `TestHTTPHealthHandler/${name}`, result: "failed", seconds: 0 }], knownFailures),
    );
    assert.deepEqual(categories, ["failed as expected", "failed"]);
  });
});
