import assert from "node:assert/strict";
import { runSliced, runSync, type Steps } from "../../../../src/server/util/time-slicing.ts";

function* counted(slices: number, seen: string[]): Steps<string> {
  for (let slice = 1; slice <= slices; slice++) {
    if (slice > 1) yield;
    seen.push(`slice ${slice}`);
  }
  return "done";
}

describe("Running a generator to completion", () => {
  it("returns the generator's result, either without pausing (runSync) or with a pause at each yield (runSliced)", async () => {
    const seen: string[] = [];
    assert.equal(runSync(counted(2, seen)), "done");
    const later = runSliced(counted(3, seen), async () => void seen.push("yield"));
    assert.equal(await later, "done");
    assert.deepEqual(seen.slice(2), ["slice 1", "yield", "slice 2", "yield", "slice 3"]);
  });

  it("finishes synchronously in runSliced if the generator never yields", async () => {
    const noYield = (): never => assert.fail("the callback must not be called");
    assert.equal(runSliced(counted(1, []), noYield), "done");
    function* failing(afterSlices: number): Steps<void> {
      for (let slice = 0; slice < afterSlices; slice++) yield;
      throw new Error("no");
    }
    assert.throws(() => runSliced(failing(0), noYield), /no/);
    await assert.rejects(async () => runSliced(failing(1), async () => {}), /no/);
  });
});
