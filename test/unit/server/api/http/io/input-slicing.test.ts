import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { PassThrough } from "node:stream";
import { setImmediate as nextIteration } from "node:timers/promises";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { guardConnection } from "../../../../../../src/lib/exceptions/connection-boundary.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { FairScheduler } from "../../../../../../src/server/api/grpc/index.ts";
import { HttpServer } from "../../../../../../src/server/api/http/index.ts";
import { scheduleInput, sliceBufferedInput } from "../../../../../../src/server/api/http/io/input-slicing.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { contentOf } from "../../grpc/frame-peer.ts";

describe("The input of HTTP/1.1 connections", () => {
  const content = contentOf(65_536);
  let clock: SimClock;
  let scheduler: FairScheduler;
  const slicesByIteration = new Map<number, number>();
  beforeEach(() => {
    clock = new SimClock();
    slicesByIteration.clear();
    scheduler = new FairScheduler(clock, { openedTotal: 0 }, () => {});
  });

  /** Opens a connection whose parser takes a millisecond for each piece of input. */
  function open(early?: Buffer) {
    const socket = new PassThrough();
    const parsed: Buffer[] = [];
    guardConnection(socket, silentLogger);
    if (early !== undefined) socket.push(early);
    sliceBufferedInput(socket);
    socket.on("data", (chunk: Buffer) => {
      parsed.push(chunk);
      slicesByIteration.set(scheduler.iteration, (slicesByIteration.get(scheduler.iteration) ?? 0) + 1);
      clock.moveBy(1);
    });
    scheduleInput(socket, scheduler, { measureInput() {} });
    return { socket, parsed };
  }

  it("is parsed completely and in order, for a few milliseconds per event-loop iteration", async () => {
    const connections = Array.from({ length: 50 }, () => open());
    await nextIteration();
    for (const { socket } of connections) socket.push(content);
    clock.runDeferred();
    assert.ok(Math.max(...slicesByIteration.values()) <= 5, [...slicesByIteration.values()].join());
    for (const { parsed } of connections) assert.deepEqual(Buffer.concat(parsed), content);
  });

  it("waits for processing time even if it was read before the parser was attached", async () => {
    const { parsed } = open(content);
    await nextIteration();
    assert.equal(parsed.length, 1);
    clock.runDeferred();
    assert.deepEqual(Buffer.concat(parsed), content);
  });

  it("keeps waiting if its reader resumes it, and stays paused after the wait if its reader has paused it", async () => {
    const { socket, parsed } = open(content);
    await nextIteration();
    socket.resume();
    await nextIteration();
    socket.pause();
    clock.runDeferred();
    assert.equal(parsed.length, 1);
    socket.resume();
    await nextIteration();
    assert.equal(parsed.length, 2);
  });

  it("is parsed immediately if it is short, even if other connections have used up the time", async () => {
    const { socket, parsed } = open();
    await nextIteration();
    scheduler.spend(1_000);
    socket.push(Buffer.alloc(500));
    assert.equal(parsed.length, 1);
  });

  it("reaches a request handler over many event-loop iterations if it consists of one-byte chunks", async () => {
    const system = new SystemClock();
    let countInIteration = 0;
    let countMax = 0;
    // Every reading of this clock is a millisecond later, so that the result does not depend on the host's speed.
    let nowMs = 0;
    system.nowMs = () => nowMs++;
    const server = new HttpServer({
      listener: (req, res) => {
        req.on("end", () => res.end());
        req.on("data", () => {
          if (countInIteration++ === 0) setImmediate(() => (countInIteration = 0));
          countMax = Math.max(countMax, countInIteration);
        });
      },
      address: { host: "127.0.0.1", port: 0 },
      tls: undefined,
      bodyBytesMax: 1_000_000,
      memory: createMemory(system),
      clock: system,
      log: silentLogger,
    });
    const client = connect(await server.listen(), "127.0.0.1");
    const body = "1\r\nx\r\n".repeat(50_000);
    client.write(`PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n${body}0\r\n\r\n`);
    await once(client, "data");
    client.destroy();
    await server.close(0);
    assert.ok(countMax > 0 && countMax < 6_000, `${countMax} chunks in one iteration`);
  });
});
