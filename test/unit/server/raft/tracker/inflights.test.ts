import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Inflights } from "../../../../../src/server/raft/tracker/inflights.ts";

describe("Inflights (the leader's unacknowledged append messages)", () => {
  it("agrees with a simple array implementation when messages are added and acknowledged at random", async () => {
    const action = fc.record({ free: fc.boolean(), amount: fc.nat(100) });
    await fc.assert(
      fc.property(fc.array(action, { maxLength: 300, size: "max" }), (actions) => {
        const inflights = new Inflights(150, 5_000);
        let model: { index: number; bytes: number }[] = [];
        let last = 0;
        for (const { free, amount } of actions) {
          const bytes = () => model.reduce((sum, append) => sum + append.bytes, 0);
          if (free) {
            const index = (model[0]?.index ?? 0) + amount;
            inflights.freeThrough(index);
            model = model.filter((append) => append.index > index);
          } else if (!inflights.isFull) {
            last += 1 + (amount % 3);
            inflights.add(last, amount);
            model.push({ index: last, bytes: amount });
          }
          assert.equal(inflights.count, model.length);
          assert.equal(inflights.isFull, model.length >= 150 || bytes() >= 5_000);
        }
      }),
    );
  });

  it("becomes full at its message limit or byte limit, and lets the last message overshoot the byte limit", () => {
    const inflights = new Inflights(2, 100);
    inflights.add(1, 99);
    assert.equal(inflights.isFull, false);
    inflights.add(2, 1_000);
    assert.equal(inflights.isFull, true);
    assert.throws(() => inflights.add(3, 1), /limit on in-flight appends/);
    inflights.freeThrough(1);
    assert.deepEqual([inflights.count, inflights.isFull], [1, true], "the window must be full by size");
    inflights.freeThrough(2);
    inflights.add(3, 1);
    inflights.add(4, 1);
    assert.equal(inflights.isFull, true, "the window must be full by count");
    inflights.clear();
    assert.deepEqual([inflights.count, inflights.isFull], [0, false]);
  });

  it("frees only the in-flight append messages whose last entry is at or below the acknowledged index", () => {
    const inflights = new Inflights(300, Number.POSITIVE_INFINITY);
    for (let i = 1; i <= 200; i++) inflights.add(i * 10, 1);
    inflights.freeThrough(5);
    assert.equal(inflights.count, 200);
    inflights.freeThrough(1_005);
    assert.equal(inflights.count, 100);
    inflights.freeThrough(1_010);
    assert.equal(inflights.count, 99);
  });
});
