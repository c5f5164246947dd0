/** Checks the parsers for times and revision ranges. */

import assert from "node:assert/strict";
import { parseLocalTime, parseRevisionRange, parseTime } from "../../../../../src/tools/cli/input/points.ts";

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

  it("parseLocalTime reads a time without a zone in the host's zone, unless daylight saving time skips or repeats it", () => {
    const zone = process.env["TZ"];
    process.env["TZ"] = "Europe/Berlin";
    try {
      const parsed = (text: string) => parseLocalTime(text, "--at").toISOString();
      assert.equal(parsed("2026-12-24 09:30"), "2026-12-24T08:30:00.000Z");
      assert.equal(parsed("2026-03-29T03:00:01.5"), "2026-03-29T01:00:01.500Z");
      assert.equal(parsed("2026-12-24 09:30Z"), "2026-12-24T09:30:00.000Z");
      assert.throws(() => parsed("2026-03-29 02:30"), /does not exist/);
      assert.throws(() => parsed("2026-10-25 02:30"), /occurs twice/);
      assert.throws(() => parsed("2026-02-30 09:30"), /not a valid time/);
    } finally {
      if (zone === undefined) delete process.env["TZ"];
      else process.env["TZ"] = zone;
    }
  });

  it("parseRevisionRange accepts an open end, and rejects revision 0, which would mean the present", () => {
    assert.deepEqual(parseRevisionRange("3..7", "--rev"), { from: 3, to: 7 });
    assert.deepEqual(parseRevisionRange("3..", "--rev"), { from: 3, to: undefined });
    for (const text of ["0..5", "5..0", "..5", "1...5", "-1"])
      assert.throws(() => parseRevisionRange(text, "--rev"), { name: "UsageError" }, text);
  });
});
