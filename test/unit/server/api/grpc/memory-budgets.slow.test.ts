import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { setTimeout as delay } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { type Clock, SystemClock } from "../../../../../src/lib/clock.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { tooManyRequests } from "../../../../../src/server/api/grpc/grpc-status.ts";
import { createGrpcServer } from "../../../../../src/server/api/grpc/index.ts";
import { costBytes } from "../../../../../src/server/api/memory/client-account.ts";
import type { ClientMemory } from "../../../../../src/server/api/memory/client-memory.ts";
import type { MethodHandler, Transport } from "../../../../../src/server/api/transport/transport.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";
import { createMemory, fillResponses } from "../../../../support/client-memory.ts";
import { isBlocked, settleIo, until } from "../../../../support/harness/polling.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";

const MEBIBYTE = 1 << 20;

describe("The gRPC server's memory limits across all connections", () => {
  let transport: Transport | undefined;
  let memory: ClientMemory;
  const sessions: ClientHttp2Session[] = [];

  async function start(
    handle: MethodHandler,
    messageBytesMax: number,
    clock: Clock = new SystemClock(),
  ): Promise<void> {
    const methods = new Map([["/a.B/Call", handle]]);
    memory = createMemory(clock, { bytesMax: limits.clientBytesMin, messageBytesMax });
    transport = createGrpcServer(methods, {
      ...transportOptions,
      messageBytesMax,
      memory,
      clock,
    });
    await transport.listen();
  }
  afterEach(async () => {
    for (const session of sessions.splice(0)) session.destroy();
    await transport?.close(0);
  });

  async function session(): Promise<ClientHttp2Session> {
    const opened = connect(`http://127.0.0.1:${transport?.ports[0]}`);
    sessions.push(opened.on("error", () => {}));
    await once(opened, "remoteSettings");
    return opened;
  }

  function call(from: ClientHttp2Session, message: Buffer, flag = 0, claimedBytes = message.length) {
    const prefix = Buffer.alloc(5);
    prefix[0] = flag;
    prefix.writeUInt32BE(claimedBytes, 1);
    const head = { ":method": "POST", ":path": "/a.B/Call", "content-type": "application/grpc" };
    const stream: ClientHttp2Stream = from.request({ ...head, "grpc-encoding": "gzip" });
    stream.on("error", () => {});
    stream.write(Buffer.concat([prefix, message]));
    return stream;
  }

  it("delay compressed requests while the memory for decompressed requests is used up", async () => {
    const responded = Promise.withResolvers<Buffer>();
    let received = 0;
    const handle = () => {
      received++;
      return responded.promise;
    };
    await start({ kind: "unary", handle }, 4 * MEBIBYTE);
    const from = await session();
    const bomb = gzipSync(Buffer.alloc(4 * MEBIBYTE));
    let ended = 0;
    for (let i = 0; i < 20; i++)
      call(from, bomb, 1)
        .on("close", () => ended++)
        .resume()
        .end();
    await until(() => received === 2);
    await delay(100);
    assert.equal(received, 2);
    responded.resolve(Buffer.alloc(0));
    await until(() => ended === 20);
    assert.equal(received, 20);
  });

  it("keep counting a reset call and its request until the handler has finished", async () => {
    const responded = Promise.withResolvers<Buffer>();
    let received = 0;
    await start(
      { kind: "unary", handle: () => (++received > 0 ? responded.promise : Buffer.alloc(0)) },
      MEBIBYTE,
    );
    const from = await session();
    call(from, Buffer.alloc(MEBIBYTE)).end();
    await until(() => received === 1);
    const { bytes } = memory.connections;
    from.destroy();
    await until(() => memory.connections.bytes < bytes);
    assert.deepEqual([memory.connections.bytes, memory.requests.bytes], [costBytes.stream, MEBIBYTE]);
    responded.resolve(Buffer.alloc(0));
    await until(() => memory.connections.bytes === 0 && memory.requests.bytes === 0);
  });

  it("count a response in full until its last byte has been sent", async () => {
    await start({ kind: "unary", handle: () => Buffer.alloc(100_000) }, 1_000);
    const from = await session();
    const stream = call(from, Buffer.alloc(0)).pause().end();
    await once(stream, "readable");
    assert.ok(memory.responses.bytes >= 100_000, `${memory.responses.bytes} bytes`);
    stream.resume();
    await until(() => memory.responses.bytes === 0);
  });

  it("disconnect a client that reads nothing only when another response needs the memory", async () => {
    const response = Buffer.alloc(16 * MEBIBYTE);
    const clock = new TestClock();
    await start(
      { kind: "unary", handle: (request) => (request.length === 0 ? response : request) },
      1_000,
      clock,
    );
    const [stalled, wellBehaved] = [await session(), await session()];
    call(stalled, Buffer.alloc(0)).pause().end();
    await until(() => memory.responses.isFull);
    await clock.advanceInSteps(10_000, 1_000);
    assert.equal(stalled.destroyed, false);
    await clock.advanceUntil(Promise.resolve(memory.responses.waitForCapacity({ isCancelled: false })));
    await until(() => stalled.destroyed);
    const echo = call(wellBehaved, Buffer.from("hello")).end();
    assert.equal(String((await once(echo, "data"))[0]).slice(5), "hello");
  });

  it("resume a client's delayed request once other clients have read their responses", async () => {
    const list = Buffer.alloc(MEBIBYTE);
    await start({ kind: "unary", handle: (request) => (request.length === 0 ? list : request) }, 1_000);
    const from = await session();
    call(from, Buffer.alloc(0)).pause().end();
    await until(() => memory.responses.bytes > 0);
    const free = fillResponses(memory);
    const echo = call(from, Buffer.from("hello"));
    const responded = once(echo, "data").then(([response]) => String(response).slice(5));
    echo.end();
    assert.ok(await isBlocked(responded));
    free();
    assert.equal(await responded, "hello");
  });

  it("reject stalled incomplete requests, so that a larger request of a new client succeeds", async () => {
    await start({ kind: "unary", handle: () => Buffer.alloc(0) }, 2 * MEBIBYTE);
    const attacker = await session();
    const statuses: unknown[] = [];
    // These nearly fill the memory for requests, including what it can borrow from that for connections.
    for (let i = 0; i < 570; i++)
      call(attacker, Buffer.alloc(60_000), 0, 60_001).on("response", (head) =>
        statuses.push(head["grpc-status"]),
      );
    await until(() => memory.requests.bytes > 570 * 60_000);
    await settleIo();
    const [trailers] = await once(
      call(await session(), Buffer.alloc(2 * MEBIBYTE))
        .end()
        .resume(),
      "trailers",
    );
    assert.equal(trailers["grpc-status"], "0");
    await until(() => statuses.length > 0);
    assert.deepEqual(new Set(statuses), new Set([String(tooManyRequests.code)]));
  });
});
