import assert from "node:assert/strict";
import { Expiry } from "../../../../src/history/change-files/index.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Returns whether a change of hour 0 has expired at each step. */
function expiredAt(...steps: [hour: number, daysAhead: number][]): boolean[] {
  let [nowMs, aheadMs] = [0, 0];
  const clock = { nowMs: () => nowMs, wallMs: () => nowMs + aheadMs };
  const expiry = new Expiry(30 * DAY_MS, clock, silentLogger);
  return steps.map(([hour, daysAhead]) => {
    [nowMs, aheadMs] = [hour * HOUR_MS, daysAhead * DAY_MS];
    return expiry.isExpired(0);
  });
}

describe("Expiry", () => {
  it("ends the retention on time if the clock is steady", () => {
    assert.deepEqual(expiredAt([719, 0], [721, 0]), [false, true]);
  });

  it("accepts a jump ahead once it has lasted a day", () => {
    assert.deepEqual(expiredAt([1, 40], [24, 40], [26, 40]), [false, false, true]);
  });

  it("does not add up separate jumps", () => {
    assert.deepEqual(expiredAt([1, 40], [2, 0], [26, 40]), [false, false, false]);
  });
});
