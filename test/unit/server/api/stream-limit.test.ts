import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { StreamLimit, streamsMaxOf, streamWeightOf } from "../../../../src/server/api/stream-limit.ts";
import { startServer } from "../../../../src/server/server.ts";
import { ServerFixture } from "../server-fixture.ts";

describe("The limit on open streams across all connections", () => {
  let limit: StreamLimit;
  let evicted: string[];
  beforeEach(() => {
    limit = new StreamLimit(32, new SystemClock(), silentLogger);
    evicted = [];
  });

  /** Opens a connection with `count` streams. The first character of `name` is its host. */
  function connection(name: string, count: number) {
    const account = limit.open(name.charAt(0), () => evicted.push(name));
    assert.ok(account.acquire(count));
    return account;
  }

  it("rejects new streams on the connection with the most streams when the limit is reached", () => {
    connection("a1", 2);
    const largest = connection("b1", 30);
    assert.deepEqual([largest.acquire(1), largest.acquire(1)], [false, false]);
    largest.release(1);
    assert.equal(largest.acquire(1), true);
    assert.deepEqual(evicted, []);
  });

  it("closes the connection with the most streams to admit a stream on another connection from the same host", () => {
    connection("a1", 2);
    connection("a2", 30);
    connection("a3", 1);
    assert.deepEqual(evicted, ["a2"]);
  });

  it("makes room by closing connections of the host with the most streams, even if another host has the busiest connection", () => {
    const large = connection("a1", 12);
    for (let i = 0; i < 20; i++) connection(`b${i}`, 1);
    assert.equal(large.acquire(1), true);
    assert.deepEqual(evicted, ["b0", "b1"]);
  });

  it("closes an anonymous connection instead of an authenticated one that has more streams", () => {
    connection("a0", 20).markAuthenticated();
    for (let i = 1; i <= 4; i++) connection(`a${i}`, 4);
    assert.deepEqual(evicted, ["a1"]);
  });

  it("makes room for a new client by closing a connection that uses the whole limit, even an authenticated one", () => {
    connection("a1", 32).markAuthenticated();
    connection("b1", 1);
    assert.deepEqual(evicted, ["a1"]);
  });

  it("does not subtract streams twice if they end after their connection has closed", () => {
    const closed = connection("a1", 32);
    closed.close();
    closed.release(32);
    assert.equal(connection("a2", 32).acquire(1), false);
  });

  it("scales with memory from a minimum (streamsMin), and counts a stream with large headers as several streams", () => {
    assert.deepEqual([streamsMaxOf(0), streamsMaxOf(2 ** 30)], [limits.streamsMin, 131_072]);
    assert.deepEqual([streamWeightOf(1_500), streamWeightOf(limits.headerBytesMax)], [1, 33]);
  });
});

describe("A member at its stream limit", () => {
  it("rejects a client that floods it with idle streams, and still serves others (anonymous-streams)", async () => {
    const fixture = new ServerFixture();
    const config = fixture.config({});
    const server = await startServer({ ...config, memory: { ...config.memory, storeBytes: 1 << 20 } });
    const flood = connect(`http://${server.addresses.client[0]}`).on("error", () => {});
    try {
      const head = {
        ":method": "POST",
        ":path": "/etcdserverpb.Watch/Watch",
        "content-type": "application/grpc",
      };
      const open = () => flood.request({ ...head, padding: "x".repeat(30_000) }).on("error", () => {});
      const fitting = Math.floor(limits.streamsMin / streamWeightOf(30_500));
      // Streams that have ended do not count.
      const unary = { ...head, ":path": "/etcdserverpb.KV/Range" };
      for (let i = 0; i < 20; i++) await once(flood.request(unary).end().resume(), "close");
      const streams = Array.from({ length: fitting + 1 }, open);
      const [error] = await once(streams[fitting]!, "error");
      assert.match(error.message, /REFUSED_STREAM/);
      assert.equal(streams.filter((stream) => stream.closed).length, 1);
      const goneAway = once(flood, "goaway");
      assert.equal((await fetch(`http://${server.addresses.client[0]}/livez`)).status, 200);
      await goneAway;
    } finally {
      flood.destroy();
      await server.close();
      await fixture.end();
    }
  });
});
