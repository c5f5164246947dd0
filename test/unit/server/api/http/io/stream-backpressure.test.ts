import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { connect } from "node:tls";
import { limits } from "../../../../../../src/lib/limits.ts";
import { StreamBackpressure } from "../../../../../../src/server/api/http/io/stream-backpressure.ts";
import { exposeWriteProgress } from "../../../../../../src/server/api/http/io/write-progress.ts";
import { responseBudgetOf } from "../../../../../../src/server/api/transport/response-budget.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { FakeResponse } from "../fake-response.ts";

describe("Backpressure on streamed HTTP responses", () => {
  const clock = new SimClock();
  const stalledResponses: FakeResponse[] = [];
  const open = () => {
    const res = new FakeResponse();
    return {
      res,
      stream: new StreamBackpressure(res.asResponse, clock, () => stalledResponses.push(res)),
    };
  };

  it("counts data toward the memory limit for unread responses until the client reads it or disconnects", () => {
    const before = responseBudgetOf(clock).bytes;
    const { res, stream } = open();
    stream.write(Buffer.alloc(1_000));
    stream.write(Buffer.alloc(500));
    assert.deepEqual(
      [stream.bytes, stream.messages, responseBudgetOf(clock).bytes - before],
      [1_500, 2, 1_500],
    );
    res.read();
    assert.deepEqual([stream.bytes, stream.messages, responseBudgetOf(clock).bytes - before], [0, 0, 0]);
    stream.write(Buffer.alloc(700));
    res.destroy();
    assert.equal(responseBudgetOf(clock).bytes, before);
  });

  it("disconnects a client that has stopped reading if the server holds too much unread data (unreadResponseBytesMax)", () => {
    const { res: small, stream } = open();
    stream.write(Buffer.alloc(10));
    clock.advance(60_000);
    assert.equal(small.destroyed, false);
    const { res: large, stream: stalled } = open();
    stalled.write(Buffer.alloc(limits.unreadResponseBytesMax));
    const { res: reader, stream: read } = open();
    read.write(Buffer.alloc(10));
    clock.advance(5_000);
    reader.read();
    read.write(Buffer.alloc(10));
    clock.advance(5_500);
    assert.deepEqual([large.destroyed, reader.destroyed], [true, false]);
    assert.ok(stalledResponses.includes(large));
    for (const each of [small, reader]) each.destroy();
  });

  it("disconnects all stalled clients when a response has to wait for memory, even if disconnecting one would free enough", async () => {
    const budget = responseBudgetOf(clock);
    const clients = Array.from({ length: 64 }, open);
    for (const { stream } of clients) stream.write(Buffer.alloc(limits.unreadResponseBytesMax / 64));
    const waiting = budget.waitForCapacity();
    clock.advance(10_000);
    const connected = clients.filter(({ res }) => !res.destroyed);
    for (const { res } of connected) res.destroy();
    await waiting;
    assert.equal(connected.length, 0);
  });

  it("does not disconnect a stalled client if no other response has waited for memory since the stall began", async () => {
    const budget = responseBudgetOf(clock);
    const early = open();
    early.stream.write(Buffer.alloc(1_000));
    budget.add(limits.unreadResponseBytesMax);
    const waiting = budget.waitForCapacity();
    budget.add(-limits.unreadResponseBytesMax);
    await waiting;
    early.res.writableLength /= 2;
    const late = open();
    late.stream.write(Buffer.alloc(1_000));
    clock.advance(60_000);
    assert.deepEqual([early.res.destroyed, late.res.destroyed], [false, false]);
    for (const { res } of [early, late]) res.destroy();
  });

  it("does not disconnect a slow client as long as it reads 20% of its pending data every 10 s", () => {
    const { res, stream } = open();
    stream.write(Buffer.alloc(limits.unreadResponseBytesMax));
    for (let i = 0; i < 5; i++) {
      res.writableLength *= 0.8;
      clock.advance(10_000);
    }
    assert.equal(res.destroyed, false);
    clock.advance(10_000);
    assert.equal(res.destroyed, true);
  });

  it("disconnects a client that reads under 10% of its pending data in 10 s if the server holds too much unread data", () => {
    const { res, stream } = open();
    for (let i = 0; i < 100; i++) stream.write(Buffer.alloc(limits.unreadResponseBytesMax / 64));
    for (let i = 0; i < 3 && !res.destroyed; i++) {
      res.readOne();
      clock.advance(10_000);
    }
    assert.equal(res.destroyed, true);
  });

  it("does not disconnect a TLS client that is still reading a large response when the server holds too much unread data", async () => {
    const read = (name: string) =>
      readFileSync(new URL(`../../../../../support/fixtures/tls/${name}`, import.meta.url));
    const server = createServer({ cert: read("localhost.cert.pem"), key: read("localhost.key.pem") });
    server.on("secureConnection", exposeWriteProgress);
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = connect({ port: (server.address() as AddressInfo).port, rejectUnauthorized: false });
    client.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const [, res] = (await once(server, "request")) as [unknown, ServerResponse];
    const bytes = 32 << 20;
    responseBudgetOf(clock).add(limits.unreadResponseBytesMax);
    new StreamBackpressure(res, clock, () => {}).write(Buffer.alloc(bytes));
    for await (const _ of client.iterator({ destroyOnReturn: false }))
      if (client.bytesRead > bytes / 2) break;
    clock.advance(10_000);
    const isConnected = !res.destroyed;
    responseBudgetOf(clock).add(-limits.unreadResponseBytesMax);
    client.destroy();
    server.close();
    assert.ok(isConnected);
  });
});
