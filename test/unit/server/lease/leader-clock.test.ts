import { strict as assert } from "node:assert";
import { toLeaseTimeMs, toMonotonicMs } from "../../../../src/server/lease/leader-clock.ts";

describe("LeaderClock", () => {
  const clock = { promotedAtMs: 1_000.5, leaseTimeAtPromoteMs: 70_000 };

  it("advances the cluster-wide clock for lease deadlines from the value that it had when this member became leader", () => {
    assert.equal(toLeaseTimeMs(clock, 1_000.5), 70_000);
    assert.equal(toLeaseTimeMs(clock, 3_000.75), 72_000.25);
  });

  it("never maps a local time to a lease clock value from before this member became leader", () => {
    assert.equal(toLeaseTimeMs(clock, 0), 70_000);
  });

  it("converts a local monotonic time to the cluster-wide lease clock and back without changing it", () => {
    assert.equal(toMonotonicMs(clock, toLeaseTimeMs(clock, 5_000)), 5_000);
  });
});
