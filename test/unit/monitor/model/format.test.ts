import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fitLine, lineWidth, spread, textWidth, toWidth } from "../../../../src/cli/tui/styled-line.ts";
import {
  bar,
  formatAge,
  formatClock,
  formatCount,
  formatMs,
  formatRate,
  formatShortCount,
  plainText,
  sparkline,
} from "../../../../src/monitor/model/format.ts";
import { startWallMs } from "../../cli/tui/samples.ts";

describe("number formatting", () => {
  it("formats counts, rates, durations and times compactly", () => {
    assert.equal(formatCount(2_901_337), "2,901,337");
    assert.deepEqual([0, 99_999, 291_333, 999_999, 12_345_678, 123_456_789].map(formatShortCount), [
      "0",
      "99,999",
      "291k",
      "1.0M",
      "12.3M",
      "123M",
    ]);
    assert.deepEqual([0, 0.42, 9.96, 1_204.4].map(formatRate), ["0", "0.4", "10", "1,204"]);
    assert.deepEqual([0.41, 9.96, 48.2, 999.6, 1_234].map(formatMs), [
      "0.4 ms",
      "10 ms",
      "48 ms",
      "1.0 s",
      "1.2 s",
    ]);
    assert.deepEqual([0, 99_000, 180_000, 7_200_000].map(formatAge), ["0 s", "99 s", "3 min", "2 h"]);
    assert.equal(formatClock(startWallMs), "16:24:07");
  });

  it("draws sparklines scaled to the maximum, with blanks for missing values", () => {
    assert.equal(sparkline([0, 1, 4, 8], 4), "▁▁▄█");
    assert.equal(sparkline([8, undefined, 8], 5), "  █ █");
    assert.equal(sparkline([0, 0], 2), "▁▁");
    assert.equal(sparkline([1, 2, 3], 2), "▆█");
    assert.equal(sparkline([], 0), "");
  });

  it("fills a progress bar in proportion, clamped between empty and full", () => {
    assert.deepEqual(
      [0, 0.2, 1, 7, -1].map((share) => bar(share, 5)),
      ["░░░░░", "█░░░░", "█████", "█████", "░░░░░"],
    );
  });
});

describe("text formatting", () => {
  it("replaces control characters in untrusted text", () => {
    assert.equal(plainText("a\u001b[2Jb\nc\u202ed\u009be"), "a?[2Jb?c?d?e");
  });

  it("counts wide characters as two columns and combining characters as none", () => {
    assert.deepEqual(["n1", "日本", "e\u0301", "● ▸ █ ✖", "🙂"].map(textWidth), [2, 4, 1, 7, 2]);
  });

  it("fits any text to exactly the given number of columns", async () => {
    const text = fc.string({ unit: "grapheme", maxLength: 40 }).map(plainText);
    await fc.assert(
      fc.property(
        text,
        fc.nat(50),
        fc.constantFrom("left" as const, "right" as const),
        (word, width, align) => {
          assert.equal(textWidth(toWidth(word, width, align)), width);
        },
      ),
    );
    await fc.assert(
      fc.property(fc.array(text, { maxLength: 5 }), fc.nat(80), (words, width) => {
        const line = words.map((word) => ({ text: word }));
        assert.equal(lineWidth(fitLine(line, width)), width);
        assert.equal(lineWidth(spread(line, [{ text: "16:24:07" }], width)), width);
      }),
    );
  });

  it("truncates long text with an ellipsis", () => {
    assert.equal(toWidth("unreachable", 6), "unrea…");
    assert.equal(toWidth("日本語", 4), "日… ");
  });
});
