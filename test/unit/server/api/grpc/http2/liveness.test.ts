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

describe("PeerLiveness (HTTP/2 keepalive)", () => {
  it("sends one PING to a silent client, and reports the client as gone if the PING times out", () => {
    const { clock, liveness: peer, isGone } = liveness();
    assert.equal(peer.needsPing(), false);
    assert.equal(peer.needsPing(), true);
    assert.equal(peer.needsPing(), false);
    clock.advance(199);
    assert.equal(isGone(), false);
    clock.advance(1);
    assert.equal(isGone(), true);
  });

  it("accepts any received bytes in place of the PING acknowledgement", () => {
    const { clock, liveness: peer, isGone } = liveness();
    peer.needsPing();
    assert.equal(peer.needsPing(), true);
    peer.recordRead();
    clock.advance(10_000);
    assert.equal(isGone(), false);
    assert.equal(peer.needsPing(), false);
  });

  it("does not report a PING timeout after the keepalive check has been stopped", () => {
    const { clock, liveness: peer, isGone } = liveness();
    peer.needsPing();
    peer.needsPing();
    peer.stop();
    clock.advance(10_000);
    assert.equal(isGone(), false);
  });

  it("does not report a PING timeout if the client replied while the server process was paused", () => {
    let peer: PeerLiveness | undefined;
    // Mimic the event loop's order: timers, then I/O, then the callbacks that the timers deferred.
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

  it("does not report that a client has stopped reading if the delay came from a pause of the server process", () => {
    const { clock, liveness: peer } = liveness();
    for (const ms of [0, 0, limits.http2StallMsMax]) {
      clock.advance(ms);
      assert.equal(peer.isStalled(true, 1), false);
    }
  });

  it("reports a stall when waiting output has made no progress for http2StallMsMax", () => {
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
