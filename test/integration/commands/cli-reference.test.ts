import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { buildCli } from "../support/cli-build.ts";

const fromRoot = (path: string): string => fileURLToPath(new URL(`../../../${path}`, import.meta.url));

describe("docs/reference/cli.md", () => {
  it("matches the commands' help (regenerate with: npm run docs -- cli)", async function () {
    this.timeout(60_000);
    const script = pathToFileURL(fromRoot("scripts/cli-reference.js")).href;
    const { cliReference } = (await import(script)) as { cliReference(root: string): string };
    assert.equal(readFileSync(fromRoot("docs/reference/cli.md"), "utf8"), cliReference(await buildCli()));
  });
});
