import assert from "node:assert/strict";
import { HistoryTally } from "../../../src/commands/du.ts";
import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";

describe("HistoryTally", () => {
  const levels = { prefix: EMPTY, separator: "/", depth: 1 };

  it("ranks many small changes above a larger one if they count more towards the storage quota", () => {
    const tally = new HistoryTally(levels);
    for (let i = 0; i < 10; i++) tally.add(fromUtf8("small/a"), 1);
    tally.add(fromUtf8("large/a"), 1_000);
    assert.deepEqual(
      tally.rows().map(({ prefix }) => prefix),
      ["large/", "small/", ""],
    );
    assert.equal(tally.isTruncated, false);
  });

  it("keeps the largest rows and an exact total if the rows exceed its memory", () => {
    const tally = new HistoryTally(levels, 2_000);
    for (let i = 1_000; i < 2_000; i++) {
      tally.add(fromUtf8("hot/a"), 5);
      tally.add(fromUtf8(`k${i}`), 5);
    }
    assert.ok(tally.isTruncated && tally.rows().length < 16);
    assert.deepEqual(tally.rows().slice(-2), [
      { prefix: "hot/", changes: 1_000, bytes: 10_000 },
      { prefix: "", changes: 2_000, bytes: 20_000 },
    ]);
  });
});
