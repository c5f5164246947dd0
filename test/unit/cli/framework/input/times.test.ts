import assert from "node:assert/strict";
import {
  isRelativeTime,
  parseEndTime,
  parsePastTime,
  parseTime,
} from "../../../../../src/cli/framework/input/times.ts";
import { timeText } from "../../../../../src/cli/framework/output/stamp-text.ts";
import { formatLocalTime } from "../../../../../src/lib/text/format.ts";
import { formatAge, formatClock } from "../../../../../src/monitor/model/format.ts";
import { formatTimestamp } from "../../../../../src/server/logging/timestamp.ts";

describe("Times as arguments", () => {
  const zone = process.env["TZ"];
  before(() => {
    process.env["TZ"] = "Europe/Berlin";
  });
  after(() => {
    if (zone === undefined) delete process.env["TZ"];
    else process.env["TZ"] = zone;
  });

  // In Berlin, it is 00:30 on February 1.
  const nowMs = Date.parse("2026-01-31T23:30:00Z");
  const start = (text: string) => parseTime(text, "--since", nowMs).toISOString();
  const end = (text: string) => parseEndTime(text, "--until", nowMs).toISOString();

  it("counts a duration back from now, at either end of a period", () => {
    for (const text of [
      "90m",
      "1h 30m",
      "90 minutes ago",
      "1 Hour 30 min ago",
      "1h30m ago",
      "1.5h",
      `${formatAge(5_400_000)} ago`,
    ])
      assert.deepEqual([start(text), end(text)], Array(2).fill("2026-01-31T22:00:00.000Z"), text);
    assert.equal(start("now"), "2026-01-31T23:30:00.000Z");
    assert.equal(start("an hour ago"), "2026-01-31T22:30:00.000Z");
    assert.equal(start("1 day ago"), "2026-01-30T23:30:00.000Z");
    assert.equal(start("1w"), "2026-01-24T23:30:00.000Z");
  });

  it("treats a time as relative unless it has a date", () => {
    const relative = [
      "10m",
      "now",
      "2 hours ago",
      "2pm",
      "2pm UTC",
      "1h 5m ago",
      "14:00",
      "14:00:05Z",
      "Today",
      "yesterday 16:32",
    ];
    const dated = [
      "2026-01-31",
      "2026-01-31 09:00",
      "@1769850000",
      "Sat Jan 31 09:00:00 UTC 2026",
      "20260131T090000Z",
      "no later than 2026-01-31T09:00:00Z",
    ];
    assert.deepEqual([...relative, ...dated].filter(isRelativeTime), relative);
  });

  it("starts an age of a minute or more at a whole second", () => {
    const starts = ["5s", "10m"].map((text) => parseTime(text, "--since", nowMs + 250).toISOString());
    assert.deepEqual(starts, ["2026-01-31T23:29:55.250Z", "2026-01-31T23:20:00.000Z"]);
  });

  it("covers the whole day, minute or second that a text names, in the host's zone unless the text has one", () => {
    for (const [text, first, last] of [
      ["today", "01-31T23:00:00.000", "02-01T22:59:59.999"],
      ["yesterday", "01-30T23:00:00.000", "01-31T22:59:59.999"],
      ["2026-03-29", "03-28T23:00:00.000", "03-29T21:59:59.999"],
      ["0:10", "01-31T23:10:00.000", "01-31T23:10:59.999"],
      ["12am", "01-31T23:00:00.000", "01-31T23:00:59.999"],
      ["yesterday at 2pm", "01-31T13:00:00.000", "01-31T13:00:59.999"],
      ["yesterday 12:05 PM", "01-31T11:05:00.000", "01-31T11:05:59.999"],
      ["31 January 2026", "01-30T23:00:00.000", "01-31T22:59:59.999"],
      ["today 00:00:00", "01-31T23:00:00.000", "01-31T23:00:00.999"],
      ["Yesterday 16:32:20", "01-31T15:32:20.000", "01-31T15:32:20.999"],
      ["2026-03-29T03:00:01.5", "03-29T01:00:01.500", "03-29T01:00:01.599"],
      ["2026-12-24 09:30 UTC", "12-24T09:30:00.000", "12-24T09:30:59.999"],
      ["2026-02-01 01:00:00+13:00", "01-31T12:00:00.000", "01-31T12:00:00.999"],
      ["2026-01-31t12:00:00.000000z", "01-31T12:00:00.000", "01-31T12:00:00.000"],
      ["20260131T120000Z", "01-31T12:00:00.000", "01-31T12:00:00.999"],
    ] as const)
      assert.deepEqual([start(text), end(text)], [`2026-${first}Z`, `2026-${last}Z`], text);
  });

  it("reads the times that other programs print", () => {
    for (const text of [
      "2026-01-05 14:00:07 +0000 UTC",
      "2026-01-05 15:00:07.000000001 +0100 CET m=+0.000012",
      "2026-01-05 17:00:07 +0300 +03",
      "2026-01-05 15:00:07+01",
      "2026-01-05T15:00:07,000000000+01:00",
      "Mon Jan  5 14:00:07 UTC 2026",
      "Mon Jan  5 11:00:07 PM JST 2026",
      "Mon  5 Jan 15:00:07 CET 2026",
      "Mon 05 Jan 2026 09:00:07 AM EST",
      "Mon Jan  5 11:00:07 -03 2026",
      "Mon Jan 5 19:30:07 2026 +0530",
      "Mon, 05 Jan 2026 14:00:07 GMT",
      "Mon Jan 05 2026 06:00:07 GMT-0800 (Pacific Standard Time)",
      "January 5, 2026 at 3:00:07\u202fPM",
      "@1767621607",
    ])
      assert.equal(start(text), "2026-01-05T14:00:07.000Z", text);
  });

  it("follows any TZ that Node follows, and reads an ambiguous abbreviation only as the host's zone", () => {
    try {
      for (const [name, text, expected] of [
        ["JST-9", "2026-01-05 09:00", "00:00"],
        ["", "2026-01-05 09:00", "09:00"],
        ["Asia/Shanghai", "Mon Jan  5 09:00:00 CST 2026", "01:00"],
        ["America/Chicago", "Mon Jan  5 09:00:00 CST 2026", "15:00"],
      ] as const) {
        process.env["TZ"] = name;
        assert.equal(start(text), `2026-01-05T${expected}:00.000Z`, name);
      }
    } finally {
      process.env["TZ"] = "Europe/Berlin";
    }
    assert.throws(() => start("Mon Jan  5 09:00:00 CST 2026"), /several time zones/);
  });

  it("selects a change if its printed time is both ends of the period", () => {
    const time = "2026-01-31T23:12:20.345Z";
    const timeMs = Date.parse(time);
    for (const text of [
      time,
      timeText({ time }),
      timeText({ time, isTimeUpperBound: true }),
      formatClock(timeMs),
      formatLocalTime(new Date(time)),
      formatTimestamp(timeMs, -330),
    ])
      assert.ok(start(text) <= time && time <= end(text), text);
  });

  it("rejects a text that is no time, or may be a revision", () => {
    for (const text of [
      "",
      "4711",
      "soon ago",
      "1M",
      "25:00",
      "0",
      "13pm",
      "1 month ago",
      "@1769850000000",
      "Feb 30 2026",
      "Foo 3 2026",
      "2026-01-31 09:00 XYZ",
      "today x",
      "2026-13-01",
      "2026-02-30T12:00:00Z",
    ])
      assert.throws(() => start(text), { name: "UsageError", message: /--since is not a valid time/ }, text);
  });

  it("rejects a local time that daylight saving time skips or repeats", () => {
    assert.throws(() => start("2026-03-29 02:30"), /does not exist/);
    assert.throws(() => start("2026-10-25 02:30"), /occurs twice/);
  });

  it("rejects a time of the past that is more than five minutes in the future", () => {
    assert.equal(parsePastTime("today 00:35", "--at", nowMs).toISOString(), "2026-01-31T23:35:00.000Z");
    assert.throws(() => parsePastTime("today 00:35:01", "--at", nowMs), {
      name: "UsageError",
      message: "--at is 2026-01-31T23:35:01.000Z, which is later than now",
    });
  });

  it("asks for the day if a time of day has not come yet", () => {
    assert.throws(() => end("23:50"), /later than now/);
    assert.equal(end("today 23:50"), "2026-02-01T22:50:59.999Z");
  });
});
