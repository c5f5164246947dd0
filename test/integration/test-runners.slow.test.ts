/** Installs the packed package into a copy of examples/test-runners, and runs that project's test with each runner. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { promisify, stripVTControlCharacters } from "node:util";
import { repositoryRoot } from "../support/harness/index.ts";
import { packInto } from "./support/packed-package.ts";

const run = promisify(execFile);

/** The command of each runner in examples/README.md, and the output that shows that exactly one test has passed. */
const runners = [
  { command: "npx mocha", file: "mocha.test.mjs", passed: /^ +1 passing/m },
  { command: "node --test", file: "node.test.mjs", passed: /^. pass 1$/m },
  { command: "npx vitest run", file: "vitest.test.mjs", passed: /Tests +1 passed \(1\)/ },
  { command: "npx jest", file: "jest.test.cjs", passed: /^Tests: +1 passed, 1 total/m },
];

/** Rewrites a test that imports the package so that it requires the package, and the reverse. */
function withOtherLoader(file: string, text: string): { file: string; text: string } {
  const required = (modules: RegExp): string => text.replace(modules, "const $1 = require($2);");
  if (file.startsWith("jest")) {
    const imported = text.replace(/^const (.*) = require\((.*)\);/gm, "import $1 from $2;");
    return { file: "other-jest.test.mjs", text: `import { jest } from "@jest/globals";\n${imported}` };
  }
  // Vitest's own API cannot be required, so the file remains an ES module. Vitest provides `require` to it.
  if (file.startsWith("vitest"))
    return { file: "other-vitest.test.mjs", text: required(/^import (.*) from ("metastore-kv.*");/gm) };
  return { file: `other-${file.replace(".mjs", ".cjs")}`, text: required(/^import (.*) from (.*);/gm) };
}

describe("the packed package under a test runner", function () {
  this.timeout(300_000);
  let folder: string;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-test-runners-"));
    const filter = (path: string): boolean => basename(path) !== "node_modules";
    cpSync(join(repositoryRoot, "examples/test-runners"), folder, { recursive: true, filter });
    // This also installs the runners, at the versions in the project's lockfile.
    const flags = ["--no-save", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"];
    await run("npm", ["install", ...flags, await packInto(folder)], { cwd: folder });
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  /** Returns the output of a command. Fails if the command fails or does not exit by itself. */
  async function outputOf(command: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
    // The runner is started without npx, so that the timeout kills the runner itself.
    const [program, ...args] = command.replace("npx ", "node_modules/.bin/").split(" ");
    const { stdout, stderr } = await run(program!, args, {
      cwd: folder,
      env: { ...process.env, NODE_OPTIONS: "", ...env },
      timeout: 90_000,
      killSignal: "SIGKILL",
    }).catch((error) => assert.fail(`${error.message}\n${error.stdout}`));
    const output = stripVTControlCharacters(stdout + stderr);
    // Jest and Vitest report open handles with these texts, and may exit nevertheless.
    assert.doesNotMatch(output, /did not exit|failed to exit|close timed out|Timeout terminating/i);
    return output;
  }

  for (const { command, file, passed } of runners) {
    const [loader, otherLoader] = file.endsWith(".cjs") ? ["require", "import"] : ["import", "require"];

    it(`passes and exits with "${command}" when the test uses ${loader}`, async () => {
      const readme = readFileSync(join(repositoryRoot, "examples/README.md"), "utf8");
      assert.ok(readme.includes(`\n${command} ${file}\n`), "examples/README.md gives a different command");
      assert.match(await outputOf(`${command} ${file}`), passed);
    });

    it(`passes and exits with "${command}" when the test uses ${otherLoader}`, async () => {
      const other = withOtherLoader(file, readFileSync(join(folder, file), "utf8"));
      assert.match(
        other.text,
        otherLoader === "import" ? /from "metastore-kv\// : /require\("metastore-kv\//,
      );
      writeFileSync(join(folder, other.file), other.text);
      const env = otherLoader === "import" ? { NODE_OPTIONS: "--experimental-vm-modules" } : {};
      assert.match(await outputOf(`${command} ${other.file}`, env), passed);
    });
  }
});
