/** Tests how the web console displays and edits bytes: escapes, drafts, pages and diffs. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeUtf8, percentDecode, percentEncode } from "../../../../../src/web-console/keys/model/bytes.ts";
import { fromDraft, initialDraft, toDraft } from "../../../../../src/web-console/keys/model/draft.ts";
import { escapeKey, parseEscaped } from "../../../../../src/web-console/keys/model/escapes.ts";
import {
  diffValues,
  PAGE_CHARACTERS_MAX,
  PAGE_LINES_MAX,
  type Pages,
  valuePages,
} from "../../../../../src/web-console/keys/model/lines.ts";
import {
  PART_LENGTH_MAX,
  PART_LINE_LENGTH_MAX,
  splitIntoParts,
} from "../../../../../src/web-console/keys/model/parts.ts";

const piece = fc.oneof(
  fc.integer({ min: 0, max: 255 }).map((byte) => String.fromCharCode(byte)),
  fc.string({ unit: "binary", maxLength: 2 }).map(encodeUtf8),
  fc.constantFrom(
    "\r\n",
    "\n",
    "\r",
    " ",
    "\\",
    "\\x41",
    "%41",
    "+",
    "\xef\xbb\xbf",
    "\xed\xb2\x80",
    "\xc0\x80",
  ),
);
const bytes = fc.array(piece).map((pieces) => pieces.join(""));
const allPages = (pages: Pages) => Array.from({ length: pages.count }, (_, index) => pages.page(index));

describe("The web console's notation for keys", () => {
  it("converts any key to visible text or to a URL, and back to the same bytes", async () => {
    await fc.assert(
      fc.property(bytes, (key) => {
        assert.doesNotMatch(escapeKey(key), /\p{C}|^\s|\s$/u);
        assert.equal(parseEscaped(escapeKey(key)), key);
        assert.equal(percentDecode(percentEncode(key)), key);
      }),
      { numRuns: 1_000 },
    );
  });

  it("escapes only what is invisible or ambiguous", () => {
    const keys = ["größe/日本 語", "a\u202eb", "a\u00a0b", "e\u0301", "a\\n", "a "].map(encodeUtf8);
    assert.deepEqual(keys.map(escapeKey), [
      "größe/日本 語",
      "a\\u{202e}b",
      "a\\u{a0}b",
      "e\\u{301}",
      "a\\\\n",
      "a\\x20",
    ]);
  });

  it("keeps the hidden characters of an emoji sequence or a Persian word, and escapes those without an effect", () => {
    for (const key of [
      "👩\u200d👩\u200d👧",
      "❤\ufe0f",
      "1\ufe0f\u20e3",
      "🧑🏽\u200d💻",
      "🏳\ufe0f\u200d🌈",
      "می\u200cخواهم",
    ])
      assert.equal(escapeKey(encodeUtf8(key)), key);
    const disguised = [
      "😀\u200d😀",
      "😀\ufe0f",
      "1\ufe0f",
      "❤\ufe0f\ufe0f",
      "👩\u200d💻\u200d",
      "a\u200cb",
      "د\u200cب",
      "😀\u{e0061}",
    ];
    for (const key of disguised) assert.match(escapeKey(encodeUtf8(key)), /\\u\{/, key);
  });

  it("rejects invalid escape sequences and lone surrogates", () => {
    for (const text of ["\\", "\\q", "\\x4", "\\u{110000}", "\\u{d800}", "\ud800"])
      assert.equal(parseEscaped(text), undefined, text);
  });
});

describe("The web console's editor", () => {
  it("keeps every byte in each notation that it offers for a value", async () => {
    await fc.assert(
      fc.property(bytes, (value) => {
        for (const draft of [
          initialDraft(value),
          toDraft(value, "text"),
          toDraft(value, "escaped"),
          toDraft(value, "hex"),
        ]) {
          if (draft === undefined) continue;
          assert.doesNotMatch(draft.text, /\r/, "a textarea would replace it");
          assert.equal(fromDraft(draft), value);
        }
      }),
      { numRuns: 1_000 },
    );
  });

  it("indents JSON for editing only if removing the white space restores it exactly", async () => {
    await fc.assert(
      fc.property(fc.json({ stringUnit: "binary" }), (json) => {
        const value = encodeUtf8(`[${json},1.0,"a \\" b"]`);
        assert.equal(fromDraft(toDraft(value, "json")!), value);
      }),
    );
    assert.equal(initialDraft('{"a":1}').text, '{\n  "a": 1\n}');
    assert.equal(initialDraft('{"a": 1}').notation, "text");
  });

  it("divides a large text into bounded parts without losing or splitting a character", () => {
    const texts = [
      "line\n".repeat(40_000),
      `a${"😀".repeat(60_000)}\nend`,
      `${"line\n".repeat(13_000)}${"x".repeat(30_000)}\n`.repeat(3),
    ];
    for (const text of texts) {
      const parts = splitIntoParts(text);
      assert.equal(parts.join(""), text);
      for (const part of parts) {
        assert.ok(part !== "" && part.length <= PART_LENGTH_MAX && !/\p{Cs}/u.test(part));
        assert.ok(part.split("\n").every(({ length }) => length <= PART_LINE_LENGTH_MAX));
      }
    }
    for (const text of ["", "\n", "line\n".repeat(10_000)]) assert.deepEqual(splitIntoParts(text), [text]);
  });

  it("does not offer plain text for mixed line endings", () => {
    assert.deepEqual(initialDraft("a\r\nb\n"), { notation: "escaped", text: "a\\r\nb\n" });
  });

  it("rejects hexadecimal text with half a byte", () => {
    for (const text of ["abc", "a b", "0g"])
      assert.equal(fromDraft({ notation: "hex", text }), undefined, text);
  });
});

describe("The web console's value and diff viewers", () => {
  it("divide a large value into bounded pages without losing or splitting a character", () => {
    for (const text of [
      "line\n".repeat(1_700),
      `a${"😀".repeat(60_000)}\nend`,
      `${"x".repeat(30_000)}\n`.repeat(5),
    ]) {
      const pages = allPages(valuePages(encodeUtf8(text), "text", 16));
      const texts = pages.map((lines) => lines.map((line) => line.text).join(""));
      assert.ok(pages.every(({ length }) => length <= PAGE_LINES_MAX));
      assert.ok(texts.every((page) => page.length <= 2 * PAGE_CHARACTERS_MAX && !/\p{Cs}/u.test(page)));
      assert.equal(texts.join(""), text.replaceAll("\n", ""));
    }
  });

  it("show a difference for any two different values", () => {
    const pairs = [
      ['{"a":1}', '{"a": 1}'],
      ["a", "a\n"],
      ["a\n", "a\r\n"],
      ["", "\n"],
      ["\xff", "\xfe"],
    ] as const;
    for (const [before, after] of pairs)
      assert.ok(diffValues(before, after, 8).added > 0, JSON.stringify(after));
  });
});
