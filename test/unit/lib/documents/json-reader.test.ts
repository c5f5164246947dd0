import assert from "node:assert/strict";
import * as fc from "fast-check";
import { readJson } from "../../../../src/lib/documents/json-reader.ts";
import { plainValue } from "../../../../src/lib/documents/tree.ts";
import { limits } from "../../../../src/lib/limits.ts";

describe("readJson", () => {
  it("reads the same values as JSON.parse", () =>
    fc.assert(
      fc.property(fc.json({ stringUnit: "binary" }), (text) =>
        assert.deepEqual(plainValue(readJson(text), Number), JSON.parse(text)),
      ),
    ));

  it("keeps the text of numbers", () => {
    const texts = ["1.0", "1E6", "-0", "18446744073709551615", "1e999"];
    assert.deepEqual(plainValue(readJson(`[${texts}]`), String), texts);
  });

  it("reads __proto__ as an ordinary name", () => {
    const text = '{"__proto__": {"a": 1}}';
    assert.deepEqual(plainValue(readJson(text), Number), JSON.parse(text));
  });

  it("rejects what JSON.parse rejects", () => {
    const texts = [
      "",
      "[1,]",
      "[01]",
      "[1.]",
      "[-]",
      "['a']",
      '["\t"]',
      '["\\q"]',
      "[1] 2",
      "[/**/]",
      "[\u00a0]",
    ];
    for (const text of texts) assert.throws(() => readJson(text), { isSyntaxError: true }, text);
  });

  it("names the line of an error, and does not quote the text", () => {
    assert.throws(() => readJson('{\n"a": 1\n"b": 2}', 10), { message: "line 12: comma expected" });
    assert.throws(() => readJson("[s3cret]"), { message: "line 1: invalid symbol" });
  });

  it("rejects a repeated name when it converts to an object", () => {
    assert.throws(
      () => plainValue(readJson('{"a": 1,\n"a": 2}'), Number),
      /line 2: the field "a" appears twice/,
    );
  });

  it("accepts nesting up to the limit, and rejects more", () => {
    const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);
    assert.equal(readJson(nested(limits.documentDepthMax)).kind, "list");
    for (const depth of [limits.documentDepthMax + 1, 1_000_000])
      assert.throws(() => readJson(nested(depth)), /nested deeper than the limit of 512 levels/);
  });
});
