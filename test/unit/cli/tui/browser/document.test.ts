import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  type Document,
  diffDocument,
  hexDocument,
  jsonDocument,
  textDocument,
} from "../../../../../src/cli/tui/browser/document.ts";
import { plain, type StyledLine, textWidth, wrapLine } from "../../../../../src/cli/tui/styled-line.ts";
import { indentJson } from "../../../../../src/lib/text/indent-json.ts";

const textOf = (line: StyledLine): string => line.map(({ text }) => text).join("");
const rowsOf = (document: Document): string[] =>
  Array.from({ length: document.rowCount }, (_, at) => textOf(document.row(at)));

describe("The display formats for values in the interactive key browser", () => {
  it("fit the width and contain no control characters, for any value", async () => {
    const value = fc.oneof(fc.uint8Array(), fc.string({ unit: "binary" }), fc.string({ unit: "grapheme" }));
    await fc.assert(
      fc.property(value, fc.integer({ min: 20, max: 90 }), (input, width) => {
        const bytes = Buffer.from(input as string);
        const json = Buffer.from(JSON.stringify({ [bytes.toString()]: 1 }));
        const documents = [textDocument(bytes, width), hexDocument(bytes, width), jsonDocument(json, width)];
        for (const row of [...documents, diffDocument(json, bytes, width)].flatMap(rowsOf)) {
          assert.ok(textWidth(row) <= width, row);
          assert.doesNotMatch(row, /[\p{Cc}\p{Cf}]/u);
        }
      }),
    );
  });

  it("wrap wide characters without losing any", () => {
    assert.deepEqual(rowsOf(textDocument(Buffer.from("日本語✅𠀀a"), 5)), ["日本", "語✅", "𠀀a"]);
  });

  it("indent JSON like JSON.stringify, but keep numbers that a double cannot hold", async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
        assert.equal(indentJson(JSON.stringify(value, null, "\t")), JSON.stringify(value, null, 2));
      }),
    );
    assert.equal(indentJson("[12345678901234567890,1.0]"), "[\n  12345678901234567890,\n  1.0\n]");
  });

  it("show a change of JSON that affects only its white space", () => {
    const rows = rowsOf(diffDocument(Buffer.from("[1, 2]"), Buffer.from("[1,2]"), 40));
    assert.deepEqual(rows, ["@@ -1 +1 @@", "-[1, 2]", "+[1,2]"]);
  });
});

describe("Wrapping a line of text for the terminal", () => {
  it("keeps every character other than spaces, within the width", async () => {
    const words = fc.array(fc.string({ unit: fc.constantFrom("a", "語"), maxLength: 30 }));
    await fc.assert(
      fc.property(words, fc.integer({ min: 4, max: 40 }), fc.nat(14), (parts, width, indent) => {
        const rows = wrapLine(plain(parts.join(" ")), width, indent).map(textOf);
        assert.equal(rows.join("").replaceAll(" ", ""), parts.join(""));
        for (const row of rows) assert.ok(textWidth(row) <= width, row);
      }),
    );
  });
});
