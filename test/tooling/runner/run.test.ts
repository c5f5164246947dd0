import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { suites, tsx } from "../../support/runner/suites.ts";

function run(program: string, ...args: string[]) {
  return spawnSync(program, args, { cwd: repositoryRoot, encoding: "utf8" });
}

const npmTest = (...args: string[]) => run(...tsx("test/support/runner/run.ts", ...args));
const names = ["fast", "extended", "release", ...Object.keys(suites)];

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

  it("has only suites whose files exist", () => {
    const files = Object.values(suites).flatMap(({ command }) =>
      command.filter((word) => /\.[jt]s$/.test(word)),
    );
    assert.deepEqual(
      files.filter((file) => !existsSync(join(repositoryRoot, file))),
      [],
    );
  });

  it("has every suite and script that a file in the repository mentions", () => {
    const mentioned = (prefix: string): string[] =>
      run("git", "grep", "-hoE", `${prefix}[a-z][a-z0-9:-]*`, "--", ":!examples")
        .stdout.trim()
        .split("\n")
        .map((mention) => mention.split(" ").at(-1)!);
    const { scripts } = JSON.parse(readFileSync(join(repositoryRoot, "package.json"), "utf8"));
    assert.deepEqual(
      mentioned("npm test -- ").filter((name) => !names.includes(name)),
      [],
    );
    assert.deepEqual(
      mentioned("npm run (-s )?").filter((name) => !(name in scripts)),
      [],
    );
  });
});
