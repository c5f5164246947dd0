import { strict as assert } from "node:assert";
import { toLeaseTimeMs, toMonotonicMs } from "../../../../src/server/lease/leader-clock.ts";

describe("LeaderClock", () => {
  const clock = { promotedAtMs: 1_000.5, leaseTimeAtPromoteMs: 70_000 };

  it("continues the replicated lease clock from its value when the member became leader", () => {
    assert.equal(toLeaseTimeMs(clock, 1_000.5), 70_000);
    assert.equal(toLeaseTimeMs(clock, 3_000.75), 72_000.25);
  });

  it("never returns a lease time from before the member became leader", () => {
    assert.equal(toLeaseTimeMs(clock, 0), 70_000);
  });

  it("converts a lease time back to the same monotonic time", () => {
    assert.equal(toMonotonicMs(clock, toLeaseTimeMs(clock, 5_000)), 5_000);
  });
});
