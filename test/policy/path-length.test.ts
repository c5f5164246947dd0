import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../support/harness/programs.ts";

/** Length of the longest path that Git for Windows checks out by default. */
const PATH_LENGTH_MAX = 259;

describe("The paths of recorded fixtures", () => {
  it("leave 100 characters for the folder of a clone on Windows", () => {
    const folder = "test/support/fixtures";
    const names = readdirSync(join(repositoryRoot, folder), { recursive: true, encoding: "utf8" });
    assert.deepEqual(
      names.filter((name) => join(folder, name).length > PATH_LENGTH_MAX - 100),
      [],
    );
  });
});
