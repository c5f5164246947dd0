import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

describe("scripts/release/link-to-repository.js", () => {
  const script = new URL("../../scripts/release/link-to-repository.js", import.meta.url);

  it("points a link to the repository only if the package omits its target", async () => {
    const { linkToRepository } = await import(script.href);
    const kept = "[a](../README.md#start) [b](guides/) [c](#top) [d](https://example.com/x)";
    const packed = ["README.md", "docs/guides/client.md"];
    assert.equal(
      linkToRepository(
        "docs/README.md",
        `${kept} [e](internals/testing.md#tiers)`,
        packed,
        "https://host/v1",
      ),
      `${kept} [e](https://host/v1/docs/internals/testing.md#tiers)`,
    );
  });

  it("makes the first pages install from npm, and not from a clone", async () => {
    const { installFromNpm } = await import(script.href);
    for (const path of ["README.md", "docs/getting-started.md", "docs/guides/client.md"]) {
      const page = installFromNpm(readFileSync(new URL(`../../${path}`, import.meta.url), "utf8"));
      assert.match(page, /^npm install .* metastore-kv$/m);
      assert.doesNotMatch(page, /clone|npm pack\b|\.tgz|on npm yet/);
    }
    const examples = readFileSync(new URL("../../examples/README.md", import.meta.url), "utf8");
    assert.doesNotMatch(installFromNpm(examples), /clone|npm pack\b/);
  });
});
