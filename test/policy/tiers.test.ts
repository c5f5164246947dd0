import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../support/harness/programs.ts";
import { type Suite, suites, testFiles } from "../support/runner/suites.ts";
import { minutesOf, stagesOf, tiers } from "../support/runner/tiers.ts";

const steps = tiers.flatMap((tier) => stagesOf(tier, 1).flat());

describe("The tiers of tests", () => {
  it("include every test file", () => {
    const included = new Set(steps.flatMap(({ files = [] }) => files));
    assert.deepEqual(
      testFiles.filter((file) => !included.has(file)),
      [],
    );
  });

  it("run every file that METASTORE_FULL makes exhaustive at that size", () => {
    const full = steps.flatMap(({ command, files = [] }) =>
      command.includes("METASTORE_FULL=1") ? files : [],
    );
    // The shared suite of the disk databases reads the variable for the files that import it.
    const isSampled = (file: string): boolean =>
      /process\.env\W+METASTORE_FULL|\/disk-database-suite\.ts/.test(
        readFileSync(join(repositoryRoot, file), "utf8"),
      );
    assert.deepEqual(
      testFiles.filter((file) => isSampled(file) && !full.includes(file)),
      [],
    );
  });

  it("include every suite except raft-traces, which needs a directory as its argument", () => {
    const included = new Set(steps.map(({ name }) => name.split(" ")[0]));
    assert.deepEqual(
      Object.keys(suites).filter((name) => !included.has(name)),
      ["raft-traces"],
    );
  });

  it("have no suite whose pattern matches no file", () => {
    assert.deepEqual(
      Object.entries<Suite>(suites).filter(([, { files }]) => files?.length === 0),
      [],
    );
  });

  it("run no file twice in CI", () => {
    const files = stagesOf("ci", 1).flatMap((stage) => stage.flatMap(({ files = [] }) => files));
    assert.deepEqual(
      files.filter((file, at) => files.indexOf(file) !== at),
      [],
    );
  });

  it("plan at most two hours for the gate", () => {
    assert.ok(minutesOf("release") <= 120, `the steps add up to ${minutesOf("release")} minutes`);
  });
});
