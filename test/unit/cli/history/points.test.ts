/** Checks the parsers for times and revision ranges. */

import assert from "node:assert/strict";
import { parseRevisionRange, parseTime } from "../../../../src/cli/history/points.ts";

describe("times and revisions as arguments", () => {
  it("parseTime accepts a duration followed by ago, and RFC 3339 times in any zone", () => {
    const noonMs = Date.UTC(2026, 0, 31, 12);
    assert.equal(parseTime("1h30m ago", "--at", noonMs).toISOString(), "2026-01-31T10:30:00.000Z");
    for (const text of ["2026-01-31T12:00:00Z", "2026-01-31t12:00:00.000000z", "2026-02-01 01:00:00+13:00"])
      assert.equal(parseTime(text, "--at").getTime(), noonMs, text);
  });

  it("parseTime rejects times that are ambiguous or do not exist", () => {
    for (const text of ["", "4711", "soon ago", "2026-01-31", "2026-01-31T12:00:00", "2026-02-30T12:00:00Z"])
      assert.throws(() => parseTime(text, "--at"), { name: "UsageError" }, text);
  });

  it("parseTime takes a plain duration as that long ago", () => {
    const [earliestMs, sinceMs] = [Date.now() - 3_600_000, parseTime("1h", "--since").getTime()];
    assert.ok(earliestMs <= sinceMs && sinceMs <= Date.now() - 3_600_000);
  });

  it("parseRevisionRange accepts an open end, and rejects revision 0, which would mean the present", () => {
    assert.deepEqual(parseRevisionRange("3..7", "--rev"), { from: 3, to: 7 });
    assert.deepEqual(parseRevisionRange("3..", "--rev"), { from: 3, to: undefined });
    for (const text of ["0..5", "5..0", "..5", "1...5", "-1"])
      assert.throws(() => parseRevisionRange(text, "--rev"), { name: "UsageError" }, text);
  });
});
