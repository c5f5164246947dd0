import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { flagsReference } from "../../../../scripts/flags-reference.ts";

describe("docs/reference/server-flags.md", () => {
  it("is what the code says", () => {
    const path = new URL("../../../../docs/reference/server-flags.md", import.meta.url);
    assert.equal(readFileSync(path, "utf8"), flagsReference());
  });
});
