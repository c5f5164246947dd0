/** Compiles the tests in which the compiler makes the assertions, because `npm run check` covers only the source. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { repositoryRoot } from "../support/harness/programs.ts";

describe("The compiler", () => {
  it("rejects each marked misuse of the client, and finds every field in the samples of the stored formats", function () {
    this.timeout(300_000);
    const compiler = join(repositoryRoot, "node_modules/typescript-native/bin/tsc");
    const { status, stdout } = spawnSync(process.execPath, [compiler, "-p", "tsconfig.types.json"], {
      cwd: import.meta.dirname,
      encoding: "utf8",
    });
    assert.equal(status, 0, stdout);
  });
});
