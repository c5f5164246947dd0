import assert from "node:assert/strict";
import { once } from "node:events";
import type { RequestListener } from "node:http";
import { connect, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { createDeferred } from "../../../../../../src/lib/async/deferred.ts";
import { SystemClock, type Timer } from "../../../../../../src/lib/clock.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { HttpServer } from "../../../../../../src/server/api/http/index.ts";

const GRACE_MS = 20;
const LARGE_BYTES = 30_000_000;

/** The time that stopResponsesMsMax names passes when the test says so. */
class StopClock extends SystemClock {
  endAnswers: (() => void) | undefined;

  override after(delayMs: number, fn: () => void): Timer {
    if (delayMs !== limits.stopResponsesMsMax) return super.after(delayMs, fn);
    this.endAnswers = fn;
    return { cancel() {} };
  }
}

describe("An HTTP server", () => {
  const clients: Socket[] = [];
  let clock: StopClock;
  let endpoint: HttpServer;

  async function ask(listener: RequestListener, pipelined = ""): Promise<Socket> {
    clock = new StopClock();
    const address = { host: "127.0.0.1", port: 0 };
    endpoint = new HttpServer({
      listener,
      address,
      tls: undefined,
      bodyBytesMax: 1_000,
      clock,
      log: silentLogger,
    });
    const client = connect(await endpoint.listen(), address.host);
    client.on("error", () => {});
    clients.push(client);
    client.write(`GET / HTTP/1.1\r\nHost: a\r\n\r\n${pipelined}`);
    return client;
  }

  afterEach(async () => {
    for (const client of clients.splice(0)) client.destroy();
    await endpoint.close(0);
  });

  it("keeps nothing of pipelined requests whose client has gone before their turn", async () => {
    let first: WeakRef<Socket> | undefined;
    const closed = createDeferred<void>();
    const client = await ask((req, res) => {
      first = new WeakRef(req.socket.once("close", closed.resolve));
      res.write("it never ends");
    }, "GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(3));
    await once(client, "readable");
    client.resetAndDestroy();
    await closed.promise;
    await delay(10);
    setFlagsFromString("--expose-gc");
    (runInNewContext("gc") as () => void)();
    assert.equal(first?.deref() === undefined, true);
  });

  it("begins no pipelined request behind an answer that is still on its way: it would never hear that its client has gone", async () => {
    const open = new Set<unknown>();
    const closed = createDeferred<void>();
    const client = await ask((req, res) => {
      open.add(res.once("close", () => open.delete(res)));
      req.socket.once("close", closed.resolve);
      if (req.url === "/") res.end(Buffer.alloc(LARGE_BYTES));
    }, "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /watch HTTP/1.1\r\nHost: a\r\n\r\n");
    await once(client, "readable");
    client.resetAndDestroy();
    await closed.promise;
    await delay(10);
    assert.equal(open.size, 0);
  });

  it("cuts off who has been reading longest when clients leave more than httpUnreadBytesMax unread", async () => {
    const answer = Buffer.alloc(LARGE_BYTES);
    const first = await ask((_req, res) => res.end(answer));
    await once(first, "readable");
    const port = first.remotePort!;
    const others: Socket[] = [];
    for (let bytes = LARGE_BYTES; bytes < limits.httpUnreadBytesMax; bytes += LARGE_BYTES) {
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
      while (!client.closed && bytes < LARGE_BYTES) await delay(5);
      return bytes;
    };
    assert.ok((await received(first)) < LARGE_BYTES);
    for (const client of others) assert.ok((await received(client)) >= LARGE_BYTES);
  });

  it("lets an answer that is whole reach a slow client beyond the grace, when it closes", async () => {
    const client = await ask((_req, res) => res.end(Buffer.alloc(LARGE_BYTES)));
    await once(client, "readable");
    const closing = endpoint.close(GRACE_MS);
    await delay(10 * GRACE_MS);
    let received = 0;
    for await (const chunk of client) received += (chunk as Buffer).length;
    assert.ok(received > LARGE_BYTES, `${received} bytes`);
    await closing;
  });

  it("that closes answers writes that were begun, though the grace is over", async () => {
    const begun = createDeferred<void>();
    const written = createDeferred<void>();
    const client = await ask((_req, res) => {
      begun.resolve();
      void written.promise.then(() => res.end("written"));
    });
    await begun.promise;
    const closing = endpoint.close(GRACE_MS, async () => {
      written.resolve();
      await new Promise((resolve) => setImmediate(resolve));
    });
    let answer = "";
    for await (const chunk of client) answer += String(chunk);
    assert.match(answer, /written$/);
    await closing;
  });

  it("that closes waits no longer than stopResponsesMsMax for a client that takes nothing", async () => {
    const client = await ask((_req, res) => res.end(Buffer.alloc(LARGE_BYTES)));
    await once(client, "readable");
    const closing = endpoint.close(GRACE_MS);
    while (clock.endAnswers === undefined) await delay(5);
    clock.endAnswers();
    await closing;
  });

  it("that closes answers what runs, and then ends the connection; an idle one it closes at once", async () => {
    const idle = await ask((_req, res) => res.end("now"));
    await once(idle, "data");
    await endpoint.close(60_000);
    const begun = createDeferred<void>();
    const running = await ask((_req, res) => {
      begun.resolve();
      setTimeout(() => res.end("late"), 50);
    });
    await begun.promise;
    const closing = endpoint.close(60_000);
    let answer = "";
    for await (const chunk of running) answer += String(chunk);
    assert.match(answer, /late$/);
    await closing;
  });
});
