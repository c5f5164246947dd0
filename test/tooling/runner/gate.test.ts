import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cleanCommitOf, GATE_PAGE, writeGatePage } from "../../support/runner/gate.ts";
import type { Result } from "../../support/runner/step.ts";

const passed: Result = {
  name: "audit",
  counts: { passed: 3, failed: 0, skipped: 1 },
  seconds: 90,
  skipReasons: ["the registry offers no audit"],
  failure: undefined,
};
const failed: Result = { ...passed, counts: { passed: 0, failed: 1, skipped: 0 }, failure: "boom" };

describe("The release gate", () => {
  let root: string;
  let commit: string;
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", ...args], {
      cwd: root,
    });
  function commitFile(path: string): void {
    writeFileSync(join(root, path), path);
    commitAll();
  }
  function commitAll(): void {
    git("add", "--all");
    git("commit", "--quiet", "--no-gpg-sign", "--message", "change");
  }
  const writePage = (results: Result[], stepCount = results.length) =>
    writeGatePage(root, { commit, seed: 7, stepCount, minutes: 3, results });

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-gate-"));
    mkdirSync(join(root, "docs/reports"), { recursive: true });
    git("init", "--quiet");
    commitFile("source.ts");
    commit = cleanCommitOf(root);
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("rejects a checkout with a changed or an untracked file", () => {
    for (const name of ["source.ts", "new.ts"]) {
      writeFileSync(join(root, name), "changed");
      assert.throws(() => cleanCommitOf(root), new RegExp(`differ from commit.* ${name}`, "s"));
    }
  });

  it("writes no page if the checkout moved to another commit during the run", () => {
    commitFile("fix.ts");
    assert.throws(() => writePage([passed]), /left commit/);
    assert.ok(!existsSync(join(root, GATE_PAGE)));
  });

  it("names the commit, each step and each skip on its page", () => {
    writePage([passed]);
    const page = readFileSync(join(root, GATE_PAGE), "utf8");
    for (const text of [
      `${commit} passed`,
      "| `audit` | 3 | 0 | 1 | 1.5 |",
      "`audit`: the registry offers no audit",
    ])
      assert.ok(page.includes(text), `${text} is not in:\n${page}`);
  });

  it("explains a relaxed check if its suite has run", () => {
    writePage([passed, { ...passed, name: "disk --sample" }]);
    const page = readFileSync(join(root, GATE_PAGE), "utf8");
    assert.match(page, /were relaxed.*\n\n- `disk`: /);
    assert.doesNotMatch(page, /`robustness`/);
  });

  it("does not report a pass if a step failed or did not run", () => {
    for (const results of [[passed, failed], [passed]]) {
      assert.match(writePage(results, 2), /did not pass/);
    }
  });
});
