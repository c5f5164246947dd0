import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { connect as connectTcp, createServer as createTcpServer } from "node:net";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { connect as connectTls, createServer, type TLSSocket } from "node:tls";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { costBytes } from "../../../../../src/server/api/memory/client-account.ts";
import type { ClientMemory } from "../../../../../src/server/api/memory/client-memory.ts";
import { MemoryPool } from "../../../../../src/server/api/memory/memory-pool.ts";
import { startServer } from "../../../../../src/server/server.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createMemory, fillResponses, openAccount } from "../../../../support/client-memory.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { ServerFixture } from "../../server-fixture.ts";

describe("A pool of client memory at its limit", () => {
  let clock: SimClock;
  let pool: MemoryPool;
  let dropped: string[];
  beforeEach(() => {
    clock = new SimClock();
    pool = new MemoryPool({ name: "tests", bytesMax: 3_200, outsizedShare: 1 / 2, clock, log: silentLogger });
    dropped = [];
  });

  /** Adds a hold, whose host is the first character of `name`. A name that ends in "!" is trusted, and one in "+" proven. */
  function hold(name: string, bytes: number, isReleasedAtOnce = true) {
    clock.advance(1);
    const added = pool.open(
      { host: name.charAt(0), isTrusted: name.endsWith("!"), isProven: name.endsWith("+") },
      () => {
        dropped.push(name);
        if (isReleasedAtOnce) pool.release(added);
      },
    );
    assert.ok(pool.tryAdd(added, bytes), `${name} was rejected`);
    return added;
  }

  it("rejects the growth of an outsized hold instead of dropping others", () => {
    hold("a1", 200);
    const largest = hold("a2", 3_000);
    assert.deepEqual([pool.tryAdd(largest, 1), pool.tryAdd(largest, 1), dropped], [false, false, []]);
    pool.add(largest, -1);
    assert.equal(pool.tryAdd(largest, 1), true);
  });

  it("drops an outsized hold for a newcomer, even a trusted one", () => {
    hold("a1!", 3_200);
    hold("b1", 1);
    assert.deepEqual(dropped, ["a1!"]);
  });

  it("drops the holds without progress, and not a larger one that is growing", () => {
    const growing = hold("a0", 800);
    for (let i = 1; i <= 8; i++) hold(`a${i}`, 300);
    clock.advance(1);
    assert.equal(pool.tryGrowTo(growing, 1_000), true);
    assert.deepEqual(dropped, ["a1", "a2"]);
  });

  it("spares an old hold that is far smaller than the others", () => {
    hold("a0", 10);
    for (let i = 1; i <= 4; i++) hold(`a${i}`, 1_000);
    assert.deepEqual(dropped, ["a1", "a2"]);
  });

  it("drops holds of the host that holds the most, even if another host has the largest and oldest", () => {
    hold("a1", 1_200);
    for (let i = 0; i <= 20; i++) hold(`b${i}`, 100);
    assert.deepEqual(dropped, ["b0", "b1", "b2"]);
  });

  it("drops an untrusted hold instead of a larger and older trusted one", () => {
    hold("a0!", 2_000);
    for (let i = 1; i <= 4; i++) hold(`a${i}`, 400);
    assert.deepEqual(dropped, ["a1", "a2"]);
  });

  it("drops the hold of a connection that has completed no request instead of an older one of a connection that has", () => {
    hold("a0+", 2_000);
    for (let i = 1; i <= 4; i++) hold(`a${i}`, 400);
    assert.deepEqual(dropped, ["a1", "a2"]);
  });

  it("does not drop a protected hold, and rejects the newcomer instead", () => {
    hold("a1", 3_200).progressAtMs += 1_000;
    assert.throws(() => hold("a2", 1), /was rejected/);
    clock.advance(1_000);
    hold("a2", 1);
    assert.deepEqual(dropped, ["a1"]);
  });

  it("counts dropped holds until they are released, and never exceeds twice its limit", () => {
    const first = hold("a1", 3_200, false);
    hold("a2", 3_200, false);
    assert.throws(() => hold("a3", 1), /was rejected/);
    assert.equal(pool.bytes, 6_400);
    pool.release(first);
    hold("a3", 1);
  });
});

describe("The rule for slow readers", () => {
  let clock: SimClock;
  let memory: ClientMemory;
  let isAuthEnabled: boolean;
  beforeEach(() => {
    clock = new SimClock();
    isAuthEnabled = false;
    memory = createMemory(clock, { bytesMax: limits.clientBytesMin, isAuthEnabled: () => isAuthEnabled });
  });

  /** Opens a connection whose unread responses are `share` of the limit. */
  function reader(share: number, hasQueuedOutput = true) {
    const handle = { bytesWritten: 0, writeQueueSize: 0 };
    const socket = Object.assign(new PassThrough(), { _handle: handle });
    const account = memory.accountOf(socket);
    account.serve(socket, { inputBytes: 0, hasQueuedOutput });
    account.addUnread(share * memory.responses.bytesMax);
    clock.advance(1);
    const read = (fraction: number) => (handle.bytesWritten += fraction * account.unreadBytes);
    return { account, read };
  }
  const needMemory = () => void memory.responses.waitForCapacity({ isCancelled: false });

  it("disconnects no client while no response waits", () => {
    const { account } = reader(1.5);
    clock.advance(60_000);
    assert.equal(account.isClosed, false);
    needMemory();
    clock.advance(1);
    assert.equal(account.isClosed, true);
  });

  it("disconnects a client that reads less than slowReaderShareMin in slowReaderSecondsMax, and keeps a faster one", () => {
    const [steady, trickling] = [reader(1), reader(0.5)];
    const sharePerSecond = limits.slowReaderShareMin / limits.slowReaderSecondsMax;
    needMemory();
    for (let second = 0; second < 20; second++) {
      steady.read(1.1 * sharePerSecond);
      trickling.read(0.9 * sharePerSecond);
      clock.advance(1_000);
    }
    assert.deepEqual([steady.account.isClosed, trickling.account.isClosed], [false, true]);
  });

  it("keeps a client whose response waits for the server", () => {
    const { account } = reader(1.5, false);
    needMemory();
    clock.advance(60_000);
    assert.equal(account.isClosed, false);
  });

  it("disconnects the stalest clients immediately at twice the limit, but not for one response of any size", () => {
    const whole = reader(10);
    clock.advance(1);
    assert.equal(whole.account.isClosed, false);
    whole.account.evict();
    const readers = Array.from({ length: 23 }, () => reader(0.1));
    assert.deepEqual([readers[0]?.account.isClosed, readers.at(-1)?.account.isClosed], [true, false]);
  });

  it("with authentication enabled, does not make a response wait for untrusted clients", () => {
    isAuthEnabled = true;
    const [trusted, anonymous] = [reader(0.6), reader(0.6)];
    trusted.account.isTrusted = true;
    needMemory();
    clock.advance(1);
    assert.deepEqual([trusted.account.isClosed, anonymous.account.isClosed], [false, true]);
  });

  it("resumes the oldest and the newest waiting response in turns", async () => {
    const free = fillResponses(memory);
    const resumed: number[] = [];
    for (const i of [0, 1, 2, 3])
      void memory.responses.waitForCapacity({ isCancelled: false }).then(() => resumed.push(i));
    free();
    clock.advance(1);
    await setImmediate();
    assert.deepEqual(resumed, [0, 3, 1, 2]);
  });

  it("keeps freed memory for a waiting response, so that shorter ones cannot starve it", () => {
    const { account } = reader(1.1, false);
    assert.equal(memory.responses.admits(100_000), true);
    needMemory();
    assert.equal(memory.responses.admits(100_000), false);
    account.addUnread(-account.unreadBytes);
    assert.equal(memory.responses.admits(100_000), false);
    clock.advance(1);
    assert.equal(memory.responses.admits(100_000), true);
  });

  it("sees the progress of a TLS client within a single write", async () => {
    const read = (name: string) =>
      readFileSync(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url));
    const server = createServer({ cert: read("localhost.cert.pem"), key: read("localhost.key.pem") });
    const client = connectTls({ port: await listenOnLoopback(server), rejectUnauthorized: false });
    const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
    const bytes = 32 << 20;
    socket.on("error", () => {}).write(Buffer.alloc(bytes));
    for await (const _ of client.iterator({ destroyOnReturn: false }))
      if (client.bytesRead > bytes / 2) break;
    const { sentBytes } = memory.accountOf(socket);
    client.destroy();
    server.close();
    assert.ok(sentBytes > bytes / 2 && sentBytes < bytes, `${sentBytes} bytes`);
  });
});

describe("A member whose memory for connections is used up", () => {
  it("rejects a client that floods it with idle streams, and still serves others (anonymous-streams)", async () => {
    const fixture = new ServerFixture();
    const config = fixture.config({});
    const server = await startServer({ ...config, memory: { ...config.memory, clientBytes: 4 << 20 } });
    const url = `http://${server.addresses.client[0]}`;
    const flood = connect(url).on("error", () => {});
    try {
      const head = {
        ":method": "POST",
        ":path": "/etcdserverpb.Watch/Watch",
        "content-type": "application/grpc",
      };
      // Streams that have ended do not count.
      const unary = { ...head, ":path": "/etcdserverpb.KV/Range" };
      for (let i = 0; i < 20; i++) await once(flood.request(unary).end().resume(), "close");
      const fitting = ((4 << 20) * (3 / 8) - costBytes.socket - costBytes.http2) / costBytes.stream;
      const streams = Array.from({ length: fitting + 1 }, () => flood.request(head).on("error", () => {}));
      const [error] = await once(streams[fitting]!, "error");
      assert.match(error.message, /REFUSED_STREAM/);
      const goneAway = once(flood, "goaway");
      const page = await (await fetch(`${url}/metrics`)).text();
      assert.match(page, /^metastore_client_memory_drops_total\{use="connections"\} 1$/m);
      await goneAway;
    } finally {
      flood.destroy();
      await server.close();
      await fixture.end();
    }
  });
});

describe("The memory for requests, with authentication enabled", () => {
  let memory: ClientMemory;
  beforeEach(() => {
    memory = createMemory(new SimClock(), { bytesMax: 64 << 20, isAuthEnabled: () => true });
  });

  /** Opens a connection that has one request in a handler. The account is returned if the request was accepted. */
  function run(isTrusted: boolean, bytes: number) {
    const account = Object.assign(openAccount(memory), { isTrusted });
    return memory.requests.tryAdd(account.openRunningRequest(), bytes) ? account : undefined;
  }

  it("is taken from the queued logins of anonymous clients if a user with a role needs it", () => {
    const logins = Array.from({ length: 12 }, () => run(false, memory.requests.bytesMax / 12));
    openAccount(memory).addFixed(memory.connections.bytesMax - memory.connections.bytes - 100_000);
    assert.ok(run(true, 1_000_000));
    assert.ok(logins.some((account) => account?.isClosed));
  });

  it("is never taken from a user with a role for an anonymous client, however long the user's request has waited", () => {
    const waiting = run(true, memory.requests.bytesMax);
    (memory.clock as SimClock).moveBy(2 * limits.runningRequestProtectedMs);
    assert.equal(run(false, 16_000), undefined);
    assert.equal(waiting?.isClosed, false);
  });

  it("includes the memory that connections leave unused, but only for users with a role", () => {
    assert.equal(run(false, 2 * memory.requests.bytesMax), undefined);
    assert.ok(run(true, 2 * memory.requests.bytesMax));
  });
});

describe("A connection that is closed to free its memory", () => {
  it("discards the input in its paused socket, without passing it to the protocol", () => {
    const socket = new PassThrough().on("data", () => assert.fail("input was delivered")).pause();
    socket.push(Buffer.alloc(60_000));
    socket.push(Buffer.alloc(60_000));
    createMemory().accountOf(socket, "host").evict();
    assert.equal(socket.readableLength, 0);
  });
});

describe("Client memory when many connections send input at once", () => {
  it("reads little more than its limit in one event-loop iteration, and the rest in later ones", async () => {
    const [count, chunk] = [200, Buffer.alloc(30_000)];
    const memory = createMemory(undefined, { bytesMax: 8 << 20 });
    const [accepted, finished] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let [acceptedCount, finishedCount, iterationBytes, peakBytes] = [0, 0, 0, 0];
    const server = createTcpServer((socket) => {
      const account = memory.accountOf(socket);
      const protocol = { inputBytes: 0 };
      account.serve(socket, protocol);
      socket.on("data", ({ length }: Buffer) => {
        if (iterationBytes === 0) void setImmediate().then(() => (iterationBytes = 0));
        iterationBytes += length;
        peakBytes = Math.max(peakBytes, iterationBytes);
        protocol.inputBytes += length;
        account.measureInput();
        if (protocol.inputBytes === chunk.length && ++finishedCount === count) finished.resolve();
      });
      if (++acceptedCount === count) accepted.resolve();
    });
    const port = await listenOnLoopback(server);
    const sockets = Array.from({ length: count }, () => connectTcp(port, "127.0.0.1").on("error", () => {}));
    try {
      await Promise.all([accepted.promise, ...sockets.map((socket) => once(socket, "connect"))]);
      for (const socket of sockets) socket.write(chunk);
      await finished.promise;
      assert.ok(peakBytes <= memory.connections.bytesMax, `${peakBytes} bytes were read in one iteration`);
    } finally {
      for (const socket of sockets) socket.destroy();
      server.close();
    }
  });
});
