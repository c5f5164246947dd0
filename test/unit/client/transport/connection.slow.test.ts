import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promises as dns } from "node:dns";
import { once } from "node:events";
import { createServer, connect as dial } from "node:net";
import { mock } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { promisify } from "node:util";
import { type ConnectOptions, connect } from "../../../../src/client/index.ts";
import { encodePutResponse, encodeRangeResponse } from "../../../../src/codec/index.ts";
import {
  startFakeNetwork,
  startUnreachableHost,
  stopFakeNetworks,
} from "../../../support/harness/fake-network.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { freePort, listenOnLoopback } from "../../../support/harness/ports.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import {
  connectInOrder,
  type FakeServer,
  openClients,
  startFakeServer,
  stopFakeServers,
} from "../fake-server.ts";
import { respond, scripted } from "../fake-watch.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const never = (): Promise<Buffer> => new Promise(() => undefined);

/** Starts a server that serves reads, writes and watches without events. */
function startServer(onRange: () => Buffer | Promise<Buffer> = emptyRange): Promise<FakeServer> {
  return startFakeServer({
    unary: { "KV/Range": onRange, "KV/Put": () => encodePutResponse({ header, prevKv: undefined }) },
    duplex: {
      "Watch/Watch": scripted((request, call) => {
        if (request.case === "create") respond(call, 7, { created: true });
      }),
      "Lease/LeaseKeepAlive": (call) => call.on("error", () => undefined),
    },
  });
}

function emptyRange(): Buffer {
  return encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
}

/** The client's limit on one attempt to connect. */
const DIAL_LIMIT_MS = 10_000;
/** A timeout that no test reaches. */
const timeoutMs = 600_000;

/** Starts a server that leaves all reads pending until the test calls `respond`. */
async function startHoldingServer() {
  const response = Promise.withResolvers<Buffer>();
  const held = { reads: 0, respond: () => response.resolve(emptyRange()) };
  const server = await startServer(() => {
    held.reads += 1;
    return response.promise;
  });
  return Object.assign(held, server);
}

describe("The client's Connection", () => {
  const openWith = openClients();
  const open = (options: ConnectOptions) => openWith({ timeoutMs, ...options }, clock);
  let clock: TestClock;
  beforeEach(() => {
    clock = new TestClock();
  });
  afterEach(() => {
    mock.restoreAll();
    stopFakeNetworks();
  });

  it("detects a silently dropped connection within 5 s, and resumes its watch on a new one", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    const watcher = open({ endpoints: network.endpoint }).watch("a");
    await watcher.created;
    network.dropExisting();
    await settleIo();
    // The other 2 s are the deadline of the probe, which grpc-js measures in real time.
    clock.advance(3_000);
    const [error] = await once(watcher, "disconnected");
    assert.match(String(error), /the server stopped responding/);
    await clock.advanceUntil(once(watcher, "created"));
  });

  it("completes a read after the network has silently dropped the idle connection", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    const client = open({ endpoints: network.endpoint });
    await client.get("a");
    network.dropExisting();
    await clock.advanceUntil(client.get("a"));
  });

  it("detects a silently dropped connection even if each call has a short timeout", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    const events: string[] = [];
    const { kv } = open({ endpoints: network.endpoint, onEvent: ({ type }) => events.push(type) });
    await kv.range("a");
    network.dropExisting();
    for (let reads = 0; !events.includes("disconnected"); reads++) {
      assert.ok(reads < 10, "the connection is still in use");
      // No read lasts long enough for the checks that start a probe.
      const read = kv.range("a", { timeoutMs: 700 }).catch(() => undefined);
      await clock.advanceInSteps(700);
      await read;
    }
    await clock.advanceUntil(kv.range("a"));
  });

  it("abandons a connection attempt that the network has silently dropped", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    const { kv } = open({ endpoints: network.endpoint });
    const first = assert.rejects(kv.range("a", { timeoutMs: 300 }), { code: "UNAVAILABLE" });
    while (network.connections === 0) await nextIteration();
    network.dropExisting();
    clock.advance(300);
    await first;
    clock.advance(DIAL_LIMIT_MS);
    await clock.advanceUntil(kv.range("a"));
  });

  it("recovers if a connection is refused and the network then silently drops the attempt to reconnect", async () => {
    const port = await freePort();
    const network = await startFakeNetwork(port);
    const { kv } = open({ endpoints: network.endpoint });
    // The call times out instead of failing with UNAVAILABLE if a retry starts just before its deadline.
    await assert.rejects(clock.advanceUntil(kv.range("a", { timeoutMs: 300 })), {
      code: /^(UNAVAILABLE|DEADLINE_EXCEEDED)$/,
    });
    while (network.connections === 0) await nextIteration();
    network.dropExisting();
    await startFakeServer({ unary: { "KV/Range": emptyRange } }, port);
    clock.advance(DIAL_LIMIT_MS);
    await clock.advanceUntil(kv.range("a"));
  });

  it("stays connected to one IP address of a host when a connection attempt to the host's other address hangs", async function () {
    // Other systems have only 127.0.0.1 as a loopback address.
    skipIf(this, process.platform !== "linux" && "requires Linux");
    const network = await startFakeNetwork((await startServer()).port);
    const port = Number(network.endpoint.split(":")[1]);
    const silent = createServer((client) => client.resume().on("error", () => undefined));
    silent.listen(port, "127.0.0.2");
    await once(silent, "listening");
    const addresses = ["127.0.0.2", "127.0.0.1"].map((address) => ({ address, family: 4 }));
    mock.method(dns, "lookup", async () => addresses);
    const read = open({ endpoints: `two.example:${port}` }).get("a");
    await once(silent, "connection");
    clock.advance(250);
    await read;
    clock.advance(DIAL_LIMIT_MS);
    await once(silent.close(), "close");
    await settleIo();
    assert.equal(network.connections, 1);
  });

  it("allows a connection attempt to last as long as connectTimeoutMs", async () => {
    const { port } = await startServer();
    const busy = createServer({ pauseOnConnect: true });
    const endpoints = `127.0.0.1:${await listenOnLoopback(busy)}`;
    const read = open({ endpoints, connectTimeoutMs: DIAL_LIMIT_MS + 1_000 }).get("a");
    // Only the first connection is served.
    const [client] = await once(busy, "connection");
    await clock.advanceInSteps(DIAL_LIMIT_MS + 999, 1_000);
    const server = dial(port, "127.0.0.1");
    for (const socket of [client, server]) socket.on("error", () => undefined);
    client.pipe(server).pipe(client);
    await read;
    busy.close();
  });

  it("reports an unknown outcome for a write in flight if reconnecting after a GOAWAY times out", async () => {
    const server = await startFakeServer({
      unary: { "KV/Range": emptyRange, "KV/Put": never },
    });
    const network = await startFakeNetwork(server.port);
    const { kv } = open({ endpoints: network.endpoint });
    await kv.range("a");
    const write = assert.rejects(kv.put("a", "1"), { outcome: "unknown" });
    await settleIo();
    network.dropNew();
    server.drain();
    await settleIo();
    const read = assert.rejects(kv.range("a", { timeoutMs: 300 }), { code: "UNAVAILABLE" });
    await clock.advanceInSteps(300);
    await read;
    await clock.advanceInSteps(DIAL_LIMIT_MS, DIAL_LIMIT_MS);
    server.kill();
    network.resetAll();
    await write;
  });

  it("lets the process exit without close(), even if some endpoints are unreachable", async function () {
    this.timeout(20_000);
    const hosts = [await startUnreachableHost(), await startUnreachableHost()];
    const endpoints = [...hosts, await startServer()].map(({ endpoint }) => endpoint);
    const source = (name: string) =>
      JSON.stringify(new URL(`../../../../src/client/${name}`, import.meta.url).href);
    const program = `
      import { MetaStoreClient } from ${source("client.ts")};
      import { systemClock } from ${source("clock.ts")};
      const after = (ms, ...rest) => systemClock.after(ms === ${DIAL_LIMIT_MS} ? 500 : ms, ...rest);
      Math.random = () => 0;
      const options = { endpoints: ${JSON.stringify(endpoints)}, connectTimeoutMs: 200 };
      await new MetaStoreClient(options, { ...systemClock, after }).get("a");`;
    const args = ["--input-type=module", "--eval", program];
    await promisify(execFile)(process.execPath, args, { timeout: 15_000 });
    for (const host of hosts) await host.end();
  });

  it("keeps a connection to a healthy server that has nothing to send", async () => {
    const watcher = open({ endpoints: (await startServer()).endpoint }).watch("a");
    await watcher.created;
    watcher.on("disconnected", (error) => assert.fail(error));
    await clock.advanceInSteps(6_500, 500);
  });

  it("sends a read to another member before the deadline if the first does not respond", async () => {
    const silent = await startHoldingServer();
    const client = open({ endpoints: [silent.endpoint, (await startServer()).endpoint] });
    const reads = Promise.all(Array.from({ length: 20 }, () => client.get("a")));
    await until(() => silent.reads === 20);
    clock.advance(timeoutMs / 2);
    await reads;
  });

  it("uses a slow member's response if it arrives after the read was also sent to another member", async () => {
    const [slow, silent] = [await startHoldingServer(), await startHoldingServer()];
    const read = open({ endpoints: [slow.endpoint, silent.endpoint] }).get("a");
    await until(() => slow.reads === 1);
    clock.advance(timeoutMs / 2);
    await until(() => silent.reads === 1);
    slow.respond();
    await read;
  });

  it("connects to the endpoints in random order, so that clients spread over the members", async () => {
    const readCounts = [0, 0];
    const endpoints: string[] = [];
    for (const index of [0, 1]) {
      const server = await startServer(() => {
        readCounts[index]! += 1;
        return emptyRange();
      });
      endpoints.push(server.endpoint);
    }
    for (let i = 0; i < 30; i++) {
      const client = connect({ endpoints });
      await client.get("a");
      client.destroy();
    }
    assert.ok(Math.min(...readCounts) > 0, `asked ${readCounts}`);
  });

  it("lets calls in flight finish on the old server, and moves watches to the new server, when setEndpoints() changes the address", async () => {
    const before = await startHoldingServer();
    const network = await startFakeNetwork(before.port);
    const after = await startServer();
    const client = open({ endpoints: network.endpoint });
    const watcher = client.watch("a");
    await watcher.created;
    const read = client.get("a");
    await until(() => before.reads === 1);
    client.setEndpoints([after.endpoint]);
    assert.deepEqual(client.endpoints, [after.endpoint]);
    await clock.advanceUntil(once(watcher, "created"));
    await client.kv.put("a", "1");
    // Wait long enough for a liveness probe on the old connection.
    await clock.advanceInSteps(2_500);
    before.respond();
    await read;
    await until(() => network.connections === 0);
  });
});

describe("MetaStoreClient.setEndpoints()", () => {
  const open = openClients();

  it("reports an unknown outcome for a lease renewal that was pending on a removed endpoint", async () => {
    const client = open({ endpoints: (await startServer()).endpoint, maxRetryRounds: 1 });
    await client.get("a");
    const renewal = assert.rejects(client.leases.keepAliveOnce(7n), { outcome: "unknown" });
    await settleIo();
    client.setEndpoints((await startServer()).endpoint);
    await renewal;
  });
});

describe("MetaStoreClient.destroy()", () => {
  afterEach(() => {
    stopFakeNetworks();
    stopFakeServers();
  });

  it("rejects calls in flight immediately, and reports an unknown outcome only for a write that was already sent", async () => {
    const server = await startHoldingServer();
    const network = await startFakeNetwork(server.port);
    // No timer of the clients fires.
    const clock = new TestClock();
    const client = connectInOrder({ endpoints: network.endpoint, timeoutMs }, clock);
    const read = client.kv.range("a");
    await until(() => server.reads === 1);
    network.dropAll();
    const write = client.kv.put("a", "1");
    // A free ephemeral port could be taken by a server of a parallel test, which would receive the write.
    const absent = connectInOrder({ endpoints: "127.0.0.1:1" }, clock);
    const waiting = absent.kv.put("a", "1");
    const unmade = absent.watch("a").created;
    await settleIo();
    client.destroy();
    absent.destroy();
    await assert.rejects(read, {
      code: "CANCELLED",
      outcome: "not-applied",
      message: "the client is closed",
    });
    await assert.rejects(write, { code: "CANCELLED", outcome: "unknown", retryable: false });
    await assert.rejects(waiting, { outcome: "not-applied" });
    await assert.rejects(unmade, { code: "CANCELLED" });
  });

  it("leaves no socket open, whether calls start just before or after it", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    for (let i = 0; i < 10; i++) {
      const client = connect(network.endpoint);
      const use = (): Promise<unknown> =>
        Promise.allSettled([client.get("a"), client.watch("a").created, client.leases.keepAliveOnce(1n)]);
      if (i % 2 === 0) await client.get("a");
      const before = use();
      client.destroy();
      await Promise.all([before, use()]);
    }
    await settleIo();
    await until(() => network.connections === 0);
  });

  it("closes a socket that is still connecting to a host that drops packets", async () => {
    const sockets = (): number =>
      process.getActiveResourcesInfo().filter((name) => name === "TCPSocketWrap").length;
    const host = await startUnreachableHost();
    const before = sockets();
    const client = connect({ endpoints: host.endpoint, timeoutMs: 200 });
    await assert.rejects(client.get("a"), { code: "UNAVAILABLE" });
    assert.equal(sockets(), before + 1);
    client.destroy();
    const early = connect(host.endpoint);
    const unsent = assert.rejects(early.get("a"), { code: "CANCELLED" });
    early.destroy();
    await unsent;
    for (let iterations = 0; iterations < 100 && sockets() > before; iterations++) await nextIteration();
    assert.equal(sockets(), before);
    await host.end();
  });

  it("lets the process exit even if the server is paused", async function () {
    this.timeout(20_000);
    const network = await startFakeNetwork((await startServer()).port);
    const library = new URL("../../../../src/client/index.ts", import.meta.url);
    const program = `
      import { connect } from ${JSON.stringify(library.href)};
      const client = connect(${JSON.stringify(network.endpoint)});
      const watcher = client.watch("a");
      await watcher.created;
      console.log("watching");
      process.stdin.once("data", async () => {
        client.get("a").catch(() => undefined);
        for (let count = 0; count < 50; count++) await new Promise(setImmediate);
        client.destroy();
        process.stdin.destroy();
        const hasSocket = () => process.getActiveResourcesInfo().includes("TCPSocketWrap");
        for (let count = 0; count < 100 && hasSocket(); count++) await new Promise(setImmediate);
        console.log(hasSocket() ? "open" : "closed");
      });`;
    const args = ["--input-type=module", "--eval", program];
    const running = promisify(execFile)(process.execPath, args, { timeout: 15_000 });
    await once(running.child.stdout!, "data");
    network.dropAll();
    running.child.stdin!.write("go\n");
    assert.equal((await running).stdout, "watching\nclosed\n");
  });
});
