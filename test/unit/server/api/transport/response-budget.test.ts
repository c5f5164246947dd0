import assert from "node:assert/strict";
import { ResponseBudget } from "../../../../../src/server/api/transport/response-budget.ts";

describe("Answers that nobody has read yet", () => {
  it("keep others waiting only while they take all that they may", async () => {
    const unread = new ResponseBudget(100);
    await unread.waitForCapacity();
    unread.add(60);
    assert.deepEqual([unread.isHalfFull, unread.isFull], [true, false]);
    unread.add(60);
    let hasRoom = false;
    const room = unread.waitForCapacity().then(() => {
      hasRoom = true;
    });
    unread.add(-20);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(hasRoom, false);
    unread.add(-1);
    await room;
  });
});
