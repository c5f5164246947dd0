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
import { responseBudget } from "../../../../../../src/server/api/transport/response-budget.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { StillAnswer } from "../still-answer.ts";

describe("What a stream over HTTP has for a client that does not read", () => {
  const clock = new SimClock();
  const hoards: StillAnswer[] = [];
  const open = () => {
    const answer = new StillAnswer();
    return { answer, stream: new StreamBackpressure(answer.asResponse, clock, () => hoards.push(answer)) };
  };

  it("counts among all unread answers until it is read, or the client has gone", () => {
    const before = responseBudget.bytes;
    const { answer, stream } = open();
    stream.write(Buffer.alloc(1_000));
    stream.write(Buffer.alloc(500));
    assert.deepEqual([stream.bytes, stream.messages, responseBudget.bytes - before], [1_500, 2, 1_500]);
    answer.read();
    assert.deepEqual([stream.bytes, stream.messages, responseBudget.bytes - before], [0, 0, 0]);
    stream.write(Buffer.alloc(700));
    answer.destroy();
    assert.equal(responseBudget.bytes, before);
  });

  it("costs the client its connection when it takes nothing while there is no room for others", () => {
    const { answer: small, stream } = open();
    stream.write(Buffer.alloc(10));
    clock.advance(60_000);
    assert.equal(small.destroyed, false);
    const { answer: large, stream: hoard } = open();
    hoard.write(Buffer.alloc(limits.unreadResponseBytesMax));
    const { answer: reader, stream: read } = open();
    read.write(Buffer.alloc(10));
    clock.advance(5_000);
    reader.read();
    read.write(Buffer.alloc(10));
    clock.advance(5_500);
    assert.deepEqual([large.destroyed, reader.destroyed], [true, false]);
    assert.ok(hoards.includes(large));
    for (const each of [small, reader]) each.destroy();
  });

  it("is left to a client with a slow line, for as long as it takes some of it", () => {
    const { answer, stream } = open();
    stream.write(Buffer.alloc(limits.unreadResponseBytesMax));
    for (let i = 0; i < 5; i++) {
      answer.writableLength *= 0.8;
      clock.advance(10_000);
    }
    assert.equal(answer.destroyed, false);
    clock.advance(10_000);
    assert.equal(answer.destroyed, true);
  });

  it("is not left to one who takes next to nothing, one message after the other", () => {
    const { answer, stream } = open();
    for (let i = 0; i < 100; i++) stream.write(Buffer.alloc(limits.unreadResponseBytesMax / 64));
    for (let i = 0; i < 3 && !answer.destroyed; i++) {
      answer.takeOne();
      clock.advance(10_000);
    }
    assert.equal(answer.destroyed, true);
  });

  it("is left to one over TLS, too", async () => {
    const read = (name: string) =>
      readFileSync(new URL(`../../../../../support/fixtures/tls/${name}`, import.meta.url));
    const server = createServer({ cert: read("localhost.cert.pem"), key: read("localhost.key.pem") });
    server.on("secureConnection", exposeWriteProgress);
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = connect({ port: (server.address() as AddressInfo).port, rejectUnauthorized: false });
    client.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const [, answer] = (await once(server, "request")) as [unknown, ServerResponse];
    const bytes = 32 << 20;
    responseBudget.add(limits.unreadResponseBytesMax);
    new StreamBackpressure(answer, clock, () => {}).write(Buffer.alloc(bytes));
    for await (const _ of client.iterator({ destroyOnReturn: false }))
      if (client.bytesRead > bytes / 2) break;
    clock.advance(10_000);
    const isLeft = !answer.destroyed;
    responseBudget.add(-limits.unreadResponseBytesMax);
    client.destroy();
    server.close();
    assert.ok(isLeft);
  });
});
