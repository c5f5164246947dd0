import assert from "node:assert/strict";
import { once } from "node:events";
import type { RequestListener } from "node:http";
import { connect, type Socket } from "node:net";
import { type Clock, SystemClock } from "../../../../../../src/lib/clock.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { HttpServer } from "../../../../../../src/server/api/http/index.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { untilCollected } from "../../../../../support/harness/garbage.ts";
import { settleIo, until } from "../../../../../support/harness/polling.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";

const GRACE_MS = 20;
const LARGE_BYTES = 30_000_000;

describe("An HTTP server with responses in flight", () => {
  const clients: Socket[] = [];
  let server: HttpServer;

  async function startRequest(
    listener: RequestListener,
    pipelined = "",
    clock: Clock = new SystemClock(),
  ): Promise<Socket> {
    const address = { host: "127.0.0.1", port: 0 };
    server = new HttpServer({
      listener,
      address,
      tls: undefined,
      bodyBytesMax: 1_000,
      memory: createMemory(clock, { bytesMax: 8 * LARGE_BYTES }),
      clock,
      log: silentLogger,
    });
    const client = connect(await server.listen(), address.host);
    client.on("error", () => {});
    clients.push(client);
    client.write(`GET / HTTP/1.1\r\nHost: a\r\n\r\n${pipelined}`);
    return client;
  }

  afterEach(async () => {
    for (const client of clients.splice(0)) client.destroy();
    await server.close(0);
  });

  it("frees a connection's memory if the client disconnects while its pipelined requests are still queued", async () => {
    let first: WeakRef<Socket> | undefined;
    const closed = Promise.withResolvers<void>();
    const client = await startRequest((req, res) => {
      first = new WeakRef(req.socket.once("close", closed.resolve));
      res.write("it never ends");
    }, "GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(3));
    await once(client, "readable");
    client.resetAndDestroy();
    await closed.promise;
    await untilCollected(first!);
  });

  it("leaves no response open if the client disconnects while pipelined requests wait behind a large response", async () => {
    const open = new Set<unknown>();
    const closed = Promise.withResolvers<void>();
    const client = await startRequest((req, res) => {
      open.add(res.once("close", () => open.delete(res)));
      req.socket.once("close", closed.resolve);
      if (req.url === "/") res.end(Buffer.alloc(LARGE_BYTES));
    }, "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /watch HTTP/1.1\r\nHost: a\r\n\r\n");
    await once(client, "readable");
    client.resetAndDestroy();
    await closed.promise;
    await settleIo();
    assert.equal(open.size, 0);
  });

  it("disconnects the client that has stalled longest when unread responses far exceed their memory", async () => {
    const response = Buffer.alloc(LARGE_BYTES);
    const first = await startRequest((_req, res) => res.end(response));
    await once(first, "readable");
    const port = first.remotePort!;
    const others: Socket[] = [];
    for (let i = 0; i < 3; i++) {
      const client = connect(port, "127.0.0.1");
      clients.push(client);
      others.push(client);
      client.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
      await once(client, "readable");
    }
    const received = async (client: Socket): Promise<number> => {
      let bytes = 0;
      client.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
      });
      await until(() => client.closed || bytes >= LARGE_BYTES);
      return bytes;
    };
    assert.ok((await received(first)) < LARGE_BYTES);
    assert.ok((await received(others.at(-1)!)) >= LARGE_BYTES);
  });

  it("finishes sending a fully generated response to a slow client during shutdown, even after the grace period", async () => {
    const clock = new TestClock();
    const client = await startRequest((_req, res) => res.end(Buffer.alloc(LARGE_BYTES)), "", clock);
    await once(client, "readable");
    const closing = server.close(GRACE_MS);
    await clock.advanceInSteps(10 * GRACE_MS, GRACE_MS);
    let received = 0;
    for await (const chunk of client) received += (chunk as Buffer).length;
    assert.ok(received > LARGE_BYTES, `${received} bytes`);
    await closing;
  });

  it("still answers a pending write request during shutdown, even after the grace period", async () => {
    const begun = Promise.withResolvers<void>();
    const written = Promise.withResolvers<void>();
    const client = await startRequest((_req, res) => {
      begun.resolve();
      void written.promise.then(() => res.end("written"));
    });
    await begun.promise;
    const closing = server.close(GRACE_MS, async () => {
      written.resolve();
      await new Promise((resolve) => setImmediate(resolve));
    });
    let response = "";
    for await (const chunk of client) response += String(chunk);
    assert.match(response, /written$/);
    await closing;
  });

  it("waits at most stopResponsesMsMax milliseconds during shutdown for a client that does not read its response", async () => {
    const clock = new TestClock();
    const client = await startRequest((_req, res) => res.end(Buffer.alloc(LARGE_BYTES)), "", clock);
    await once(client, "readable");
    const closing = server.close(GRACE_MS);
    await clock.advanceInSteps(GRACE_MS);
    clock.advance(limits.stopResponsesMsMax);
    await closing;
  });

  it("on close, closes idle connections immediately and the others after their response", async () => {
    const idle = await startRequest((_req, res) => res.end("now"));
    await once(idle, "data");
    await server.close(60_000);
    const begun = Promise.withResolvers<void>();
    const running = await startRequest((_req, res) => {
      begun.resolve();
      void settleIo().then(() => res.end("late"));
    });
    await begun.promise;
    const closing = server.close(60_000);
    let response = "";
    for await (const chunk of running) response += String(chunk);
    assert.match(response, /late$/);
    await closing;
  });
});
