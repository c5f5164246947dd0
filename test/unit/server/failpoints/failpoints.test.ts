import assert from "node:assert/strict";
import { failpointNames } from "../../../../src/server/failpoints/failpoints.ts";
import { createFailpoints } from "./fake-failpoints.ts";

describe("Failpoints", () => {
  it("has no effect before a failpoint is set or after it is removed", () => {
    const { failpoints } = createFailpoints();
    for (const name of failpointNames) assert.equal(failpoints.trigger(name), undefined);
    failpoints.set("raftBeforeSave", 'return("no")');
    assert.throws(() => failpoints.trigger("raftBeforeSave"), /^Error: no$/);
    assert.deepEqual(
      failpoints.list().filter(([, text]) => text !== ""),
      [["raftBeforeSave", 'return("no")']],
    );
    failpoints.remove("raftBeforeSave");
    assert.equal(failpoints.trigger("raftBeforeSave"), undefined);
  });

  it("delays the caller for sleep and crashes immediately for panic", async () => {
    const { failpoints, clock, crashes } = createFailpoints();
    failpoints.setAll('raftAfterSave=sleep("3s");defragBeforeCopy=panic;');
    let isThrough = false;
    const passing = failpoints.trigger("raftAfterSave")!.then(() => {
      isThrough = true;
    });
    clock.advance(2_999);
    await Promise.resolve();
    assert.equal(isThrough, false);
    clock.advance(1);
    await passing;
    assert.equal(crashes(), 0);
    void failpoints.trigger("defragBeforeCopy");
    assert.equal(crashes(), 1);
  });

  it("rejects unknown failpoint names", () => {
    const { failpoints } = createFailpoints();
    assert.throws(() => failpoints.set("nowhere", "panic"), /unknown failpoint "nowhere"/);
    assert.throws(() => failpoints.remove("nowhere"), RangeError);
    assert.throws(() => failpoints.setAll("panic"), RangeError);
  });
});
