import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { request } from "node:https";
import { connect, createServer, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { HttpServer, type HttpServerOptions } from "../../../../../src/server/api/http/index.ts";
import type { ConnectionLimiter } from "../../../../../src/server/api/transport/connection-limiter.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { HttpFixture } from "./http-fixture.ts";

const timeoutScale = 0.015;
const quick = {
  requestMs: limits.httpRequestTimeoutMs * timeoutScale,
  idleMs: limits.httpSocketIdleTimeoutMs * timeoutScale,
};

describe("HttpServer", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ timeoutScale, requestBytesMax: 1_100 });
  });
  afterEach(() => fixture.stop());

  /** Sends `start`, and then `piece` again and again. Resolves with the response once the server closes the connection. */
  function trickle(start: string, piece: string): Promise<string> {
    const socket = connect(fixture.port, "127.0.0.1");
    socket.write(start);
    const timer = setInterval(() => socket.write(piece), 50);
    return collect(socket).finally(() => clearInterval(timer));
  }

  it("responds with 408 if the headers arrive too slowly (etcd PR 22143), and gives a body more time", async () => {
    const body = trickle("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 900\r\n\r\n", "x");
    // Without a timeout of their own, the later headers would be given up on after the earlier body.
    await delay(100);
    const headers = trickle("GET /health HTTP/1.1\r\nHost: a\r\n", "X-Slow: 1\r\n");
    assert.match(
      await Promise.race([headers, body.then(() => "the body timed out first")]),
      /^HTTP\/1\.1 408 /,
    );
    assert.match(await body, /^$|^HTTP\/1\.1 408 /);
    assert.equal(fixture.node.commands.length, 0);
  });

  it("tells the client for how long it may reuse an idle connection", async () => {
    const server = new HttpServer({
      ...bare(),
      listener: (_req, res) => res.end(),
      address: { host: "127.0.0.1", port: 0 },
    });
    const socket = connect(await server.listen(), "127.0.0.1");
    socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    const [response] = await once(socket, "data");
    await server.close(0);
    // Load balancers commonly reuse a connection for a minute.
    assert.ok(Number(/^Keep-Alive: timeout=(\d+)/m.exec(response)?.[1]) > 60, String(response));
  });

  it("closes a connection that is idle between two requests, or in the middle of a response", async () => {
    const server = new HttpServer({
      ...bare(),
      listener: (req, res) => (req.url === "/complete" ? res.end() : res.flushHeaders()),
      address: { host: "127.0.0.1", port: 0 },
      timeoutScale: 0.005,
    });
    const port = await server.listen();
    const responses = ["/complete", "/stalled"].map((path) => {
      const socket = connect(port, "127.0.0.1");
      socket.write(`GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`);
      return collect(socket);
    });
    for (const response of await Promise.all(responses)) assert.match(response, /^HTTP\/1\.1 200 /);
    await server.close(0);
  });

  it("responds with 431 if the headers exceed headerBytesMax", async () => {
    const response = await fixture.raw(
      `GET /health HTTP/1.1\r\nHost: a\r\nX-Big: ${"x".repeat(limits.headerBytesMax + 10)}\r\n\r\n`,
    );
    assert.match(response, /^HTTP\/1\.1 431 /);
  });

  it("responds with 400 to invalid HTTP, request smuggling and a missing Host header", async () => {
    for (const bytes of [
      "\x00\x01\x02\r\n\r\n",
      "GET /k HTTP/9.9\r\n\r\n",
      "GET / a b HTTP/1.1\r\nHost: a\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc",
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
      "PUT /k HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
      "GET /k HTTP/1.1\r\n\r\n",
    ]) {
      assert.match(await fixture.raw(bytes), /^HTTP\/1\.1 400 /, JSON.stringify(bytes));
    }
    assert.equal(fixture.node.commands.length, 0);
    assert.equal((await fixture.call("GET", "/health")).status, 200);
  });

  it("keeps serving after it receives bytes that are not HTTP", async () => {
    for (let i = 0; i < 40; i++) {
      const socket = connect(fixture.port, "127.0.0.1");
      socket.end(Buffer.from(Array.from({ length: 64 }, (_, j) => (i * 37 + j * j * 11) & 0xff)));
      socket.resume();
      await closed(socket);
    }
    assert.equal((await fixture.call("GET", "/health")).status, 200);
  });

  it("responds with 413 instead of 100 Continue if the declared body is too large", async () => {
    const response = await fixture.raw(
      "PUT /k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 100000000\r\n\r\n",
    );
    assert.match(response, /^HTTP\/1\.1 413 /);
  });

  it("sends 100 Continue if Content-Length is within the body size limit", async () => {
    const socket = connect(fixture.port, "127.0.0.1");
    socket.write(
      "PUT /k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\nConnection: close\r\n\r\n",
    );
    const [first] = (await once(socket, "data")) as [Buffer];
    assert.match(first.toString(), /^HTTP\/1\.1 100 Continue/);
    socket.write("abc");
    assert.match(await collect(socket), /204 No Content/);
  });

  it("ignores the upgrade to HTTP/2 that curl --http2 requests", async () => {
    const socket = connect(fixture.port, "127.0.0.1");
    socket.write(
      "GET /version HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n" +
        "HTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n\r\n",
    );
    const [response] = (await once(socket, "data")) as [Buffer];
    assert.match(response.toString(), /^HTTP\/1\.1 200 /);
    socket.destroy();
  });

  it("stores nothing if the client disconnects in the middle of the body", async () => {
    const socket = connect(fixture.port, "127.0.0.1");
    socket.write("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc");
    await settleIo();
    socket.destroy();
    await settleIo();
    assert.equal(fixture.node.commands.length, 0);
    assert.ok(!fixture.lines.some(({ level }) => level === "error"));
  });

  it("fails to listen if the port is in use", async () => {
    const second = new HttpServer({ ...bare(), address: { host: "127.0.0.1", port: fixture.port } });
    await assert.rejects(second.listen(), { code: "EADDRINUSE" });
  });
});

describe("HttpServer with the JSON gateway", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ timeoutScale, surface: "client" });
  });
  afterEach(() => fixture.stop());

  it("keeps a watch open beyond the request timeout while its request body is still open", async () => {
    const { port } = fixture;
    const call = httpRequest({ port, method: "POST", path: "/v3/watch", agent: false });
    call.write('{"create_request":{"key":"YQ=="}}');
    const [response] = (await once(call, "response")) as [IncomingMessage];
    response.resume();
    await delay(quick.requestMs + 150);
    call.write('{"create_request":{"key":"Yg=="}}');
    const [second] = (await once(response, "data")) as [Buffer];
    assert.match(second.toString(), /"watch_id":"1","created":true/);
    call.destroy();
  });

  it("lets a client wait for a lock beyond the idle timeout", async () => {
    const post = async (path: string, body: object): Promise<Record<string, string>> => {
      const { status, text } = await fixture.call("POST", path, { body: JSON.stringify(body) });
      assert.equal(status, 200, text);
      return JSON.parse(text) as Record<string, string>;
    };
    for (const ID of [7, 8]) await post("/v3/lease/grant", { TTL: 100, ID });
    const { key } = await post("/v3/lock/lock", { name: "bA==", lease: 7 });
    const second = post("/v3/lock/lock", { name: "bA==", lease: 8 });
    await delay(quick.idleMs + 200);
    await post("/v3/lock/unlock", { key });
    assert.ok((await second)["key"]);
  });
});

describe("HttpServer with a minimal request handler", () => {
  it("serves sockets that another listener hands to it, and applies its header timeout to them", async () => {
    const server = new HttpServer({ ...bare(), timeoutScale });
    const acceptor = createServer((socket) => server.serve(socket));
    const port = await listenOnLoopback(acceptor);
    try {
      assert.equal(await server.listen(), 0);
      const good = connect(port, "127.0.0.1");
      good.write("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
      assert.match(await collect(good), /^HTTP\/1\.1 200 /);
      const slow = connect(port, "127.0.0.1");
      const trickle = setInterval(() => slow.write("X-Slow: 1\r\n"), 20);
      slow.write("GET / HTTP/1.1\r\nHost: a\r\n");
      const response = await collect(slow);
      clearInterval(trickle);
      assert.match(response, /^HTTP\/1\.1 408 /);
    } finally {
      acceptor.close();
      await server.close(0);
    }
  });

  it("sends a delayed response to a client that half-closed the connection after its request", async () => {
    const server = new HttpServer({
      ...bare(),
      listener: (req, res) => void req.resume().once("end", () => settleIo().then(() => res.end("stored"))),
      address: { host: "127.0.0.1", port: 0 },
    });
    const socket = connect({ port: await server.listen(), host: "127.0.0.1", allowHalfOpen: true });
    socket.end("PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1");
    // Close the client's side once the server has ended its side.
    socket.once("end", () => socket.destroy());
    assert.match(await collect(socket), /^HTTP\/1\.1 200 .*stored$/s);
    await server.close(0);
  });

  it("closes connections whose requests are still running after the grace period", async () => {
    const server = new HttpServer({
      ...bare(),
      listener: () => {},
      address: { host: "127.0.0.1", port: 0 },
    });
    const port = await server.listen();
    const socket = connect(port, "127.0.0.1");
    socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await settleIo();
    const rest = collect(socket);
    await server.close(50);
    assert.equal(await rest, "");
  });
});

describe("HttpServer at the connection limit", () => {
  it("closes idle keep-alive connections, but not those with a request or response in progress", async () => {
    let reclaim = (): void => {};
    const onFull = (fn: () => void): void => {
      reclaim = fn;
    };
    const bytes = 32 << 20;
    const server = new HttpServer({
      ...bare(),
      listener: (req, res) => res.end(req.url === "/long" ? Buffer.alloc(bytes) : "ok"),
      address: { host: "127.0.0.1", port: 0 },
      connectionLimiter: { attach: () => {}, onFull } as unknown as ConnectionLimiter,
    });
    const port = await server.listen();
    const [idle, reader, partial] = [1, 2, 3].map(() => connect(port, "127.0.0.1")) as [
      Socket,
      Socket,
      Socket,
    ];
    partial.write("GET / HTTP/1.1\r\n");
    idle.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await once(idle, "data");
    reader.write("GET /long HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    await once(reader, "readable");
    await settleIo();
    reclaim();
    await closed(idle);
    partial.write("Host: a\r\n\r\n");
    await once(partial, "data");
    partial.destroy();
    assert.ok((await collect(reader)).length > bytes);
    await server.close(0);
  });
});

describe("HttpServer with TLS", () => {
  const readTlsFile = (name: string): Buffer =>
    readFileSync(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url));

  it("serves HTTPS and logs a warning for a failed handshake", async () => {
    const warnings: string[] = [];
    const server = new HttpServer({
      ...bare(),
      address: { host: "127.0.0.1", port: 0 },
      tls: {
        rules: { isClientCertRequired: false },
        material: { cert: readTlsFile("localhost.cert.pem"), key: readTlsFile("localhost.key.pem") },
      },
      log: { ...silentLogger, warn: (message) => warnings.push(message) },
    });
    const port = await server.listen();
    try {
      const status = await new Promise<number | undefined>((resolve, reject) => {
        request({ host: "127.0.0.1", port, path: "/", rejectUnauthorized: false, agent: false }, (res) => {
          res.resume();
          resolve(res.statusCode);
        })
          .once("error", reject)
          .end();
      });
      assert.equal(status, 200);
      const plain = connect({ host: "127.0.0.1", port });
      plain.write("this is no handshake\r\n\r\n");
      await closed(plain);
      assert.deepEqual(warnings, ["rejected connection on client endpoint"]);
    } finally {
      await server.close(0);
    }
  });

  it("ignores the socket's idle timeout while the client is still reading the response", async () => {
    const bytes = 48 << 20;
    let fireTimeout = (): void => {};
    const server = new HttpServer({
      ...bare(),
      listener: ({ socket }, res) => {
        // Node calls this method when the socket's idle timeout expires.
        fireTimeout = () => (socket as unknown as { _onTimeout(): void })._onTimeout();
        res.end(Buffer.alloc(bytes));
      },
      address: { host: "127.0.0.1", port: 0 },
      tls: {
        rules: { isClientCertRequired: false },
        material: { cert: readTlsFile("localhost.cert.pem"), key: readTlsFile("localhost.key.pem") },
      },
    });
    const port = await server.listen();
    const call = request({ host: "127.0.0.1", port, rejectUnauthorized: false, agent: false }).end();
    const [response] = (await once(call, "response")) as [IncomingMessage];
    let read = 0;
    let timeouts = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      read += chunk.length;
      // The kernel buffers up to 10 MB, so read more than that between two timeouts.
      if (timeouts === 3 || read < (timeouts + 1) * (12 << 20)) continue;
      timeouts++;
      fireTimeout();
    }
    await server.close(0);
    assert.equal(read, bytes);
  });
});

function bare(): HttpServerOptions {
  return {
    listener: (_req, res) => res.end("ok"),
    address: undefined,
    tls: undefined,
    bodyBytesMax: 1_000,
    memory: createMemory(),
    clock: new SystemClock(),
    log: silentLogger,
  };
}

async function collect(socket: Socket): Promise<string> {
  let received = "";
  socket.on("data", (chunk) => {
    received += chunk.toString("latin1");
  });
  await closed(socket);
  return received;
}

function closed(socket: Socket): Promise<void> {
  socket.on("error", () => {});
  return new Promise((resolve) => socket.once("close", () => resolve()));
}
