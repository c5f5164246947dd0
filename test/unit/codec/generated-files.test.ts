import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const root = new URL("../../../", import.meta.url);

describe("The generated codecs and gateway schema", () => {
  it("match the files in proto/ (run `npm run generate` to update them)", async () => {
    const generator = await import(new URL("scripts/generate-codecs.js", root).href);
    const files: Map<string, string> = generator.generateFiles();
    assert.equal(files.size, 3);
    for (const [path, text] of files) assert.equal(readFileSync(new URL(path, root), "utf8"), text, path);
  });
});
