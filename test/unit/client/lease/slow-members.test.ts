import assert from "node:assert/strict";
import { Metadata } from "@grpc/grpc-js";
import { KeepAliveStream } from "../../../../src/client/lease/keep-alive-stream.ts";
import { resolveOptions } from "../../../../src/client/options.ts";
import type { Authenticator } from "../../../../src/client/transport/authenticator.ts";
import type { DuplexCall } from "../../../../src/client/transport/connection.ts";
import type { EndpointPool } from "../../../../src/client/transport/endpoint-pool.ts";
import { ResumingStream } from "../../../../src/client/transport/resuming-stream.ts";
import { encodeLeaseKeepAliveResponse } from "../../../../src/codec/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
const never = Number.POSITIVE_INFINITY;

describe("A lease keep-alive with three slow members", () => {
  let clock: SimClock;
  let leases: KeepAliveStream;
  const openCalls = new Set<DuplexCall>();

  beforeEach(() => {
    clock = new SimClock();
  });

  afterEach(() => {
    leases.close();
    assert.equal(openCalls.size, 0);
  });

  /**
   * Starts a keep-alive for a lease with a TTL of `ttl` seconds, and returns its signal.
   *
   * @param delayMs - Returns the response time for a renewal that is sent now.
   */
  function keep(ttl: number, delayMs: () => number): AbortSignal {
    const response = encodeLeaseKeepAliveResponse({ header, id: 7n, ttl });
    const duplex = (_path: string, _metadata: Metadata, handlers: { onMessage(message: Buffer): void }) => {
      const call: DuplexCall = {
        setPaused: () => undefined,
        send: () => {
          if (delayMs() !== never)
            clock.after(delayMs(), () => openCalls.has(call) && handlers.onMessage(response));
        },
        cancel: () => openCalls.delete(call),
      };
      openCalls.add(call);
      return call;
    };
    const connection = { endpoint: { name: "" }, duplex, hold: () => {}, release: () => {} };
    const pool = {
      size: 3,
      current: () => connection,
      waitForConnect: () => {},
      failOver: () => {},
    } as unknown as EndpointPool;
    const tokens = { metadata: () => new Metadata() } as unknown as Authenticator;
    leases = new KeepAliveStream(
      clock,
      (handlers) => new ResumingStream("", pool, tokens, resolveOptions({}, clock), handlers),
    );
    leases.granted(7n, ttl, clock.nowMs());
    return leases.keep(7n).signal;
  }

  async function passUntil(endMs: number): Promise<void> {
    while (clock.nowMs() < endMs) {
      await new Promise(setImmediate);
      clock.advance(100);
    }
  }

  it("keeps a 60 s lease alive if renewals get no response from 19 s to 47 s after the start", async () => {
    const signal = keep(60, () => (clock.nowMs() > 19_000 && clock.nowMs() < 47_000 ? never : 0));
    await passUntil(120_000);
    assert.equal(signal.aborted, false);
    assert.equal(openCalls.size, 1);
  });

  for (const [ttl, seconds] of [
    [60, 12],
    [60, 35],
    [300, 70],
  ] as const) {
    it(`keeps a ${ttl} s lease if every response takes ${seconds} s`, async () => {
      const signal = keep(ttl, () => seconds * 1_000);
      await passUntil(600_000);
      assert.equal(signal.aborted, false);
    });
  }

  it("counts the TTL from the newest confirmed renewal, even if the response to an older one arrives later", async () => {
    // Renewals are sent at 20 s, 25 s and 30 s. The second completes at 32 s, the first at 34 s, and no later
    // one completes.
    const signal = keep(60, () =>
      clock.nowMs() < 1_000 ? 0 : clock.nowMs() < 22_000 ? 14_000 : clock.nowMs() < 27_000 ? 7_000 : never,
    );
    await passUntil(84_000);
    assert.equal(signal.aborted, false);
    await passUntil(86_000);
    assert.equal(signal.aborted, true);
  });

  it("limits the number of open keep-alive streams (to 17) if no member responds for five minutes", async () => {
    keep(3_600, () => never);
    let most = 0;
    while (clock.nowMs() < 300_000) {
      await passUntil(clock.nowMs() + 1_000);
      most = Math.max(most, openCalls.size);
    }
    assert.equal(most, 17);
  });
});
