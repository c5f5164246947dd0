import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { metricsReference } from "../../../../scripts/metrics-reference.ts";

describe("docs/reference/metrics.md", () => {
  it("is up to date (regenerate it with npm run docs -- metrics)", () => {
    const path = new URL("../../../../docs/reference/metrics.md", import.meta.url);
    assert.equal(readFileSync(path, "utf8"), metricsReference());
  });
});
