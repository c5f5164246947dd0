import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { type Command, mocha } from "../../support/runner/suites.ts";

/** Runs a test file with the given source code in the way that `commandOf` describes. */
function runTests(source: string, commandOf: (file: string) => Command) {
  const folder = mkdtempSync(join(tmpdir(), "metastore-mocha-"));
  try {
    const file = join(folder, "sample.cjs");
    writeFileSync(file, source);
    const [program, ...args] = commandOf(file);
    return spawnSync(program, args, { cwd: repositoryRoot, encoding: "utf8" });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

describe("Mocha, with the project's configuration", function () {
  this.timeout(60_000);

  it("names a failed test whose values contain a bigint in a parallel run", () => {
    const source = 'it("compares ids", () => require("node:assert").deepEqual([7n], [8n]));';
    assert.match(
      runTests(source, (file) => mocha("--parallel", "--jobs=2", file)).stdout,
      /1\) compares ids:.*7n/s,
    );
  });

  it("fails if a test is marked to run alone, which would leave out the others", () => {
    assert.notEqual(runTests('it.only("runs", () => {});', mocha).status, 0);
  });

  it("does not report success if it is interrupted", () => {
    const source = 'it("waits", (done) => void process.kill(process.ppid, "SIGINT"));';
    // Mocha sends its child both SIGINT and SIGTERM, and ends differently depending on which takes effect first.
    const { status, signal } = runTests(source, mocha);
    assert.match(`${status ?? signal}`, /^(130|SIGTERM)$/);
  });
});
