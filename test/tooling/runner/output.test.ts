import assert from "node:assert/strict";
import { countTests, skipReasons } from "../../support/runner/output.ts";

describe("The test runner", () => {
  it("reads Mocha's summary", () => {
    const output = "  12 passing (3s)\n  2 pending\n  1 failing\n";
    assert.deepEqual(countTests(output, 1), { passed: 12, failed: 1, skipped: 2 });
  });

  it("reads the last summary line if a suite prints several", () => {
    const output = "1 passed, 0 failed\n5 passed, 0 failed, 1 skipped\n";
    assert.deepEqual(countTests(output, 0), { passed: 5, failed: 0, skipped: 1 });
  });

  it("fails a suite that reports success but exits with an error or by a signal", () => {
    for (const exitCode of [1, null]) assert.equal(countTests("5 passed, 0 failed\n", exitCode).failed, 1);
  });

  it("fails a suite that ran no test", () => {
    for (const output of ["", "0 passed, 0 failed\n", "  0 passing\n"])
      assert.equal(countTests(output, 0).failed, 1);
  });

  it("reads Mocha's summary if a test printed a summary line before it", () => {
    assert.equal(countTests("5 passed, 0 failed\n  2 passing (1s)\n  1 pending\n", 0).skipped, 1);
  });

  it("collects each reason for a skip once", () => {
    const output = "skipped: no go\n  skipped: no curl\nskipped: no go\n0 passed, 0 failed, 3 skipped\n";
    assert.deepEqual(skipReasons(output), ["no go", "no curl"]);
  });
});
