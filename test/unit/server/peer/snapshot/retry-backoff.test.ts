import assert from "node:assert/strict";
import { peerLimits } from "../../../../../src/server/peer/limits.ts";
import { RetryBackoff } from "../../../../../src/server/peer/snapshot/send-scheduler.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

function setUp() {
  const clock = new SimClock();
  const called: string[] = [];
  const callback = (name: string) => () => void called.push(name);
  return { clock, called, callback, backoff: new RetryBackoff(clock, peerLimits) };
}

describe("RetryBackoff (delays resending a snapshot to a peer)", () => {
  it("doubles the delay from snapshotRetryMsMin up to snapshotRetryMsMax until it is reset", () => {
    const { clock, called, callback, backoff } = setUp();
    const lengths: number[] = [];
    for (let i = 0; i < 8; i++) {
      const ms = backoff.begin(2n, callback(`${i}`));
      lengths.push(ms);
      clock.advance(ms - 1);
      assert.equal(called.length, i);
      clock.advance(1);
      assert.equal(called.length, i + 1);
    }
    assert.deepEqual(lengths, [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    backoff.reset(2n);
    assert.equal(backoff.begin(2n, callback("after reset")), peerLimits.snapshotRetryMsMin);
  });

  it("holds a callback until the current delay for its peer ends, without delaying other peers", () => {
    const { clock, called, callback, backoff } = setUp();
    assert.equal(backoff.join(2n, callback("none")), false);
    backoff.begin(2n, callback("first"));
    assert.equal(backoff.join(2n, callback("second")), true);
    assert.equal(backoff.join(3n, callback("other")), false);
    clock.advance(peerLimits.snapshotRetryMsMin);
    assert.deepEqual(called, ["first", "second"]);
    assert.equal(backoff.join(2n, callback("third")), false);
  });

  it("runs each waiting callback exactly once if the delay is cut short by reset() or close()", () => {
    const { clock, called, callback, backoff } = setUp();
    backoff.begin(2n, callback("left"));
    backoff.reset(2n);
    assert.deepEqual(called, [], "reset must not call the callback synchronously");
    clock.runDeferred();
    backoff.begin(3n, callback("open"));
    backoff.close();
    backoff.begin(4n, callback("late"));
    clock.advance(peerLimits.snapshotRetryMsMax);
    assert.deepEqual(called, ["left", "open", "late"]);
  });
});
