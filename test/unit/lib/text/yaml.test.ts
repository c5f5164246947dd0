import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parse, parseAllDocuments } from "yaml";
import { Output } from "../../../../src/cli/framework/output/output.ts";
import { toYaml } from "../../../../src/lib/text/yaml.ts";

describe("YAML output", () => {
  it("preserves every string for YAML 1.1 and 1.2 parsers, without printing control characters", async () => {
    const pieces = [
      ..."\n\n  \t\r#:-'\"\\|a1\u001b\u0085\u00a0\u202e\u2028\ufeff",
      "no",
      "1e3",
      "---",
      "...",
      "<<",
    ];
    const text = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 6 });
    const property = fc.property(text, text, (key, value) => {
      const yaml = toYaml({ [key]: value });
      assert.doesNotMatch(yaml.replaceAll("\n", ""), /[\p{Cc}\u202e]/u);
      for (const version of ["1.1", "1.2"] as const)
        assert.deepEqual(parse(yaml, { version }), { [key]: value });
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it("prints each record of a stream as its own document", async () => {
    const chunks: unknown[] = [];
    const stream = { write: (chunk: string | Uint8Array) => chunks.push(chunk) > 0 };
    const out = new Output({ format: "yaml", isColored: false, isQuiet: false }, stream, stream);
    await out.record({ a: 1, omitted: undefined });
    await out.record({ a: "2" });
    assert.deepEqual(
      parseAllDocuments(chunks.join("")).map((document) => document.toJS()),
      [{ a: 1 }, { a: "2" }],
    );
  });
});
