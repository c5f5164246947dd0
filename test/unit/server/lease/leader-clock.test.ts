import { strict as assert } from "node:assert";
import { toLeaseTimeMs, toMonotonicMs } from "../../../../src/server/lease/leader-clock.ts";

describe("The cluster-wide clock that lease deadlines are measured on", () => {
  const clock = { promotedAtMs: 1_000.5, leaseTimeAtPromoteMs: 70_000 };

  it("advances with the leader's local clock, starting from its value at the election", () => {
    assert.equal(toLeaseTimeMs(clock, 1_000.5), 70_000);
    assert.equal(toLeaseTimeMs(clock, 3_000.75), 72_000.25);
  });

  it("never reads earlier than it did when the current leader was elected", () => {
    assert.equal(toLeaseTimeMs(clock, 0), 70_000);
  });

  it("returns the original local time if a local time is converted to this clock and back", () => {
    assert.equal(toMonotonicMs(clock, toLeaseTimeMs(clock, 5_000)), 5_000);
  });
});
