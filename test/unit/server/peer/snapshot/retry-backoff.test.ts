import assert from "node:assert/strict";
import { peerLimits } from "../../../../../src/server/peer/limits.ts";
import { RetryBackoff } from "../../../../../src/server/peer/snapshot/retry-backoff.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

function setUp() {
  const clock = new SimClock();
  const told: string[] = [];
  const tell = (name: string) => () => void told.push(name);
  return { clock, told, tell, pauses: new RetryBackoff(clock, peerLimits) };
}

describe("The pause before the next snapshot to a peer that could not keep one", () => {
  it("doubles from snapshotRetryMsMin to snapshotRetryMsMax, and begins anew once one was taken", () => {
    const { clock, told, tell, pauses } = setUp();
    const lengths: number[] = [];
    for (let i = 0; i < 8; i++) {
      const ms = pauses.begin(2n, tell(`${i}`));
      lengths.push(ms);
      clock.advance(ms - 1);
      assert.equal(told.length, i);
      clock.advance(1);
      assert.equal(told.length, i + 1);
    }
    assert.deepEqual(lengths, [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    pauses.reset(2n);
    assert.equal(pauses.begin(2n, tell("anew")), peerLimits.snapshotRetryMsMin);
  });

  it("holds back what raft sends meanwhile, to that peer alone", () => {
    const { clock, told, tell, pauses } = setUp();
    assert.equal(pauses.join(2n, tell("none")), false);
    pauses.begin(2n, tell("first"));
    assert.equal(pauses.join(2n, tell("second")), true);
    assert.equal(pauses.join(3n, tell("other")), false);
    clock.advance(peerLimits.snapshotRetryMsMin);
    assert.deepEqual(told, ["first", "second"]);
    assert.equal(pauses.join(2n, tell("third")), false);
  });

  it("ends, and is told once, when the peer leaves or this member closes", () => {
    const { clock, told, tell, pauses } = setUp();
    pauses.begin(2n, tell("left"));
    pauses.reset(2n);
    assert.deepEqual(told, [], "not in the same call");
    clock.runDeferred();
    pauses.begin(3n, tell("open"));
    pauses.close();
    pauses.begin(4n, tell("late"));
    clock.advance(peerLimits.snapshotRetryMsMax);
    assert.deepEqual(told, ["left", "open", "late"]);
  });
});
