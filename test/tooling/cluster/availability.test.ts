import assert from "node:assert/strict";
import { OutageMeter, quorumMembers } from "../../e2e/client-faults/availability.ts";

describe("OutageMeter", () => {
  it("reports each outage above the limit once, with its last failure", () => {
    const meter = new OutageMeter();
    meter.sample(0, true);
    meter.recordFailure(new Error("no leader"));
    for (const nowMs of [11_000, 15_000]) meter.sample(nowMs, true);
    meter.recordSuccess(15_000);
    meter.sample(25_000, true);
    meter.recordSuccess(25_000);
    meter.sample(36_000, true);
    assert.deepEqual(meter.excessiveOutages, [
      { fromMs: 0, durationMs: 15_000, failure: "no leader" },
      { fromMs: 25_000, durationMs: 11_000, failure: "none" },
    ]);
  });

  it("measures from the time at which a quorum was last out of reach, even if older data arrives later", () => {
    const meter = new OutageMeter();
    meter.sample(0, true);
    meter.sample(20_000, false);
    meter.recordSuccess(1_000);
    meter.sample(23_000, true);
    assert.equal(meter.longestMs, 3_000);
  });
});

describe("quorumMembers", () => {
  const isLinked = (from: string): boolean => from !== "a";

  it("omits a member whose messages do not arrive", () => {
    assert.deepEqual(quorumMembers({ running: ["a", "b", "c"], memberCount: 3, isLinked }), ["b", "c"]);
  });

  it("returns no member if one is isolated and another is down", () => {
    assert.deepEqual(quorumMembers({ running: ["a", "b"], memberCount: 3, isLinked }), []);
  });
});
