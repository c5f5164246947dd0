import assert from "node:assert/strict";
import { formatLogSize, formatReach, undoReachOf } from "../../../../src/monitor/index.ts";
import { metrics } from "../../cli/tui/samples.ts";

const DAY_MS = 86_400_000;

function member(undoOldestRevision: number, day: number, changeLogBytes?: number) {
  const changeLogRetentionSeconds = changeLogBytes === undefined ? 0 : 60;
  const undoOldestSeconds = (day * DAY_MS) / 1_000;
  return metrics({ undoOldestRevision, undoOldestSeconds, changeLogBytes, changeLogRetentionSeconds });
}

/** Returns the texts of the reach and the size on day 40. */
function textsOf(...members: Parameters<typeof undoReachOf>[0]) {
  const reach = undoReachOf(members);
  return reach && [formatReach(reach, 40 * DAY_MS), formatLogSize(reach)];
}

describe("undoReachOf", () => {
  it("returns the shortest reach and the largest log of the members", () => {
    assert.deepEqual(textsOf(member(5, 10, 900), member(70, 28, 300), undefined), ["12 d", "900 B"]);
  });

  it("says why the reach is short", () => {
    const lossy = { ...member(70, 28, 300), changeLogGaps: 1 };
    assert.equal(textsOf(lossy)?.[0], "12 d (gap)");
    assert.equal(textsOf({ ...lossy, changeLogCutShort: 1 })?.[0], "12 d (full)");
  });

  it("returns undefined if no member reports a reach", () => {
    assert.equal(textsOf(metrics(), undefined), undefined);
  });

  it("describes a reach without a time, and a log that is off", () => {
    assert.deepEqual(textsOf(member(1, 0, 0)), ["all", "0 B"]);
    assert.deepEqual(textsOf(member(70, 0)), ["rev 70", "off"]);
  });
});
