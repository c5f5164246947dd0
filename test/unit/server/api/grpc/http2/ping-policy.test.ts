import assert from "node:assert/strict";
import { PingPolicy } from "../../../../../../src/server/api/grpc/http2/control-frames.ts";

const MIN_MS = 5_000;
const TWO_HOURS_MS = 7_200_000;

describe("PingPolicy (limits on a gRPC client's keepalive pings)", () => {
  it("accepts any number of pings at the minimum interval", () => {
    const pings = new PingPolicy(MIN_MS);
    for (let i = 0; i < 100; i++) assert.equal(pings.recordPing(i * MIN_MS, true, 0), true);
  });

  it("rejects the third ping that arrives too early", () => {
    const pings = new PingPolicy(MIN_MS);
    const results = [0, 1, 2, 3].map((i) => pings.recordPing(i * (MIN_MS - 1), true, 0));
    assert.deepEqual(results, [true, true, true, false]);
  });

  it("does not reset the count of early pings when a ping arrives on time", () => {
    const pings = new PingPolicy(MIN_MS);
    const moments = [0, 1, 1 + MIN_MS, 2 + MIN_MS, 2 + 2 * MIN_MS, 3 + 2 * MIN_MS];
    const results = moments.map((nowMs) => pings.recordPing(nowMs, true, 0));
    assert.deepEqual(results, [true, true, true, true, true, false]);
  });

  it("resets the count of early pings when the server has sent headers or data", () => {
    const pings = new PingPolicy(MIN_MS);
    for (let round = 0; round < 50; round++) {
      for (let i = 0; i < 3; i++) assert.equal(pings.recordPing(round, true, round), true);
    }
    assert.equal(pings.recordPing(50, true, 49), false);
  });

  it("requires two hours between pings if no call is open", () => {
    const pings = new PingPolicy(MIN_MS);
    for (let i = 0; i < 10; i++) assert.equal(pings.recordPing(i * TWO_HOURS_MS, false, 0), true);
    const early = [1, 2, 3].map((i) => pings.recordPing(9 * TWO_HOURS_MS + i * MIN_MS, false, 0));
    assert.deepEqual(early, [true, true, false]);
  });
});
