import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assertStillAt, cleanCommitOf } from "../../support/runner/gate.ts";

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

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-gate-"));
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

  it("fails if the checkout moved to another commit during the run", () => {
    assertStillAt(root, commit);
    commitFile("fix.ts");
    assert.throws(() => assertStillAt(root, commit), /left commit/);
  });
});
