import assert from "node:assert/strict";
import { limits } from "../../../../../../src/lib/limits.ts";
import {
  ConnectionShare,
  FairScheduler,
} from "../../../../../../src/server/api/grpc/http2/fair-scheduler.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";

const FRAMES_MAX = 10_000;

function createScheduler(clock: SimClock): FairScheduler {
  return new FairScheduler(clock, { openedTotal: 0 }, () => {});
}

/** Returns how many frames use up the share if each takes `frameMs`. */
function framesOf(share: ConnectionShare, clock: SimClock, frameMs: number): number {
  for (let frames = 1; frames <= FRAMES_MAX; frames++) {
    clock.moveBy(frameMs);
    if (share.isSpent(10)) return frames;
  }
  return Number.POSITIVE_INFINITY;
}

describe("The time budget of one HTTP/2 connection in each event-loop iteration", () => {
  it("runs out shortly after the connection has processed frames for http2TimeSliceMsMax", () => {
    for (const frameMs of [0.002, 0.01, 0.05]) {
      const clock = new SimClock();
      const tookMs = framesOf(new ConnectionShare(createScheduler(clock)), clock, frameMs) * frameMs;
      assert.ok(tookMs >= limits.http2TimeSliceMsMax, `${tookMs} ms`);
      assert.ok(tookMs <= limits.http2TimeSliceMsMax + 32 * frameMs, `${tookMs} ms`);
    }
  });

  it("is renewed when the next iteration starts", () => {
    const clock = new SimClock();
    const share = new ConnectionShare(createScheduler(clock));
    const first = framesOf(share, clock, 0.01);
    assert.equal(share.isSpent(10) || framesOf(share, clock, 0.01) <= 16, true);
    clock.runDeferred();
    assert.ok(framesOf(share, clock, 0.01) >= first - 16);
  });

  it("is checked after every frame if the connection receives large frames", () => {
    const clock = new SimClock();
    const share = new ConnectionShare(createScheduler(clock));
    const isSpent = Array.from({ length: 3 }, () => {
      clock.moveBy(limits.http2TimeSliceMsMax);
      return share.isSpent(16_384);
    });
    assert.deepEqual(isSpent, [false, true, true]);
  });

  it("always suffices for a few frames, even if other connections have used up the total time budget", () => {
    const clock = new SimClock();
    const scheduler = createScheduler(clock);
    const share = new ConnectionShare(scheduler);
    for (let number = 0; number < 1_000; number++) {
      clock.moveBy(10);
      scheduler.spend(limits.http2TimeSliceTotalMsMax);
      share.begin();
      for (let frame = 0; frame < 3; frame++) assert.equal(share.isSpent(10), false);
      clock.runDeferred();
    }
  });

  it("shrinks if many connections are busy, so that their total time stays near the limit (http2TimeSliceTotalMsMax)", () => {
    const clock = new SimClock();
    const scheduler = createScheduler(clock);
    const tookMs = Array.from(
      { length: 100 },
      () => 0.002 * framesOf(new ConnectionShare(scheduler), clock, 0.002),
    ).reduce((sum, ms) => sum + ms);
    // Each connection's first 16 frames are not timed, and 16 more pass before the next check.
    assert.ok(tookMs >= limits.http2TimeSliceTotalMsMax, `${tookMs} ms`);
    assert.ok(tookMs <= limits.http2TimeSliceTotalMsMax + 100 * 32 * 0.002, `${tookMs} ms`);
  });
});

describe("FairScheduler", () => {
  /** Runs iterations of 20 ms, and returns in which of them a connection could process a small request. */
  function servedWhile(arrivals: string): string {
    const clock = new SimClock();
    const deferred: (() => void)[] = [];
    clock.defer = (fn) => void deferred.push(fn);
    const connections = { openedTotal: 0 };
    const share = new ConnectionShare(new FairScheduler(clock, connections, () => {}));
    const served = [...arrivals].map((arrival) => {
      if (arrival === "+") connections.openedTotal++;
      share.begin();
      const isServed = !share.isSpent(10);
      clock.moveBy(20);
      for (const fn of deferred.splice(0)) fn();
      return isServed ? "S" : ".";
    });
    return served.join("");
  }

  it("holds input back while a burst of connections is accepted, but for at most acceptBurstMsMax at a time", () => {
    assert.equal(servedWhile("++++++++++++++++++---"), "SS.............S...SS");
  });

  it("serves input in every other iteration during a flood of connections, until the flood has paused for a second", () => {
    const [flood, burst] = ["+".repeat(5_100), "+".repeat(10)];
    assert.match(servedWhile(flood), /(S\.){20}S?$/);
    assert.doesNotMatch(servedWhile(`${flood}-${burst}`).slice(-10), /\.\./);
    assert.equal(servedWhile(flood + "-".repeat(60) + burst).slice(-10), "SS........");
  });

  it("does not hold input back for connections that arrive singly", () => {
    assert.equal(servedWhile("+-+--+-"), "SSSSSSS");
  });

  it("resumes paused HTTP/2 connections in order until the event-loop iteration's time budget (http2TimeSliceTotalMsMax) is spent", () => {
    const clock = new SimClock();
    const seen: (number | string)[] = [];
    const scheduler = new FairScheduler(clock, { openedTotal: 0 }, () => seen.push("flush"));
    const resume = (number: number) => (): void => {
      seen.push(number);
      scheduler.spend(limits.http2TimeSliceTotalMsMax / 2);
      if (number < 10) scheduler.pause(resume(number + 10));
    };
    for (const number of [1, 2, 3]) scheduler.pause(resume(number));
    clock.runDeferred();
    assert.deepEqual(seen, ["flush", 1, 2, "flush", 3, 11, "flush", 12, 13]);
  });
});
