import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const root = new URL("../../../", import.meta.url);

async function generateFiles(protoFolder?: string): Promise<Map<string, string>> {
  const generator = await import(new URL("scripts/generate-codecs.js", root).href);
  return generator.generateFiles(protoFolder);
}

describe("The generated codecs and gateway schema", () => {
  it("match the files in proto/ (run `npm run generate` to update them)", async () => {
    const files = await generateFiles();
    assert.equal(files.size, 3);
    for (const [path, text] of files) assert.equal(readFileSync(new URL(path, root), "utf8"), text, path);
  });
});

describe("The generator of codecs", () => {
  for (const [mistake, before, after, error] of [
    ["a misspelt annotation", "@bigint", "@bigInt", /unknown annotation @bigInt/],
    [
      "a part of a command that skips unknown fields",
      " // @strict a fixed lease",
      "",
      /FixedLease .* needs @strict/,
    ],
    ["a field of an unsupported type", "int64 ttl =", "double ttl =", /metastorepb\.LeaseGrant\.ttl/],
  ] as const) {
    it(`rejects ${mistake}`, async () => {
      const folder = mkdtempSync(join(tmpdir(), "metastore-proto-"));
      try {
        cpSync(new URL("proto", root), folder, { recursive: true });
        const file = join(folder, "metastore.proto");
        writeFileSync(file, readFileSync(file, "utf8").replace(before, after));
        await assert.rejects(generateFiles(folder), error);
      } finally {
        rmSync(folder, { recursive: true });
      }
    });
  }
});
