import assert from "node:assert/strict";
import { FairQueue } from "../../../../../src/server/api/credentials/passwords.ts";

/** An item's first two characters are its path. */
const pathOf = (item: string): string[] => [...item.slice(0, 2)];

function queueOf(items: string): FairQueue<string> {
  const queue = new FairQueue<string>();
  for (const item of items.split(" ")) queue.add(pathOf(item), item);
  return queue;
}

function drain(queue: FairQueue<string>, endsTurns: boolean): string {
  const taken: string[] = [];
  for (let item = queue.take(); item !== undefined; item = queue.take()) {
    taken.push(item);
    if (endsTurns) queue.endTurn(pathOf(item));
  }
  return taken.join(" ");
}

describe("FairQueue (a round-robin queue over nested groups)", () => {
  it("takes items from groups and their subgroups in turn, and keeps the order within a subgroup", () => {
    assert.equal(drain(queueOf("ax1 ax2 ax3 ay1 bx1 bx2"), true), "ax1 bx1 ay1 bx2 ax2 ax3");
  });

  it("keeps taking items from the same group until endTurn() moves on to the next group", () => {
    assert.equal(drain(queueOf("ax1 bx1 ay1 ax2"), false), "ax1 ax2 ay1 bx1");
  });

  it("skips a group whose items were all removed", () => {
    const queue = queueOf("ax1 ay1 bx1 bx2");
    assert.deepEqual(
      queue.remove((item) => item.endsWith("1")),
      ["ax1", "ay1", "bx1"],
    );
    assert.equal(drain(queue, true), "bx2");
  });
});
