import assert from "node:assert/strict";
import { limits } from "../../../../../../src/lib/limits.ts";
import {
  ConnectionShare,
  FairScheduler,
} from "../../../../../../src/server/api/grpc/http2/fair-scheduler.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";

const FRAMES_MAX = 10_000;

function turnOf(clock: SimClock): FairScheduler {
  return new FairScheduler(clock, () => {});
}

/** Frames up to the one that spends the share, if each takes so long. */
function framesOf(share: ConnectionShare, clock: SimClock, frameMs: number): number {
  for (let frames = 1; frames <= FRAMES_MAX; frames++) {
    clock.moveBy(frameMs);
    if (share.isSpent(10)) return frames;
  }
  return Number.POSITIVE_INFINITY;
}

describe("ConnectionShare", () => {
  it("is spent soon after limits.http2TimeSliceMsMax, and not before", () => {
    for (const frameMs of [0.002, 0.01, 0.05]) {
      const clock = new SimClock();
      const tookMs = framesOf(new ConnectionShare(turnOf(clock)), clock, frameMs) * frameMs;
      assert.ok(tookMs >= limits.http2TimeSliceMsMax, `${tookMs} ms`);
      assert.ok(tookMs <= limits.http2TimeSliceMsMax + 32 * frameMs, `${tookMs} ms`);
    }
  });

  it("is whole again in the next turn", () => {
    const clock = new SimClock();
    const share = new ConnectionShare(turnOf(clock));
    const first = framesOf(share, clock, 0.01);
    assert.equal(share.isSpent(10) || framesOf(share, clock, 0.01) <= 16, true);
    clock.runDeferred();
    assert.ok(framesOf(share, clock, 0.01) >= first - 16);
  });

  it("is looked at more often where frames are large", () => {
    const clock = new SimClock();
    const share = new ConnectionShare(turnOf(clock));
    const isSpent = Array.from({ length: 3 }, () => {
      clock.moveBy(limits.http2TimeSliceMsMax);
      return share.isSpent(16_384);
    });
    assert.deepEqual(isSpent, [false, true, true]);
  });

  it("is never spent by frames that come a few a turn, whatever others take", () => {
    const clock = new SimClock();
    const turn = turnOf(clock);
    const share = new ConnectionShare(turn);
    for (let number = 0; number < 1_000; number++) {
      clock.moveBy(10);
      turn.spend(limits.http2TimeSliceTotalMsMax);
      share.begin();
      for (let frame = 0; frame < 3; frame++) assert.equal(share.isSpent(10), false);
      clock.runDeferred();
    }
  });

  it("is small when others have taken their parts: all together have limits.http2TimeSliceTotalMsMax", () => {
    const clock = new SimClock();
    const turn = turnOf(clock);
    const tookMs = Array.from(
      { length: 100 },
      () => 0.002 * framesOf(new ConnectionShare(turn), clock, 0.002),
    ).reduce((sum, ms) => sum + ms);
    // Sixteen frames each are not measured, and sixteen more go by between two looks.
    assert.ok(tookMs >= limits.http2TimeSliceTotalMsMax, `${tookMs} ms`);
    assert.ok(tookMs <= limits.http2TimeSliceTotalMsMax + 100 * 32 * 0.002, `${tookMs} ms`);
  });
});

describe("Turn", () => {
  it("lets as many of those who were paused go on as there is time for, the others in the next, in their order", () => {
    const clock = new SimClock();
    const seen: (number | string)[] = [];
    const turn = new FairScheduler(clock, () => seen.push("answers"));
    const goOn = (number: number) => (): void => {
      seen.push(number);
      turn.spend(limits.http2TimeSliceTotalMsMax / 2);
      if (number < 10) turn.pause(goOn(number + 10));
    };
    for (const number of [1, 2, 3]) turn.pause(goOn(number));
    clock.runDeferred();
    assert.deepEqual(seen, ["answers", 1, 2, "answers", 3, 11, "answers", 12, 13]);
  });
});
