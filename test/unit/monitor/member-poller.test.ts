import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { type MetaStoreClient, parseEndpoints } from "../../../src/client/index.ts";
import { MemberPoller } from "../../../src/monitor/member-poller.ts";
import type { MetricsRequester } from "../../../src/monitor/metrics-request.ts";

describe("MemberPoller (polls one member for the dashboard)", () => {
  it("does not report a member as responsive if it hangs between the status request and the metrics request", async () => {
    let isPaused = false;
    const status = async () => {
      if (isPaused) throw Object.assign(new Error("too late"), { code: "DEADLINE_EXCEEDED" });
      return { version: "3.7.4", storageVersion: "", leader: 1n, errors: [] };
    };
    const metrics = (_: unknown, timeoutMs: number) => {
      isPaused = true;
      return sleep(timeoutMs);
    };
    const connect = () => ({ maintenance: { status } }) as unknown as MetaStoreClient;
    const requester = { metrics } as unknown as MetricsRequester;
    const poller = new MemberPoller({ connect, parseEndpoints }, {}, ["127.0.0.1:2379"], requester);
    const result = await poller.poll({ sampleWaitMs: 60_000, timeoutMs: 40, graceMs: 60_000 });
    assert.deepEqual([result.status, result.isLate], [undefined, true]);
  });
});
