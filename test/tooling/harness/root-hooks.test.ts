import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { inParallel } from "../../support/runner/suites.ts";

describe("A parallel run of Mocha", () => {
  it("names a failed test whose values contain a bigint", () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-mocha-"));
    try {
      const file = join(folder, "failing.cjs");
      writeFileSync(file, 'it("compares ids", () => require("node:assert").deepEqual([7n], [8n]));');
      const [program, ...args] = inParallel(2, [file]);
      const { stdout } = spawnSync(program, args, { cwd: repositoryRoot, encoding: "utf8" });
      assert.match(stdout, /1\) compares ids:.*7n/s);
    } finally {
      rmSync(folder, { recursive: true });
    }
  }).timeout(60_000);
});
