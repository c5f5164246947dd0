import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promises as dns } from "node:dns";
import { once } from "node:events";
import { createServer, connect as dial } from "node:net";
import { mock } from "node:test";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { connect } from "../../../../src/client/index.ts";
import { encodePutResponse, encodeRangeResponse } from "../../../../src/codec/index.ts";
import {
  startFakeNetwork,
  startUnreachableHost,
  stopFakeNetworks,
} from "../../../support/harness/fake-network.ts";
import { freePort, listenOnLoopback } from "../../../support/harness/ports.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { type FakeServer, openClients, startFakeServer, stopFakeServers } from "../fake-server.ts";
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

/** Code that shortens the 10 s limit on a connection attempt to 500 ms. */
const shortenedWait = `
  const { setTimeout } = globalThis;
  globalThis.setTimeout = (fn, ms, ...args) => setTimeout(fn, ms === 10_000 ? 500 : ms, ...args);`;

function shortenWait(): void {
  const later = globalThis.setTimeout;
  const sooner = (fn: () => void, ms?: number) => later(fn, ms === 10_000 ? 500 : ms);
  mock.method(globalThis, "setTimeout", sooner as typeof setTimeout);
}

describe("The client's Connection", () => {
  const open = openClients();
  afterEach(() => {
    mock.restoreAll();
    stopFakeNetworks();
  });

  it("detects a silently dropped connection within 5 s, and resumes its watch on a new one", async function () {
    this.timeout(15_000);
    const network = await startFakeNetwork((await startServer()).port);
    const client = open({ endpoints: network.endpoint });
    const watcher = client.watch("a");
    await watcher.created;
    network.dropExisting();
    const startedMs = performance.now();
    const [error] = await once(watcher, "disconnected");
    const tookMs = performance.now() - startedMs;
    assert.ok(tookMs < 5_000, `${tookMs} ms`);
    assert.match(String(error), /the server stopped responding/);
    await once(watcher, "created");
  });

  it("completes a read after the network has silently dropped the idle connection", async function () {
    this.timeout(15_000);
    const network = await startFakeNetwork((await startServer()).port);
    const client = open({ endpoints: network.endpoint });
    await client.kv.get("a");
    network.dropExisting();
    await client.kv.get("a");
  });

  it("detects a silently dropped connection even if each call has a short timeout", async function () {
    this.timeout(15_000);
    const network = await startFakeNetwork((await startServer()).port);
    const client = open({ endpoints: network.endpoint, timeoutMs: 700 });
    await client.kv.get("a");
    network.dropExisting();
    let failures = 0;
    while (
      !(await client.kv.get("a").then(
        () => true,
        () => false,
      ))
    )
      failures += 1;
    assert.ok(failures < 10, `${failures} failures`);
  });

  it("abandons a connection attempt that the network has silently dropped", async () => {
    shortenWait();
    const network = await startFakeNetwork((await startServer()).port);
    const { kv } = open({ endpoints: network.endpoint, timeoutMs: 300 });
    const first = assert.rejects(kv.get("a"), { code: "UNAVAILABLE" });
    while (network.connections === 0) await nextIteration();
    network.dropExisting();
    await first;
    await kv.get("a", { timeoutMs: 5_000 });
  });

  it("recovers if a connection is refused and the network then silently drops the attempt to reconnect", async () => {
    shortenWait();
    const port = await freePort();
    const network = await startFakeNetwork(port);
    const { kv } = open({ endpoints: network.endpoint, timeoutMs: 300 });
    // The call times out instead of failing with UNAVAILABLE if a retry starts just before its deadline.
    await assert.rejects(kv.get("a"), { code: /^(UNAVAILABLE|DEADLINE_EXCEEDED)$/ });
    while (network.connections === 0) await nextIteration();
    network.dropExisting();
    await startFakeServer({ unary: { "KV/Range": emptyRange } }, port);
    await kv.get("a", { timeoutMs: 5_000 });
  });

  it("stays connected to one IP address of a host when a connection attempt to the host's other address times out", async function () {
    // Other systems have only 127.0.0.1 as a loopback address.
    skipIf(this, process.platform !== "linux" && "requires Linux");
    shortenWait();
    const network = await startFakeNetwork((await startServer()).port);
    const port = Number(network.endpoint.split(":")[1]);
    const silent = createServer((client) => client.resume().on("error", () => undefined));
    silent.listen(port, "127.0.0.2");
    await once(silent, "listening");
    const addresses = ["127.0.0.2", "127.0.0.1"].map((address) => ({ address, family: 4 }));
    mock.method(dns, "lookup", async () => addresses);
    await open({ endpoints: `two.example:${port}` }).kv.get("a");
    await once(silent.close(), "close");
    await sleep(100);
    assert.equal(network.connections, 1);
  });

  it("allows a connection attempt to last as long as connectTimeoutMs", async () => {
    shortenWait();
    const { port } = await startServer();
    const busy = createServer({ pauseOnConnect: true }, async (client) => {
      await sleep(1_000);
      const server = dial(port, "127.0.0.1");
      for (const socket of [client, server]) socket.on("error", () => undefined);
      client.pipe(server).pipe(client);
    });
    const endpoints = `127.0.0.1:${await listenOnLoopback(busy)}`;
    await open({ endpoints, timeoutMs: 5_000, connectTimeoutMs: 11_000 }).kv.get("a");
    busy.close();
  });

  it("reports an unknown outcome for a write in flight if reconnecting after a GOAWAY times out", async () => {
    shortenWait();
    const server = await startFakeServer({
      unary: { "KV/Range": emptyRange, "KV/Put": never },
    });
    const network = await startFakeNetwork(server.port);
    const { kv } = open({ endpoints: network.endpoint, timeoutMs: 300 });
    await kv.get("a", { timeoutMs: 5_000 });
    const write = assert.rejects(kv.put("a", "1", { timeoutMs: 5_000 }), { outcome: "unknown" });
    await sleep(50);
    network.dropNew();
    server.drain();
    await sleep(50);
    await assert.rejects(kv.get("a"), { code: "UNAVAILABLE" });
    await write;
  });

  it("lets the process exit without close(), even if some endpoints are unreachable", async function () {
    this.timeout(20_000);
    const hosts = [await startUnreachableHost(), await startUnreachableHost()];
    const endpoints = [...hosts, await startServer()].map(({ endpoint }) => endpoint);
    const library = new URL("../../../../src/client/index.ts", import.meta.url);
    const program = `
      import { connect } from ${JSON.stringify(library.href)};
      ${shortenedWait}
      Math.random = () => 0;
      await connect({ endpoints: ${JSON.stringify(endpoints)}, connectTimeoutMs: 200 }).kv.get("a");`;
    const args = ["--import", "tsx", "--input-type=module", "--eval", program];
    await promisify(execFile)(process.execPath, args, { timeout: 15_000 });
    for (const host of hosts) await host.end();
  });

  it("keeps a connection to a healthy server that has nothing to send", async function () {
    this.timeout(15_000);
    const watcher = open({ endpoints: (await startServer()).endpoint }).watch("a");
    await watcher.created;
    watcher.on("disconnected", (error) => assert.fail(error));
    await sleep(6_500);
  });

  it("sends a read to another member before the deadline if the first does not respond", async () => {
    const silent = await startServer(never);
    const client = open({ endpoints: [silent.endpoint, (await startServer()).endpoint], timeoutMs: 4_000 });
    const startedMs = performance.now();
    await Promise.all(Array.from({ length: 20 }, () => client.kv.get("a")));
    // The second member is tried after half of the timeout. The margin allows for a busy machine.
    const tookMs = performance.now() - startedMs;
    assert.ok(tookMs < 3_000, `${tookMs} ms`);
  });

  it("uses a slow member's response if it arrives after the read was also sent to another member", async () => {
    const slow = await startServer(async () => {
      await sleep(700);
      return emptyRange();
    });
    const silent = await startServer(never);
    await open({ endpoints: [slow.endpoint, silent.endpoint], timeoutMs: 1_000 }).kv.get("a");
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
      await client.kv.get("a");
      client.destroy();
    }
    assert.ok(Math.min(...readCounts) > 0, `asked ${readCounts}`);
  });

  it("lets calls in flight finish on the old server, and moves watches to the new server, when setEndpoints() changes the address", async () => {
    let finish = (): void => undefined;
    const before = await startServer(async () => {
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
      return emptyRange();
    });
    const network = await startFakeNetwork(before.port);
    const after = await startServer();
    const client = open({ endpoints: network.endpoint });
    const watcher = client.watch("a");
    await watcher.created;
    const read = client.kv.get("a");
    await sleep(50);
    client.setEndpoints([after.endpoint]);
    assert.deepEqual(client.endpoints, [after.endpoint]);
    await once(watcher, "created");
    await client.kv.put("a", "1");
    // Wait long enough for a liveness probe on the old connection.
    await sleep(2_500);
    finish();
    await read;
    await sleep(50);
    assert.equal(network.connections, 0);
  });
});

describe("MetaStoreClient.setEndpoints()", () => {
  const open = openClients();

  it("reports an unknown outcome for a lease renewal that was pending on a removed endpoint", async () => {
    const client = open({ endpoints: (await startServer()).endpoint, retryRoundsMax: 1 });
    await client.kv.get("a");
    const renewal = assert.rejects(client.leases.keepAliveOnce(7n), { outcome: "unknown" });
    await sleep(50);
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
    const network = await startFakeNetwork((await startServer(never)).port);
    const client = connect(network.endpoint);
    const read = client.kv.get("a");
    await sleep(100);
    network.dropAll();
    const write = client.kv.put("a", "1");
    // A free ephemeral port could be taken by a server of a parallel test, which would receive the write.
    const absent = connect("127.0.0.1:1");
    const waiting = absent.kv.put("a", "1");
    const unmade = absent.watch("a").created;
    await sleep(100);
    const startedMs = performance.now();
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
    assert.ok(performance.now() - startedMs < 500);
  });

  it("leaves no socket open, whether calls start just before or after it", async () => {
    const network = await startFakeNetwork((await startServer()).port);
    for (let i = 0; i < 10; i++) {
      const client = connect(network.endpoint);
      const use = (): Promise<unknown> =>
        Promise.allSettled([client.kv.get("a"), client.watch("a").created, client.leases.keepAliveOnce(1n)]);
      if (i % 2 === 0) await client.kv.get("a");
      const before = use();
      client.destroy();
      await Promise.all([before, use()]);
    }
    await sleep(300);
    assert.equal(network.connections, 0);
  });

  it("closes a socket that is still connecting to a host that drops packets", async () => {
    const sockets = (): number =>
      process.getActiveResourcesInfo().filter((name) => name === "TCPSocketWrap").length;
    const host = await startUnreachableHost();
    const before = sockets();
    const client = connect({ endpoints: host.endpoint, timeoutMs: 200 });
    await assert.rejects(client.kv.get("a"), { code: "UNAVAILABLE" });
    assert.equal(sockets(), before + 1);
    client.destroy();
    const early = connect(host.endpoint);
    const unsent = assert.rejects(early.kv.get("a"), { code: "CANCELLED" });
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
      process.stdin.once("data", () => {
        client.kv.get("a").catch(() => undefined);
        setTimeout(async () => {
          client.destroy();
          process.stdin.destroy();
          const hasSocket = () => process.getActiveResourcesInfo().includes("TCPSocketWrap");
          for (let count = 0; count < 100 && hasSocket(); count++) await new Promise(setImmediate);
          console.log(hasSocket() ? "open" : "closed");
        }, 100);
      });`;
    const args = ["--import", "tsx", "--input-type=module", "--eval", program];
    const running = promisify(execFile)(process.execPath, args, { timeout: 15_000 });
    await once(running.child.stdout!, "data");
    network.dropAll();
    running.child.stdin!.write("go\n");
    assert.equal((await running).stdout, "watching\nclosed\n");
  });
});
