import assert from "node:assert/strict";
import manifest from "../../../../package.json" with { type: "json" };
import { importOptional } from "../../../../src/server/util/import-optional.ts";

// This package does not export its package.json.
const name = "@opentelemetry/api";
const installed = manifest.devDependencies[name];

describe("importOptional", () => {
  it("returns the module if its version is the tested one or a later one with the same major version", async () => {
    for (const version of [installed, "1.0.0"]) {
      const module: object = await importOptional({ name, version });
      assert.ok("trace" in module);
    }
  });

  it("names both versions if the installed one is too old", async () => {
    await assert.rejects(importOptional({ name, version: "1.100.0", isAnyMajorAccepted: true }), {
      message: `version ${installed} is installed, but MetaStore needs 1.100.0 or later`,
    });
  });

  it("rejects a later major version unless any is accepted", async () => {
    await assert.rejects(importOptional({ name, version: "0.5.0" }), /needs 0\.5\.0 or a later 0\.x$/);
    await importOptional({ name, version: "0.5.0", isAnyMajorAccepted: true });
  });
});

describe("package.json", () => {
  it("accepts any version of each peer dependency, and requires none of them", () => {
    const optional = Object.entries(manifest.peerDependenciesMeta).filter(([, meta]) => meta.optional);
    assert.deepEqual(manifest.peerDependencies, Object.fromEntries(optional.map(([peer]) => [peer, "*"])));
  });
});
