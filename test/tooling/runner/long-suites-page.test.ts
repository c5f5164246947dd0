import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { checkoutOf } from "../../support/runner/gate.ts";
import { LONG_SUITES_PAGE, pageOf, recordResults, rowsOf } from "../../support/runner/long-suites-page.ts";

describe("The report of the nightly and weekly steps", () => {
  let root: string;
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", ...args], {
      cwd: root,
    });

  /** Records one step's result at a new commit, and returns that commit as the page shows it. */
  function record(name: string, failure?: string): string {
    git("commit", "--quiet", "--no-gpg-sign", "--allow-empty", "--message", name);
    const counts = { passed: 3, failed: failure === undefined ? 0 : 1, skipped: 0 };
    const checkout = checkoutOf(root);
    recordResults(root, {
      checkout,
      seed: 7,
      results: [{ name, counts, seconds: 90, skipReasons: [], failure }],
    });
    return checkout.commit.slice(0, 8);
  }

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-report-"));
    mkdirSync(join(root, "docs/reports"), { recursive: true });
    git("init", "--quiet");
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("has each step's latest result with its own commit", () => {
    const first = record("model-check");
    record("disk --seed 7");
    const last = record("disk --seed 7", "boom");
    const page = readFileSync(join(root, LONG_SUITES_PAGE), "utf8");
    assert.match(page, /1 of \d+ steps passed, 1 failed/);
    assert.ok(page.includes(`| \`model-check\` | passed | ${first} |`), page);
    assert.ok(
      page.includes(`| \`disk --seed SEED\` (relaxed, see below) | **failed**, 1 of 4 | ${last} |`),
      page,
    );
  });

  it("is not written if the checkout has uncommitted changes", () => {
    writeFileSync(join(root, "new.ts"), "");
    record("model-check");
    assert.ok(!existsSync(join(root, LONG_SUITES_PAGE)));
  });

  it("lists the current steps in the repository", () => {
    const page = readFileSync(join(repositoryRoot, LONG_SUITES_PAGE), "utf8");
    assert.equal(page, pageOf(rowsOf(page)));
  });
});
