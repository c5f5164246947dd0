import { strict as assert } from "node:assert";
import { HistoryPin, leaveHistoryPin } from "../../../../src/server/watch/history-pin.ts";

describe("HistoryPin", () => {
  it("stops delaying a compaction once everything that needed the old revisions has released the pin", () => {
    let ends = 0;
    const pin = new HistoryPin(5, () => ends++);
    const watchers: { pin: HistoryPin | undefined }[] = [{ pin: undefined }, { pin: undefined }];
    for (const watcher of watchers) pin.take(watcher);
    pin.take(watchers[0]!);
    pin.release();
    leaveHistoryPin(watchers[0]!);
    leaveHistoryPin(watchers[0]!);
    assert.equal(ends, 0);
    new HistoryPin(6, () => {}).take(watchers[1]!);
    assert.equal(ends, 1);
  });
});
