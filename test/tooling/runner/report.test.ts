import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TierRun, writeReport } from "../../support/runner/report.ts";
import type { Result } from "../../support/runner/step.ts";

const passed: Result = {
  name: "audit",
  counts: { passed: 3, failed: 0, skipped: 1 },
  seconds: 90,
  skipReasons: ["the registry offers no audit"],
  failure: undefined,
};
const failed: Result = { ...passed, counts: { passed: 0, failed: 1, skipped: 0 }, failure: "boom" };
const run: TierRun = {
  tier: "release",
  checkout: { commit: "c0ffee", changes: "" },
  seed: 7,
  stepCount: 1,
  minutes: 3,
  results: [passed],
};

describe("The report of a tier", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-report-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it("is written to the given folder, and names the commit, the seed, each step and each skip", () => {
    const { path } = writeReport(folder, run);
    assert.equal(dirname(path), folder);
    const report = readFileSync(path, "utf8");
    for (const text of [
      "Commit c0ffee passed the release gate.",
      "seed 7",
      "| `audit` | 3 | 0 | 1 | 1.5 |",
      "`audit`: the registry offers no audit",
    ])
      assert.ok(report.includes(text), `${text} is not in:\n${report}`);
  });

  it("does not report a pass if a step failed or did not run", () => {
    for (const results of [[passed, failed], [passed]])
      assert.match(writeReport(folder, { ...run, stepCount: 2, results }).headline, /did not pass/);
  });

  it("says so if the checkout had uncommitted changes", () => {
    const checkout = { commit: "c0ffee", changes: "?? new.ts" };
    const { headline } = writeReport(folder, { ...run, tier: "nightly", checkout });
    assert.match(headline, /^Commit c0ffee with uncommitted changes passed .* nightly tier/);
  });
});
