import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { metricsReference } from "../../../../scripts/metrics-reference.ts";
import { rocksSkipReason } from "../../../contract/rocks-module.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("docs/reference/metrics.md", () => {
  it("is up to date (regenerate it with npm run docs -- metrics)", async function () {
    skipIf(this, rocksSkipReason);
    const path = new URL("../../../../docs/reference/metrics.md", import.meta.url);
    assert.equal(readFileSync(path, "utf8"), await metricsReference());
  });
});
