import assert from "node:assert/strict";
import type { Timer } from "../../../../../../src/lib/clock.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { PeerLiveness } from "../../../../../../src/server/api/grpc/http2/liveness.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";

function liveness(): { clock: SimClock; liveness: PeerLiveness; isGone: () => boolean } {
  const clock = new SimClock();
  let isGone = false;
  const made = new PeerLiveness(clock, 200, () => {
    isGone = true;
  });
  return { clock, liveness: made, isGone: () => isGone };
}

describe("PeerLiveness", () => {
  it("asks a peer that was silent for a whole sweep, once, and gives it up without an answer", () => {
    const { clock, liveness: peer, isGone } = liveness();
    assert.equal(peer.needsPing(), false);
    assert.equal(peer.needsPing(), true);
    assert.equal(peer.needsPing(), false);
    clock.advance(199);
    assert.equal(isGone(), false);
    clock.advance(1);
    assert.equal(isGone(), true);
  });

  it("takes whatever comes for an answer", () => {
    const { clock, liveness: peer, isGone } = liveness();
    peer.needsPing();
    assert.equal(peer.needsPing(), true);
    peer.recordRead();
    clock.advance(10_000);
    assert.equal(isGone(), false);
    assert.equal(peer.needsPing(), false);
  });

  it("gives nobody up once it is stopped", () => {
    const { clock, liveness: peer, isGone } = liveness();
    peer.needsPing();
    peer.needsPing();
    peer.stop();
    clock.advance(10_000);
    assert.equal(isGone(), false);
  });

  it("hears the answer that came while this process was held up for longer than its peer may take", () => {
    let peer: PeerLiveness | undefined;
    // As a system does: timers first, then what has come, and then what the timers have put off.
    const clock = new (class extends SimClock {
      override after(delayMs: number, fn: () => void): Timer {
        return super.after(delayMs, () => {
          fn();
          peer?.recordRead();
        });
      }
    })();
    let isGone = false;
    peer = new PeerLiveness(clock, 200, () => {
      isGone = true;
    });
    peer.needsPing();
    assert.equal(peer.needsPing(), true);
    clock.advance(10_000);
    assert.equal(isGone, false);
  });

  it("tells no stall for the time in which this process was held up itself", () => {
    const { clock, liveness: peer } = liveness();
    for (const ms of [0, 0, limits.http2StallMsMax]) {
      clock.advance(ms);
      assert.equal(peer.isStalled(true, 1), false);
    }
  });

  it("tells a stall when nothing of what waits has gone for http2StallMsMax", () => {
    const { clock, liveness: peer } = liveness();
    const sweep = (afterMs: number): boolean => {
      clock.advance(afterMs);
      return peer.isStalled(true, 1);
    };
    const periodMs = limits.livenessCheckIntervalMsMax;
    assert.equal(sweep(periodMs), false);
    assert.equal(sweep(periodMs), false);
    for (let ms = periodMs; ms < limits.http2StallMsMax; ms += periodMs) assert.equal(sweep(periodMs), false);
    assert.equal(sweep(periodMs), true);
    assert.equal(peer.isStalled(true, 2), false);
    assert.equal(peer.isStalled(false, 2), false);
  });
});
