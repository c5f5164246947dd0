import assert from "node:assert/strict";
import { pauseAfterWork } from "../../../../src/lib/async/throttle.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

/** Returns the length of the pause after 5 ms of work, in milliseconds. */
async function measurePauseMs(factor: number, pauseMsMax?: number, isUrgent = false): Promise<number> {
  const clock = new SimClock();
  clock.advance(5);
  let isOver = false;
  void pauseAfterWork({ clock, isUrgent: () => isUrgent }, 0, factor, pauseMsMax).then(() => {
    isOver = true;
  });
  for (let ms = 0; ; ms++) {
    await new Promise((resolve) => setImmediate(resolve));
    if (isOver) return ms;
    clock.advance(1);
  }
}

describe("pauseAfterWork (throttles background work)", () => {
  it("pauses for a multiple of the time that the work took, but no longer than the given maximum", async () => {
    assert.deepEqual(
      [await measurePauseMs(1), await measurePauseMs(4), await measurePauseMs(4, 12)],
      [5, 20, 12],
    );
  });

  it("does not pause if the work is urgent or took no time", async () => {
    assert.equal(await measurePauseMs(4, undefined, true), 0);
    const clock = new SimClock();
    await pauseAfterWork({ clock, isUrgent: () => false }, clock.nowMs(), 4);
  });
});
