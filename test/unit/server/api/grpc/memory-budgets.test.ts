import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { createDeferred } from "../../../../../src/lib/async/deferred.ts";
import { SystemClock, type Timer } from "../../../../../src/lib/clock.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { createGrpcServer } from "../../../../../src/server/api/grpc/index.ts";
import {
  type ResponseBudget,
  responseBudgetOf,
} from "../../../../../src/server/api/transport/response-budget.ts";
import type { MethodHandler, Transport } from "../../../../../src/server/api/transport/transport.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";
import { until } from "../fake-call.ts";

/** Runs periodic timers 50 times as fast, so that slow readers are detected within a fraction of a second. */
class FastClock extends SystemClock {
  override every(periodMs: number, fn: () => void): Timer {
    return super.every(periodMs / 50, fn);
  }
}

const MEBIBYTE = 1 << 20;

describe("The gRPC server's memory limits across all connections", () => {
  let transport: Transport | undefined;
  let responseBudget: ResponseBudget;
  const sessions: ClientHttp2Session[] = [];

  async function start(
    handle: MethodHandler,
    messageBytesMax: number,
    clock = new SystemClock(),
  ): Promise<void> {
    const methods = new Map([["/a.B/Call", handle]]);
    responseBudget = responseBudgetOf(clock);
    transport = createGrpcServer(methods, {
      ...transportOptions,
      messageBytesMax,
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

  it("delay compressed requests while the memory for decompressed requests (decompressedRequestBytesMax) is used up", async () => {
    const responded = createDeferred<Buffer>();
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
    await until(() => received === limits.decompressedRequestBytesMax / (4 * MEBIBYTE));
    await delay(100);
    assert.equal(received, 8);
    responded.resolve(Buffer.alloc(0));
    await until(() => ended === 20);
    assert.equal(received, 20);
  });

  it("close the stalled connection with the most unread data when unreadResponseBytesMax is exceeded", async () => {
    const response = Buffer.alloc(limits.unreadResponseBytesMax / 6);
    await start(
      { kind: "unary", handle: (request) => (request.length === 0 ? response : request) },
      1_000,
      new FastClock(),
    );
    const [small, large, wellBehaved] = [await session(), await session(), await session()];
    const sendRequest = (from: ClientHttp2Session) => call(from, Buffer.alloc(0)).pause().end();
    sendRequest(small);
    for (let i = 0; i < 4; i++) sendRequest(large);
    await until(() => responseBudget.bytes > 4.9 * response.length);
    assert.ok(!large.destroyed && !responseBudget.isFull);
    // The round trips let both connections use up their flow-control windows. The budget is then filled
    // without further traffic, so that the server finds both connections stalled in the same check.
    for (let i = 0; i < 10; i++) await once(call(wellBehaved, Buffer.from("hello")).end(), "data");
    const otherBytes = 1.5 * response.length;
    responseBudget.add(otherBytes);
    await until(() => large.destroyed).finally(() => responseBudget.add(-otherBytes));
    assert.equal(small.destroyed, false);
    const echo = call(wellBehaved, Buffer.from("hello"));
    echo.end();
    assert.equal(String((await once(echo, "data"))[0]).slice(5), "hello");
    assert.equal(responseBudget.isFull, false);
  });

  it("disconnect a slow client whose unread data exceeds unreadResponseBytesMax only when another response needs the memory", async () => {
    const response = Buffer.alloc(limits.unreadResponseBytesMax + 32 * MEBIBYTE);
    await start({ kind: "unary", handle: () => response }, 1_000, new FastClock());
    const slow = await session();
    const list = call(slow, Buffer.alloc(0));
    list.end();
    let readBytes = 0;
    list.on("data", (chunk: Buffer) => {
      readBytes += chunk.length;
      list.pause();
      setTimeout(() => list.resume(), 1);
    });
    await until(() => readBytes > 2 * MEBIBYTE);
    assert.ok(responseBudget.isFull && !slow.destroyed);
    const capacity = responseBudget.waitForCapacity();
    await until(() => slow.destroyed);
    await capacity;
  });

  it("resume a client's delayed request once the total size of unread responses falls below unreadResponseBytesMax", async () => {
    const list = Buffer.alloc(MEBIBYTE);
    await start({ kind: "unary", handle: (request) => (request.length === 0 ? list : request) }, 1_000);
    const from = await session();
    call(from, Buffer.alloc(0)).pause().end();
    await until(() => responseBudget.bytes > 0);
    responseBudget.add(limits.unreadResponseBytesMax);
    const echo = call(from, Buffer.from("hello"));
    const responded = once(echo, "data").then(([response]) => String(response).slice(5));
    echo.end();
    assert.equal(await Promise.race([responded, delay(50, "waits")]), "waits");
    responseBudget.add(-limits.unreadResponseBytesMax);
    assert.equal(await Promise.race([responded, delay(5_000, "timed out")]), "hello");
  });

  it("close the connection with the most bytes of incomplete requests when unfinishedRequestBytesMax is exceeded", async () => {
    const most = Buffer.alloc(60_000_000);
    const some = Buffer.alloc((limits.unfinishedRequestBytesMax - most.length) / 3);
    await start({ kind: "unary", handle: () => Buffer.alloc(0) }, most.length + 1);
    const heavy = await session();
    let isClosed = false;
    const heaviest = call(heavy, most, 0, most.length + 1).resume();
    heaviest.on("close", () => {
      isClosed = true;
    });
    // Once the data is written and a later PING is acknowledged, the server has received all of it.
    await until(() => heaviest.writableLength === 0);
    await promisify(heavy.ping.bind(heavy) as (callback: (error: Error | null) => void) => boolean)();
    const others: ClientHttp2Stream[] = [];
    for (let i = 0; i < 4; i++) others.push(call(await session(), some, 0, some.length + 1));
    await until(() => isClosed);
    const last = others.at(-1) as ClientHttp2Stream;
    last.end(Buffer.alloc(1));
    last.resume();
    const [trailers] = await once(last, "trailers");
    assert.equal(trailers["grpc-status"], "0");
  });
});
