import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { node, suites } from "../../support/runner/suites.ts";
import { tiers } from "../../support/runner/tiers.ts";

function run(program: string, ...args: string[]) {
  return spawnSync(program, args, { cwd: repositoryRoot, encoding: "utf8" });
}

const npmTest = (...args: string[]) => run(...node("test/support/runner/run.ts", ...args));
/** Runs the runner on a host that has only Node, and with `hasBrokenGo` a `go` that always fails. */
function npmTestOnBareHost(hasBrokenGo: boolean, ...args: string[]) {
  const folder = mkdtempSync(join(tmpdir(), "metastore-bare-host-"));
  try {
    symlinkSync(process.execPath, join(folder, "node"));
    if (hasBrokenGo) writeFileSync(join(folder, "go"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
    const [program, ...rest] = node("test/support/runner/run.ts", ...args);
    // The new TMPDIR hides an etcd that an earlier run has built.
    const env = { PATH: folder, TMPDIR: folder };
    return spawnSync(program, rest, { cwd: repositoryRoot, encoding: "utf8", env });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const names = [...tiers, ...Object.keys(suites)];

describe("npm test", () => {
  it("prints one line per suite with --list", () => {
    const lines = npmTest("--list").stdout.trimEnd().split("\n");
    assert.deepEqual(
      lines.map((line) => line.split(" ")[0]),
      names,
    );
  });

  it("rejects an unknown suite and prints the valid names", () => {
    const { status, stderr } = npmTest("dsik");
    assert.equal(status, 2);
    assert.match(stderr, /^unknown suite "dsik"\nChoose one of .*\bdisk, /);
  });

  it("passes the arguments after the name to the suite, and exits with the suite's code", () => {
    const { status, stderr } = npmTest("openapi", "--no-such-option");
    assert.notEqual(status, 0);
    assert.match(stderr, /--no-such-option/);
  });

  describe("with a test file", () => {
    /** Runs the runner as npm does if it is called in `test/policy`. */
    function npmTestInFolder(...args: string[]) {
      const [program, ...rest] = node("test/support/runner/run.ts", ...args);
      const env = { ...process.env, INIT_CWD: join(repositoryRoot, "test/policy") };
      return spawnSync(program, rest, { cwd: repositoryRoot, encoding: "utf8", env });
    }

    it("runs that file, relative to the user's directory, and passes further arguments to Mocha", () => {
      const { status, stdout } = npmTestInFolder("link-to-repository.test.ts", "-f", "points a link");
      assert.equal(status, 0);
      assert.match(stdout, /\b1 passing/);
    });

    it("fails if no test of the file matches -f", () => {
      assert.equal(npmTestInFolder("link-to-repository.test.ts", "-f", "no such title").status, 1);
    });

    it("rejects a file that does not exist, also after one that does", () => {
      const { status, stderr } = npmTestInFolder("link-to-repository.test.ts", "missing.test.ts");
      assert.equal(status, 2);
      assert.match(stderr, /^the test file .*missing\.test\.ts does not exist/);
    });
  });

  it("fails if --only matches no step", () => {
    const { status, stdout } = npmTest("--only", "no such step");
    assert.equal(status, 1);
    assert.match(stdout, /No step of this tier matches/);
  });

  it("rejects --only for the gate", () => {
    const { status, stderr } = npmTest("release", "--only", "audit");
    assert.equal(status, 2);
    assert.match(stderr, /has no --only/);
  });

  it("does not call Go in the default tier", () => {
    assert.doesNotMatch(npmTestOnBareHost(true, "--only", "no such step").stdout, /etcd/);
  });

  it("reports a failed build of etcd in the summary of the CI tier", () => {
    const { stdout } = npmTestOnBareHost(true, "ci", "--only", "no such step");
    assert.match(stdout, /=== Failed: the build of etcd.*0 passed, 1 failed/s);
  });

  it("names the missing programs of a strict tier before it runs a step", () => {
    const { status, stderr } = npmTestOnBareHost(false, "weekly", "--only", "^(patroni|vitess)");
    assert.equal(status, 2);
    assert.match(stderr, /the host lacks: go, .*patroni/);
  });

  it("has only suites whose files exist", () => {
    const files = Object.values(suites).flatMap(({ command }) =>
      command.filter((word) => /\.[jt]s$/.test(word)),
    );
    assert.deepEqual(
      files.filter((file) => !existsSync(join(repositoryRoot, file))),
      [],
    );
  });

  it("has every suite, test file and script that a file in the repository mentions", () => {
    const mentioned = (prefix: string): string[] =>
      run("git", "grep", "-hoE", `${prefix}[a-z][a-z0-9:-]*(/[a-z0-9./-]*[a-z])?`, "--", ":!examples")
        .stdout.trim()
        .split("\n")
        .map((mention) => mention.split(" ").at(-1)!);
    const { scripts } = JSON.parse(readFileSync(join(repositoryRoot, "package.json"), "utf8"));
    assert.deepEqual(
      mentioned("npm test -- ").filter((name) =>
        name.includes("/") ? !existsSync(join(repositoryRoot, name)) : !names.includes(name),
      ),
      [],
    );
    assert.deepEqual(
      mentioned("npm run (-s )?").filter((name) => !(name in scripts)),
      [],
    );
  });
});
