import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { flagsReference } from "../../../../scripts/flags-reference.ts";

describe("docs/reference/server-flags.md", () => {
  it("is up to date (regenerate it with npm run docs -- flags)", () => {
    const path = new URL("../../../../docs/reference/server-flags.md", import.meta.url);
    assert.equal(readFileSync(path, "utf8"), flagsReference());
  });
});
