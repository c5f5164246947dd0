import assert from "node:assert/strict";
import { runPage } from "../e2e/docs/run-page.ts";
import { findProgram } from "../support/harness/index.ts";
import { skipIf } from "../support/harness/skip.ts";

describe("The README", () => {
  it("has shell commands that succeed and print the documented output when run in order", async function () {
    skipIf(this, findProgram("bash") === undefined && "bash is not installed");
    this.timeout(120_000);
    const output = await runPage("README.md");
    for (const pattern of [
      /^To undo this: metastore undo op3-\w{10}\+1$/m,
      /^demo\/color\tblue\ndemo\/size\tlarge$/m,
      /^n1 .* leader +ok /m,
      /demo\.snap/,
      /^0 created, 1 overwritten/m,
      /^blue$/m,
      /^The color is green$/m,
    ])
      assert.match(output, pattern);
  });
});
