import assert from "node:assert/strict";
import { parseRetention } from "../../../src/history/change-files/index.ts";
import { parseDuration } from "../../../src/lib/settings.ts";

describe("parseDuration", () => {
  it("accepts short and spelled-out units, as a retention does", () => {
    for (const [seconds, ...texts] of [
      [300, "5m", "5min", "5 mins", "5 Minutes"],
      [5_400, "1h 30m", "1.5 hours", "1 hr, 30 min", "1 hour and 30 minutes"],
      [604_800, "1w", "7d", "7 days", "1 week", "168H"],
      [0.5, "500ms", ".5 sec", "500 milliseconds"],
    ] as const) {
      for (const text of texts)
        assert.deepEqual(
          [parseDuration(text), parseRetention(text, "--x")],
          Array(2).fill(seconds * 1_000),
          text,
        );
    }
  });

  it("rejects a text that it could read only in part, or in two ways", () => {
    for (const text of [
      "1M",
      "1 month",
      "1y",
      "1,5h",
      "1h30",
      "1:30",
      "5s later",
      "in 5s",
      "1e3s",
      "1h-5m",
      "1.2.3",
    ])
      assert.throws(() => parseDuration(text), { name: "UsageError" }, text);
  });

  it("never rounds a retention down to 0, which deletes the change log", () => {
    assert.equal(parseRetention("1us", "--x"), 1);
  });
});
