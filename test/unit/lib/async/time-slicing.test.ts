import assert from "node:assert/strict";
import { runSliced, runSync, type Steps } from "../../../../src/lib/async/time-slicing.ts";

function* counted(bites: number, seen: string[]): Steps<string> {
  for (let bite = 1; bite <= bites; bite++) {
    if (bite > 1) yield;
    seen.push(`bite ${bite}`);
  }
  return "done";
}

describe("Steps", () => {
  it("run to their end at once, or with a turn between two of them", async () => {
    const seen: string[] = [];
    assert.equal(runSync(counted(2, seen)), "done");
    const later = runSliced(counted(3, seen), async () => void seen.push("turn"));
    assert.equal(await later, "done");
    assert.deepEqual(seen.slice(2), ["bite 1", "turn", "bite 2", "turn", "bite 3"]);
  });

  it("need no promise when there is one bite, and throw at once what that throws", async () => {
    const noTurn = (): never => assert.fail("there is nothing to wait for");
    assert.equal(runSliced(counted(1, []), noTurn), "done");
    function* failing(afterBites: number): Steps<void> {
      for (let bite = 0; bite < afterBites; bite++) yield;
      throw new Error("no");
    }
    assert.throws(() => runSliced(failing(0), noTurn), /no/);
    await assert.rejects(async () => runSliced(failing(1), async () => {}), /no/);
  });
});
