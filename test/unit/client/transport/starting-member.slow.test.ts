import assert from "node:assert/strict";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { encodeLeaseKeepAliveResponse, encodePutResponse } from "../../../../src/codec/index.ts";
import { startFakeNetwork, stopFakeNetworks } from "../../../support/harness/fake-network.ts";
import { until } from "../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, startFakeServer } from "../fake-server.ts";

const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };

describe("Failover from a starting member that accepts connections but does not respond", () => {
  const open = openClients();
  const waiting: Socket[] = [];
  let starting: Server;
  let endpoints: string[];

  beforeEach(async () => {
    starting = createServer({ pauseOnConnect: true }, (socket) => waiting.push(socket));
    await listenOnLoopback(starting);
    const { endpoint } = await startFakeServer({
      unary: { "KV/Put": () => encodePutResponse({ header, prevKv: undefined }) },
      duplex: {
        "Lease/LeaseKeepAlive": (call) => {
          call.on("error", () => undefined);
          call.on("data", () => call.write(encodeLeaseKeepAliveResponse({ header, id: 7n, ttl: 9 })));
        },
      },
    });
    endpoints = [`127.0.0.1:${(starting.address() as AddressInfo).port}`, endpoint];
  });
  afterEach(() => {
    starting.close();
    stopFakeNetworks();
    for (const socket of waiting.splice(0)) socket.destroy();
  });

  it("sends a write to another member in time, even if the call's timeout is no longer than the connect timeout", async () => {
    const clock = new TestClock();
    const write = open({ endpoints, timeoutMs: 60_000, connectTimeoutMs: 60_000 }, clock).kv.put("a", "b");
    await until(() => waiting.length > 0);
    clock.advance(500);
    await write;
  });

  it('fails a write as "not applied" instead of sending it on an idle connection that the network has silently dropped', async () => {
    const network = await startFakeNetwork(Number(endpoints[1]!.split(":")[1]));
    const client = open({ endpoints: [endpoints[0]!, network.endpoint], timeoutMs: 60_000 });
    await client.maintenance.status({ endpointIndex: 1 }).catch(() => undefined);
    network.dropExisting();
    await assert.rejects(client.kv.put("a", "b", { timeoutMs: 1_500 }), { outcome: "not-applied" });
  });

  it("does not send a write in the last moment before its deadline if the connect timer fires early", async () => {
    const network = await startFakeNetwork(Number(endpoints[1]!.split(":")[1]));
    const client = open({ endpoints: [endpoints[0]!, network.endpoint], timeoutMs: 60_000 });
    await client.maintenance.status({ endpointIndex: 1 }).catch(() => undefined);
    network.dropExisting();
    // Node's timers can fire up to a millisecond before `performance.now()` reaches their due time.
    const original = globalThis.setTimeout;
    const early = (callback: () => void, delayMs: number) => original(callback, delayMs * 0.8);
    globalThis.setTimeout = early as typeof setTimeout;
    try {
      await assert.rejects(client.kv.put("a", "b", { timeoutMs: 300 }), { outcome: "not-applied" });
    } finally {
      globalThis.setTimeout = original;
    }
  });

  it("renews a lease through another member long before the connect timeout", async () => {
    const { leases } = open({ endpoints, connectTimeoutMs: 60_000 });
    assert.equal(await leases.keepAliveOnce(7n), 9);
  });
});
