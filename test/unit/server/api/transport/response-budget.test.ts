import assert from "node:assert/strict";
import { ResponseBudget } from "../../../../../src/server/api/transport/response-budget.ts";

describe("ResponseBudget (the memory limit for unread responses)", () => {
  it("makes waitForCapacity() wait only while the limit is reached", async () => {
    const unread = new ResponseBudget(100);
    await unread.waitForCapacity();
    unread.add(60);
    assert.deepEqual([unread.isHalfFull, unread.isFull], [true, false]);
    unread.add(60);
    let hasCapacity = false;
    const waiting = unread.waitForCapacity().then(() => {
      hasCapacity = true;
    });
    unread.add(-20);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(hasCapacity, false);
    unread.add(-1);
    await waiting;
  });
});
