import assert from "node:assert/strict";
import { readYaml, type YamlOptions, yamlValue } from "../../../../src/lib/documents/yaml-reader.ts";
import { limits } from "../../../../src/lib/limits.ts";

const read = (text: string, options?: YamlOptions): unknown => yamlValue(readYaml(text, options));
const linesOf = (count: number, line: (index: number) => string): string =>
  Array.from({ length: count }, (_, index) => `${line(index)}\n`).join("");

describe("readYaml", () => {
  it("ignores empty documents", () => {
    for (const text of ["a: 1\n---\n", "---\n# note\n---\na: 1\n...\n---\n\n# end\n"])
      assert.deepEqual(read(text), { a: 1 });
    assert.equal(read("# note\n"), null);
  });

  it("rejects a second document, also after an empty one", () => {
    assert.throws(() => read("a: 1\n---\n---\nb: 2\n"), /line 3: a second YAML document/);
  });

  for (const value of [
    "!!binary /9j/4AAQ",
    "!!timestamp 2026-01-31",
    "!!omap [a: 1]",
    "!!set {a}",
    "!!pairs [a: 1]",
  ])
    it(`rejects ${value}`, () =>
      assert.throws(() => read(`\na: ${value}`), /line 2: the YAML tag !!\w+ is not/));

  it("does not quote a password that looks like a tag", () => {
    assert.throws(() => read("a: !s3cret"), {
      message: "line 1: a YAML tag, which starts with !, is not supported here",
    });
  });

  it("ignores unknown tags and later documents if it is lenient", () => {
    assert.deepEqual(read("a: !x b\n---\n[", { isLenient: true }), { a: "b" });
  });

  it("rejects an alias within its own anchor", () => {
    assert.throws(() => read("a: &a 1\nb: &a [*a]"), /line 2: the alias \*a refers to no earlier anchor/);
  });

  it("rejects aliases that expand to too many values or too much text", () => {
    const levels = linesOf(10, (level) => `a${level + 1}: &a${level + 1} [${Array(10).fill(`*a${level}`)}]`);
    assert.throws(() => read(`a0: &a0 x\n${levels}`), /line 7: .* limit of 200000 values/);
    const copies = `a: &a ${"x".repeat(50_000)}\nb: [${Array(2_000).fill("*a")}]`;
    assert.throws(() => read(copies), /line 2: .* limit of 67108864 characters/);
  });

  it("accepts a large file in which every entry has an alias", () => {
    const defaults = `defaults: &defaults\n${linesOf(50, (index) => `  setting${index}: 1`)}`;
    const services = linesOf(5_000, (index) => `service${index}:\n  <<: *defaults`);
    assert.equal(readYaml(defaults + services, { uniqueKeys: false }).contents.items.length, 5_001);
  });

  for (const [style, nested] of Object.entries<(depth: number) => string>({
    flow: (depth) => `${"[".repeat(depth)}x${"]".repeat(depth)}`,
    block: (depth) => `${"- ".repeat(depth)}x`,
    aliased: (depth) => `- &a ${"[".repeat(300)}${"]".repeat(300)}\n${"- ".repeat(depth - 300)}*a`,
  }))
    it(`accepts ${style} nesting up to the limit, and rejects more`, () => {
      assert.ok(Array.isArray(read(nested(limits.documentDepthMax))));
      for (const depth of [limits.documentDepthMax + 1, 1_000_000])
        assert.throws(() => read(nested(depth)), /nested deeper than the limit of 512 levels/);
    });
});
